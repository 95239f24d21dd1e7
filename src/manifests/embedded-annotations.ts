// SPDX-License-Identifier: Apache-2.0
/**
 * Finds our annotations in objects of other kinds, such as a Gateway or a HelmRelease, whose controllers copy them to a
 * Service. There are too many such kinds to list, so any field with a name that ends in "annotations" counts.
 */
import type { ObjectRef } from '../lib/config-problem.ts'
import { getUnvalidatedRef } from '../lib/kube-object.ts'
import { isRecord, toStringMap } from '../lib/unstructured.ts'
import type { FieldPath } from './prune-and-default.ts'

/** A map of annotations at `path` in the object `ref`. */
export type EmbeddedAnnotations = Readonly<{
  ref: ObjectRef
  path: FieldPath
  annotations: Readonly<Record<string, string>>
}>

/** Matches the prefixes of our annotations, also with a letter missing or doubled. */
const KEY_PATTERN = /^(?:ipam\.)?m[a-z]{1,5}l-?b[a-z.]{0,16}\//

/** Matches `key: value` of a field that asks any load balancer for an address, also in Helm values that are one string. */
const REQUEST_PATTERN =
  /^ *(?:(?:service)?type: ["']?LoadBalancer["']?$|(?:[\w./-]{0,40}loadBalancerIPs?|lbipam\.cilium\.io\/ips|io\.cilium\/lb-ipam-ips|gatewayClassName): ["']?[\w$])/im

/**
 * Searches an object of another kind, such as a Gateway, for settings that are meant for a Service. Returns each
 * annotation map that has a key resembling a MetalLB annotation. Also returns an entry with an empty map for each other
 * field that asks for a LoadBalancer Service. The recursion is bounded, because the parser limits the depth.
 */
export function findEmbeddedAnnotations(object: unknown): readonly EmbeddedAnnotations[] {
  const { kind, namespace, name } = getUnvalidatedRef(object)
  const ref = { kind, namespace: namespace || 'default', name }
  const found: EmbeddedAnnotations[] = []

  const visit = (value: unknown, path: FieldPath): void => {
    for (const [key, child] of listChildren(value)) {
      if (requestsAddress(key, child)) found.push({ ref, path: [...path, key], annotations: {} })

      if (typeof child !== 'object' || child === null) continue

      const isAnnotationMap = /annotations$/i.test(String(key))
      if (isAnnotationMap && Object.keys(child).some((annotation) => KEY_PATTERN.test(annotation))) {
        found.push({ ref, path: [...path, key], annotations: toStringMap(child) })
      } else {
        visit(child, [...path, key])
      }
    }
  }

  visit(object, [])
  return found
}

/** Reports whether a field asks for a load balancer address, either itself or in a YAML text that is its value. */
function requestsAddress(key: string | number, value: unknown): boolean {
  if (typeof value !== 'string') return false
  return REQUEST_PATTERN.test(`${key}: ${value}`) || REQUEST_PATTERN.test(value)
}

/** Returns the items of a list with their indexes, or the fields of a map with their keys. */
function listChildren(value: unknown): readonly (readonly [string | number, unknown])[] {
  if (Array.isArray(value)) return [...value.entries()]
  return isRecord(value) ? Object.entries(value) : []
}
