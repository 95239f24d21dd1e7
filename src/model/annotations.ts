// SPDX-License-Identifier: Apache-2.0
/**
 * Reads MetalLB's Service annotations, under both the current prefix and the legacy prefix, which is still supported.
 */
import { nearest } from '../lib/nearest.ts'
import { BINDS } from './reservation.ts'
import type { Service } from './service-types.ts'
import { alternatives, quote } from './wording.ts'

export const PREFIX = 'metallb.io/'
export const LEGACY_PREFIX = 'metallb.universe.tf/'

const NAMES = ['address-pool', 'allow-shared-ip', 'loadBalancerIPs', 'healthCheckNodePort'] as const
export type AnnotationName = (typeof NAMES)[number]
/**
 * Unprefixed name of the annotation that the controller writes together with a Service's address. Earlier MetalLB
 * versions wrote it with the legacy prefix.
 */
export const WRITTEN = 'ip-allocated-from-pool'
const KEYS = NAMES.map((name) => PREFIX + name)
const BINDS_PREFIX = BINDS.slice(0, BINDS.indexOf('/') + 1)
type Annotated = Pick<Service, 'annotations'>

/**
 * Returns the value of a Service annotation under the metallb.io/ key if that key is present, even if it is empty, and
 * otherwise under the legacy key.
 */
export function annotation({ annotations }: Annotated, name: AnnotationName): string | undefined {
  return own(annotations, PREFIX + name) ?? own(annotations, LEGACY_PREFIX + name)
}

/** Returns whether a Service has the annotation under the current or the legacy key, regardless of its value. */
export function hasAnnotation(service: Annotated, name: AnnotationName): boolean {
  return annotation(service, name) !== undefined
}

function own(annotations: Annotated['annotations'], key: string): string | undefined {
  return Object.hasOwn(annotations, key) ? annotations[key] : undefined
}

/** A key that resembles a MetalLB annotation but has no effect. `field` is the metadata map that contains the key. */
export type UnknownAnnotation = Readonly<{ field: 'annotations' | 'labels'; key: string; message: string }>

/**
 * Matches MetalLB's annotation prefixes and common misspellings such as `metalb.io/`. The chart's Service webhook uses
 * the same pattern.
 */
const LIKE_OURS = /^(?:ipam\.)?m[a-z]*l[a-z-]*b[a-z.]*\//
/**
 * Maximum number of leading characters of a key that are matched against `LIKE_OURS`, whose running time is cubic in
 * the length. MetalLB's prefixes have at most 20 characters.
 */
const LONGEST_PREFIX = 32
/**
 * Maximum number of labels, and of annotations, that are checked per Service. A tenant can set thousands, and each is
 * compared with every known annotation.
 */
const MOST_COMPARED = 32

/**
 * Returns up to `limit` keys that resemble MetalLB annotations but have no effect: misspelled annotations, and labels
 * that should be annotations.
 */
export function unknownAnnotations(
  service: Annotated & Partial<Pick<Service, 'labels'>>,
  most = Infinity,
): readonly UnknownAnnotation[] {
  const { annotations, labels = {} } = service
  const misspelt = keysLikeOurs(annotations).filter((key) => {
    const name = nameIn(key)
    return name === null
      ? key !== BINDS && meantBy(key) !== undefined
      : name !== WRITTEN && !NAMES.some((known) => known === name)
  })
  const misplaced = keysLikeOurs(labels).filter((key) => {
    const meant = meantBy(key)
    if (meant === BINDS) return !Object.hasOwn(annotations, BINDS)
    return NAMES.some((name) => PREFIX + name === meant && !hasAnnotation(service, name))
  })
  return [
    ...misspelt.slice(0, most).map((key) => {
      return { field: 'annotations', key, message: `there is no annotation ${quote(key)}; ${adviceOn(key)}` } as const
    }),
    ...misplaced.map((key) => {
      const message = `the label ${quote(key)} has no effect; did you mean the annotation ${meantBy(key)}?`
      return { field: 'labels', key, message } as const
    }),
  ].slice(0, most)
}

function keysLikeOurs(map: Annotated['annotations']): readonly string[] {
  return Object.keys(map)
    .filter((key) => LIKE_OURS.test(key.slice(0, LONGEST_PREFIX)))
    .toSorted()
    .slice(0, MOST_COMPARED)
}

/** Returns whether the key is a known annotation with the legacy metallb.universe.tf/ prefix. */
export function isDeprecated(key: string): boolean {
  return key.startsWith(LEGACY_PREFIX) && NAMES.some((known) => known === nameIn(key))
}

/** Returns the name of a MetalLB annotation without its prefix, or null if the key has neither MetalLB prefix. */
export function nameIn(key: string): string | null {
  const prefix = [PREFIX, LEGACY_PREFIX].find((known) => key.startsWith(known))
  return prefix === undefined ? null : key.slice(prefix.length)
}

/**
 * Returns the known annotation that an unknown key was probably meant to be, or undefined. A truncated name may differ
 * more than a misspelled one.
 */
export function meantBy(key: string): string | undefined {
  const name = key.slice(key.indexOf('/') + 1)
  const whole = name.length < 4 ? undefined : NAMES.find((known) => known.startsWith(name))
  const meant = whole === undefined ? nearest(PREFIX + name, KEYS) : PREFIX + whole
  // No other annotation has the prefix of `BINDS`.
  const isBinding = key.startsWith(BINDS_PREFIX) || nearest(BINDS_PREFIX + name, [BINDS]) !== undefined
  return meant ?? (isBinding ? BINDS : undefined)
}

function adviceOn(key: string): string {
  const meant = meantBy(key)
  return meant === undefined ? alternatives('', KEYS, 'annotations') : `did you mean ${meant}?`
}
