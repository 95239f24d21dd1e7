// SPDX-License-Identifier: Apache-2.0
/**
 * Reads MetalLB's Service annotations, under both the current prefix and the legacy prefix, which is still supported.
 */

import { findClosestMatch } from '../../lib/did-you-mean.ts'
import { ACKNOWLEDGED_WARNINGS_ANNOTATION } from '../../lib/kube-object.ts'
import { formatDidYouMeanHint, quoteUserString } from '../message-format.ts'
import { RESERVATION_ANNOTATION } from '../pool/reservation.ts'
import type { Service } from './service-types.ts'

export const ANNOTATION_PREFIX = 'metallb.io/'
export const LEGACY_ANNOTATION_PREFIX = 'metallb.universe.tf/'

const NAMES = [
  'address-pool',
  'allow-shared-ip',
  'loadBalancerIPs',
  'healthCheckNodePort',
  'data-path-probes',
  'announce-without-endpoints',
  'allow-different-backends',
] as const
export type ServiceAnnotationName = (typeof NAMES)[number]
/**
 * Unprefixed name of the annotation that the controller writes together with a Service's address. Earlier MetalLB
 * versions wrote it with the legacy prefix.
 */
export const ALLOCATED_FROM_POOL_ANNOTATION_NAME = 'ip-allocated-from-pool'
const KEYS = NAMES.map((name) => ANNOTATION_PREFIX + name)
const RESERVATION_PREFIX = RESERVATION_ANNOTATION.slice(0, RESERVATION_ANNOTATION.indexOf('/') + 1)
type Annotated = Pick<Service, 'annotations'>

/**
 * Returns the value of a Service annotation under the metallb.io/ key if that key is present, even if it is empty, and
 * otherwise under the legacy key.
 */
export function getAnnotation(
  { annotations }: Annotated,
  name: ServiceAnnotationName | typeof ALLOCATED_FROM_POOL_ANNOTATION_NAME,
): string | undefined {
  return (
    getOwnProperty(annotations, ANNOTATION_PREFIX + name) ??
    getOwnProperty(annotations, LEGACY_ANNOTATION_PREFIX + name)
  )
}

/**
 * Returns a message if a Service that is not a LoadBalancer requests an address, and null otherwise. Services with
 * externalIPs already have one and are exempt.
 */
export function describeIneffectiveRequest(
  service: Annotated & Readonly<{ type: string; externalIps: readonly unknown[] }>,
): string | null {
  const request = (['loadBalancerIPs', 'address-pool'] as const).find((name) => getAnnotation(service, name))
  if (request === undefined || service.externalIps.length > 0) return null
  return `A Service of type ${service.type} gets no address, so the annotation ${request} has no effect. Set spec.type to LoadBalancer, or remove the annotation.`
}

/** Returns whether a Service has the annotation under the current or the legacy key, regardless of its value. */
export function hasAnnotation(service: Annotated, name: ServiceAnnotationName): boolean {
  return getAnnotation(service, name) !== undefined
}

/** Returns whether a Service has opted in to sharing its address with Services that have other Pods or traffic policies. */
export function allowsDifferentBackends(service: Annotated): boolean {
  return getAnnotation(service, 'allow-different-backends')?.toLowerCase() === 'true'
}

function getOwnProperty(annotations: Annotated['annotations'], key: string): string | undefined {
  return Object.hasOwn(annotations, key) ? annotations[key] : undefined
}

/** A key that resembles a MetalLB annotation but has no effect. `field` is the metadata map that contains the key. */
export type UnknownAnnotation = Readonly<{ field: 'annotations' | 'labels'; key: string; message: string }>

/**
 * Matches MetalLB's annotation prefixes and common misspellings such as `metalb.io/`. The chart's Service webhook uses
 * an equivalent pattern.
 */
const SIMILAR_PREFIX_PATTERN = /^(?:ipam\.)?m[a-km-z]*l[a-z-]*b[a-z.]*\//
/**
 * Maximum number of leading characters of an annotation key that are checked for a misspelled MetalLB prefix. The
 * running time of that regular expression is quadratic in the length. MetalLB's prefixes have at most 20 characters.
 */
const MAX_PREFIX_LENGTH = 32
/**
 * Maximum number of labels, and of annotations, that are checked per Service. A tenant can set thousands, and each is
 * compared with every known annotation.
 */
const MAX_COMPARED_KEYS = 32

/**
 * Returns up to `limit` keys that resemble MetalLB annotations but have no effect: misspelled annotations, and labels
 * that should be annotations.
 */
export function findUnknownAnnotations(
  service: Annotated & Partial<Pick<Service, 'labels'>>,
  limit = Infinity,
): readonly UnknownAnnotation[] {
  const { annotations, labels = {} } = service
  const misspelled = listSimilarKeys(annotations).filter(isMisspelledAnnotation)
  const misplaced = listSimilarKeys(labels).filter((key) => isLabelMeantAsAnnotation(key, service))

  const unknownAnnotations = misspelled.slice(0, limit).map((key): UnknownAnnotation => {
    return { field: 'annotations', key, message: describeMisspelledAnnotation(key) }
  })
  const unknownLabels = misplaced.map((key): UnknownAnnotation => {
    const message = `The label ${quoteUserString(key)} has no effect. Did you mean the annotation ${suggestAnnotation(key)}?`
    return { field: 'labels', key, message }
  })
  return [...unknownAnnotations, ...unknownLabels].slice(0, limit)
}

/** Returns whether the key of a label resembles a known annotation that the Service does not have. */
function isLabelMeantAsAnnotation(key: string, service: Annotated): boolean {
  const intendedKey = suggestAnnotation(key)
  if (intendedKey === RESERVATION_ANNOTATION) return !Object.hasOwn(service.annotations, RESERVATION_ANNOTATION)
  return NAMES.some((name) => ANNOTATION_PREFIX + name === intendedKey && !hasAnnotation(service, name))
}

/** Returns whether a key has a MetalLB prefix and an unknown name, or another prefix and resembles a known key. */
function isMisspelledAnnotation(key: string): boolean {
  const name = stripAnnotationPrefix(key)
  if (name === null) return key !== RESERVATION_ANNOTATION && suggestAnnotation(key) !== undefined
  return name !== ALLOCATED_FROM_POOL_ANNOTATION_NAME && !NAMES.some((known) => known === name)
}

function describeMisspelledAnnotation(key: string): string {
  if (key === ACKNOWLEDGED_WARNINGS_ANNOTATION) {
    return `The annotation ${key} has no effect on a Service. Ask an administrator to set the annotation on the IPAddressPool.`
  }
  return `The annotation ${quoteUserString(key)} is unknown and has no effect. ${formatSuggestion(key)}`
}

function listSimilarKeys(map: Annotated['annotations']): readonly string[] {
  return Object.keys(map)
    .filter((key) => SIMILAR_PREFIX_PATTERN.test(key.slice(0, MAX_PREFIX_LENGTH)))
    .toSorted()
    .slice(0, MAX_COMPARED_KEYS)
}

/** Returns whether the key is a known annotation with the legacy metallb.universe.tf/ prefix. */
export function isDeprecatedAnnotation(key: string): boolean {
  return key.startsWith(LEGACY_ANNOTATION_PREFIX) && NAMES.some((known) => known === stripAnnotationPrefix(key))
}

/** Returns the name of a MetalLB annotation without its prefix, or null if the key has neither MetalLB prefix. */
export function stripAnnotationPrefix(key: string): string | null {
  const prefix = [ANNOTATION_PREFIX, LEGACY_ANNOTATION_PREFIX].find((known) => key.startsWith(known))
  return prefix === undefined ? null : key.slice(prefix.length)
}

/** Minimum length of an unknown name that may be treated as the beginning of a known name. */
const MIN_TRUNCATED_NAME_CHARS = 4

/**
 * Returns the known annotation that an unknown key was probably meant to be, or undefined. The key may be misspelled or
 * truncated. A truncated name may lack more characters than a misspelling would explain.
 */
export function suggestAnnotation(key: string): string | undefined {
  const name = key.slice(key.indexOf('/') + 1)

  const mayBeTruncated = name.length >= MIN_TRUNCATED_NAME_CHARS
  const completedName = mayBeTruncated ? NAMES.find((known) => known.startsWith(name)) : undefined
  if (completedName !== undefined) return ANNOTATION_PREFIX + completedName

  const closestKey = findClosestMatch(ANNOTATION_PREFIX + name, KEYS)
  if (closestKey !== undefined) return closestKey

  // The reservation annotation is the only one with its prefix, so either that prefix or a similar name identifies it.
  const resemblesReservation =
    key.startsWith(RESERVATION_PREFIX) ||
    findClosestMatch(RESERVATION_PREFIX + name, [RESERVATION_ANNOTATION]) !== undefined
  return resemblesReservation ? RESERVATION_ANNOTATION : undefined
}

function formatSuggestion(key: string): string {
  const suggestion = suggestAnnotation(key)
  return suggestion === undefined ? formatDidYouMeanHint('', KEYS, 'annotations') : `Did you mean ${suggestion}?`
}
