// SPDX-License-Identifier: Apache-2.0
/** Annotations with which a Service asks for something: MetalLB's current keys, and the older ones, still supported. */
import { nearest } from '../lib/nearest.ts'
import { BINDS } from './reservation.ts'
import type { Service } from './service-types.ts'
import { alternatives, quote } from './wording.ts'

export const PREFIX = 'metallb.io/'
export const LEGACY_PREFIX = 'metallb.universe.tf/'

const NAMES = ['address-pool', 'allow-shared-ip', 'loadBalancerIPs', 'healthCheckNodePort'] as const
export type AnnotationName = (typeof NAMES)[number]
/** The annotation that controllers write together with the address of a Service, earlier with the older prefix. */
export const WRITTEN = 'ip-allocated-from-pool'
const KEYS = NAMES.map((name) => PREFIX + name)
const BINDS_PREFIX = BINDS.slice(0, BINDS.indexOf('/') + 1)
type Annotated = Pick<Service, 'annotations'>

/** The value under the current key if that is present, even if it is empty; else the value under the older key. */
export function annotation({ annotations }: Annotated, name: AnnotationName): string | undefined {
  return own(annotations, PREFIX + name) ?? own(annotations, LEGACY_PREFIX + name)
}

/** Whether either key is present, whatever its value. */
export function hasAnnotation(service: Annotated, name: AnnotationName): boolean {
  return annotation(service, name) !== undefined
}

function own(annotations: Annotated['annotations'], key: string): string | undefined {
  return Object.hasOwn(annotations, key) ? annotations[key] : undefined
}

/** `field` has the key. */
export type UnknownAnnotation = Readonly<{ field: 'annotations' | 'labels'; key: string; message: string }>

/** Our prefixes, and what people make of them, such as `metalb.io/`. The chart's webhook for Services has the same. */
const LIKE_OURS = /^(?:ipam\.)?m[a-z]*l[a-z-]*b[a-z.]*\//
/** Ours have at most 20 characters. On a long one, the time of LIKE_OURS grows with the third power. */
const LONGEST_PREFIX = 32
/** Of the labels of a Service, and of its annotations. A tenant can write thousands, and each is compared with all of ours. */
const MOST_COMPARED = 32

/** Keys that look like our annotations and have no effect, the first `most`: misspelt ones, and labels in their place. */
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

/** Whether the key is a known annotation with the older prefix. */
export function isDeprecated(key: string): boolean {
  return key.startsWith(LEGACY_PREFIX) && NAMES.some((known) => known === nameIn(key))
}

/** The name of one of our annotations, without its prefix; null: the annotation is not ours. */
export function nameIn(key: string): string | null {
  const prefix = [PREFIX, LEGACY_PREFIX].find((known) => key.startsWith(known))
  return prefix === undefined ? null : key.slice(prefix.length)
}

/** The annotation that was probably meant by an unknown one. A truncated name may differ more than a misspelt one. */
export function meantBy(key: string): string | undefined {
  const name = key.slice(key.indexOf('/') + 1)
  const whole = name.length < 4 ? undefined : NAMES.find((known) => known.startsWith(name))
  const meant = whole === undefined ? nearest(PREFIX + name, KEYS) : PREFIX + whole
  // No other annotation has the prefix of BINDS.
  const isBinding = key.startsWith(BINDS_PREFIX) || nearest(BINDS_PREFIX + name, [BINDS]) !== undefined
  return meant ?? (isBinding ? BINDS : undefined)
}

function adviceOn(key: string): string {
  const meant = meantBy(key)
  return meant === undefined ? alternatives('', KEYS, 'annotations') : `did you mean ${meant}?`
}
