// SPDX-License-Identifier: Apache-2.0
/**
 * Generates candidate fixes for a Service that has no address or is not announced. Corrections of typos come first,
 * then changes to the Service, then changes to the cluster. fix-policy.ts decides whether a candidate may be suggested.
 * A dry run then shows whether the candidate helps.
 */

import * as v from 'valibot'
import { parseAllocationRequest } from '../ipam/allocation-request.ts'
import type { AllocationTable } from '../ipam/allocation-table.ts'
import { checkServiceAllocation } from '../ipam/pool-selection.ts'
import { findClosestMatch } from '../lib/did-you-mean.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import type { UnstructuredObject } from '../lib/unstructured.ts'
import type { ConfigModel } from '../model/config/config-model.ts'
import { isManagedByController } from '../model/config/managed-by.ts'
import { formatList, getNames } from '../model/message-format.ts'
import { EXCLUDE_FROM_LB_LABEL } from '../model/node/node.ts'
import { PoolSpecFields } from '../model/object-schemas.ts'
import type { Pool } from '../model/pool/pool.ts'
import type { Endpoint } from '../model/service/endpoint-slice.ts'
import type { Service } from '../model/service/service.ts'
import {
  ANNOTATION_PREFIX,
  findUnknownAnnotations,
  getAnnotation,
  hasAnnotation,
  LEGACY_ANNOTATION_PREFIX,
  type ServiceAnnotationName,
  suggestAnnotation,
} from '../model/service/service-annotations.ts'
import { isInSameNamespace } from '../model/service/tenant-redaction.ts'
import { formatIp, type Ip, isSameIp, parseIp } from '../net/ip.ts'
import { isIpInCidrPrefix, parseCidr } from '../net/prefix.ts'
import { getRestrictions, listAdvertisementTemplates } from './fix-policy.ts'
import type { ObjectEdit } from './suggested-object-edit.ts'
import { buildTypoPatch } from './typo-corrections.ts'

/**
 * An object edit that may fix a Service. `caution` says what the user must check before applying the edit.
 * `prerequisites` are edits of other objects that the fix also needs.
 */
export type FixCandidate = ObjectEdit & Readonly<{ caution?: string; prerequisites?: readonly ObjectEdit[] }>

export type FixCandidateInput = Readonly<{
  service: Service
  model: ConfigModel
  /** The allocations of all other Services. */
  table: AllocationTable
  /** The Service object as stored in the API server. */
  object: KubeObject
  /** The configuration objects. */
  objects: readonly KubeObject[]
  /** The namespace of the configuration objects. */
  namespace: string
  endpoints: readonly Endpoint[]
  /** Returns the stored object of another Service, given as `namespace/name`. */
  getServiceObject: (key: string) => KubeObject | undefined
}>

/**
 * Number of addresses by which a suggested fix extends a pool: enough to last a while, and few enough to be likely
 * unused.
 */
const POOL_EXTENSION_SIZE = 8
/** Maximum number of misspelled annotations of one Service that are reported and corrected. */
export const MAX_MISSPELLED_ANNOTATIONS = 3
const MAX_NODE_CANDIDATES = 3
const MAX_TEMPLATES = 3
const MAX_ANNOTATED_HOLDERS = 3
const MAX_TYPO_CANDIDATES = 10
const MAX_POOL_CANDIDATES = 10
/** A pool is extended only inside these private, shared and documentation networks. Other addresses have an owner. */
const NON_PUBLIC_NETWORKS = [
  '10.0.0.0/8',
  '172.16.0.0/12',
  '192.168.0.0/16',
  '100.64.0.0/10',
  'fc00::/7',
  '192.0.2.0/24',
  '198.51.100.0/24',
  '203.0.113.0/24',
  '2001:db8::/32',
].flatMap((text) => parseCidr(text) ?? [])
const EXAMPLE_RANGE = '192.168.1.240-192.168.1.250'

/** Yields all changes that might fix a Service's problem, least invasive first. */
export function* generateFixCandidates(input: FixCandidateInput): Generator<FixCandidate> {
  yield* generateConfigTypoFixes(input)
  yield* generateServiceFixes(input)
  yield* generateNodeFixes(input)
  yield* generateAdvertisementFixes(input)

  // A new range helps only a Service that has no address. The candidates are limited, because the dry run of each one
  // parses the whole configuration again.
  if (input.service.ingress.length === 0) yield* generatePoolFixes(input).take(MAX_POOL_CANDIDATES)
}

function generateConfigTypoFixes({ objects, namespace }: FixCandidateInput): Iterable<FixCandidate> {
  return objects
    .values()
    .filter(({ apiVersion, metadata }) => apiVersion.startsWith('metallb.io/') && metadata.namespace === namespace)
    .flatMap((object) => {
      const patch = buildTypoPatch(object, objects)
      const caution = `This fix corrects what looks like a typo in ${object.kind} ${object.metadata.name}.`
      return patch ? [{ object, patch, caution }] : []
    })
    .take(MAX_TYPO_CANDIDATES)
}

/** Yields edits of the Service itself. They are JSON merge patches, in which null removes a field. */
function* generateServiceFixes(input: FixCandidateInput): Generator<FixCandidate> {
  const { object, service, model, table } = input
  const patchService = (patch: UnstructuredObject, caution = ''): FixCandidate => ({ object, patch, caution })
  const annotate = (annotations: Annotations, caution = '') => patchService({ metadata: { annotations } }, caution)

  // Correct what looks like a mistake: a misspelled key, an address in CIDR notation, or a misspelled pool name.
  yield* generateAnnotationTypoFixes({ object, service })
  const requestedIps = getAnnotation(service, 'loadBalancerIPs') ?? ''
  const withoutPrefixLength = requestedIps.replaceAll(/\/\d+/g, '')
  if (withoutPrefixLength !== requestedIps) {
    yield annotate({ [`${ANNOTATION_PREFIX}loadBalancerIPs`]: withoutPrefixLength })
  }

  const { pool: requestedPool, foreignAnnotation } = parseAllocationRequest(service)
  const suggestion = table.pool(requestedPool) ? undefined : findClosestMatch(requestedPool, getNames(model.pools))
  if (suggestion !== undefined) yield annotate({ [`${ANNOTATION_PREFIX}address-pool`]: suggestion })

  // Share the requested address with the Services that hold it.
  const sharingKey = findSharingKey(service, table)
  const isAlreadyShared = sharingKey !== ''
  if (isAlreadyShared) {
    yield annotate({ [`${ANNOTATION_PREFIX}allow-shared-ip`]: sharingKey }, 'Both Services then share one address.')
  } else {
    yield* generateSharingFixes(input)
  }

  // Give up the requested address or pool.
  const dropsRequest =
    'With this fix, the Service no longer requests its address or pool. Check who can reach the new address.'
  if (foreignAnnotation) yield annotate({ [foreignAnnotation]: null }, dropsRequest)
  if (service.loadBalancerIp !== '') yield patchService({ spec: { loadBalancerIP: null } }, dropsRequest)
  for (const name of ['loadBalancerIPs', 'address-pool'] as const) {
    if (hasAnnotation(service, name)) yield annotate(buildAnnotationRemoval(service, name), dropsRequest)
  }

  // Request another pool.
  for (const { name, autoAssign } of model.pools) {
    const caution = autoAssign ? '' : `Pool ${name} has autoAssign: false, so it may be meant for other Services.`
    if (name !== requestedPool) yield annotate({ [`${ANNOTATION_PREFIX}address-pool`]: name }, caution)
  }

  // Give up sharing, or the need for both IP families.
  if (hasAnnotation(service, 'allow-shared-ip')) yield annotate(buildAnnotationRemoval(service, 'allow-shared-ip'))
  if (service.ipFamilyPolicy === 'RequireDualStack') yield patchService({ spec: { ipFamilyPolicy: 'PreferDualStack' } })
}

/** Yields a candidate fix that corrects the key of each misspelled MetalLB annotation on a Service. */
export function* generateAnnotationTypoFixes({
  object,
  service,
}: Pick<FixCandidateInput, 'object' | 'service'>): Generator<FixCandidate> {
  for (const { field, key } of findUnknownAnnotations(service, MAX_MISSPELLED_ANNOTATIONS)) {
    const suggestion = suggestAnnotation(key)
    if (suggestion === undefined) continue

    // The key is either a misspelled annotation, which the patch removes, or a label, which stays.
    const removal = field === 'annotations' ? { [key]: null } : {}
    const annotations = { ...removal, [suggestion]: service[field][key] ?? '' }
    yield { object, patch: { metadata: { annotations } } }
  }
}

type Annotations = Readonly<Record<string, string | null>>

/**
 * Builds a patch that removes an annotation under both its current and its legacy prefix, because the legacy key
 * applies when the current one is absent.
 */
function buildAnnotationRemoval({ annotations }: Service, name: ServiceAnnotationName): Annotations {
  const keys = [ANNOTATION_PREFIX, LEGACY_ANNOTATION_PREFIX]
    .map((prefix) => prefix + name)
    .filter((key) => Object.hasOwn(annotations, key))
  return Object.fromEntries(keys.map((key) => [key, null]))
}

/**
 * Returns the sharing key of the Services that use the requested address, or '' if they do not share the address. A key
 * from another namespace is never suggested. The tenant would see that key in the annotation, and only the owners of a
 * key can agree to share.
 */
function findSharingKey(service: Service, table: AllocationTable): string {
  const { requested, sharing } = parseAllocationRequest(service, table)
  const [ip] = requested.ok ? requested.ips : []

  const pool = ip && table.findPool(ip)
  const conflict = pool ? table.findConflict(service.key, { pool: pool.name, ips: [ip], sharing }) : null

  const hasDifferentSharingKey = conflict?.type === 'key'
  if (!hasDifferentSharingKey) return ''

  const isKeyUsedInOwnNamespace = conflict.users.some((user) => isInSameNamespace(service.key, user))
  return isKeyUsedInOwnNamespace ? conflict.existing.sharingKey : ''
}

/**
 * Yields the annotations that let the Service share its requested address with the Services that hold it and have no
 * sharing key. Only holders in its own namespace are edited, because no tenant can agree to share for another.
 */
function* generateSharingFixes(input: FixCandidateInput): Generator<FixCandidate> {
  const { object, service, table, getServiceObject } = input
  const { requested, sharing } = parseAllocationRequest(service, table)
  const ips = requested.ok ? requested.ips : []
  const holders = [...new Set(ips.flatMap((ip) => [...table.listHolders(formatIp(ip))]))]
  if (holders.length === 0 || holders.length > MAX_ANNOTATED_HOLDERS) return
  if (!holders.every((holder) => isInSameNamespace(service.key, holder))) return

  // A sharing key works across namespaces, so a new key must be hard to guess. The Service's UID serves as that key. A
  // Service that was read from a manifest has no UID, so its name is used.
  const key = sharing.sharingKey || (object.metadata.uid ?? object.metadata.name)
  const patch = { metadata: { annotations: { [`${ANNOTATION_PREFIX}allow-shared-ip`]: key } } }
  const edits = holders.flatMap((holder) => getServiceObject(holder) ?? []).map((holder) => ({ object: holder, patch }))
  const lacksOwnKey = sharing.sharingKey === ''
  if (lacksOwnKey) edits.push({ object, patch })

  // All edits form one candidate, which consists of a main edit and its prerequisites.
  const mainEdit = edits.at(-1)
  const prerequisites = edits.slice(0, -1)
  const caution = `The Service then shares the address with ${formatList(holders)}. Any Service with the same sharing key can claim the unused ports of the address, even in another namespace.`
  if (mainEdit) yield { ...mainEdit, caution, prerequisites }
}

/** Yields the removal of the exclude label, first for the nodes that run a Pod of the Service. */
function* generateNodeFixes({ objects, model, endpoints }: FixCandidateInput): Generator<FixCandidate> {
  const serving = new Set(endpoints.flatMap(({ nodeName, canServe }) => (canServe ? nodeName : [])))
  const excluded = objects.filter(({ kind, metadata }) => kind === 'Node' && model.nodes.get(metadata.name)?.excluded)
  const withPods = excluded.filter(({ metadata }) => serving.has(metadata.name))
  const withoutPods = excluded.filter(({ metadata }) => !serving.has(metadata.name))

  for (const object of [...withPods, ...withoutPods].slice(0, MAX_NODE_CANDIDATES)) {
    const isFalse = object.metadata.labels[EXCLUDE_FROM_LB_LABEL] === 'false'
    const caution = isFalse ? 'The label excludes the node even with the value false.' : ''
    yield { object, patch: { metadata: { labels: { [EXCLUDE_FROM_LB_LABEL]: null } } }, caution }
  }
}

/**
 * Yields advertisements for the Service's pool if that pool has none. Each one copies the restrictions of an existing
 * advertisement. If no advertisement exists, an unrestricted one is yielded.
 */
function* generateAdvertisementFixes(input: FixCandidateInput): Generator<FixCandidate> {
  const { service, model } = input
  const currentPool = model.poolIndex.findAll(service.ingress.flatMap(({ ip }) => parseIp(ip) ?? []))
  if (!currentPool || model.l2ByPool.has(currentPool.name) || model.bgpByPool.has(currentPool.name)) return

  const templates = listAdvertisementTemplates(input).slice(0, MAX_TEMPLATES)
  if (templates.length === 0) {
    const kind = model.peers.length > 0 ? 'BGPAdvertisement' : 'L2Advertisement'
    yield { object: buildAdvertisement(currentPool.name, { kind, restrictions: {} }, input), isNew: true }
  }

  for (const template of templates) {
    const { kind, metadata } = template
    const restrictions = getRestrictions(template)
    const fields = formatList(Object.keys(restrictions))
    const caution = fields === '' ? '' : `The new ${kind} copies its ${fields} from ${kind} ${metadata.name}.`
    yield { object: buildAdvertisement(currentPool.name, { kind, restrictions }, input), isNew: true, caution }
  }
}

function buildAdvertisement(
  pool: string,
  { kind, restrictions }: Readonly<{ kind: string; restrictions: UnstructuredObject }>,
  { objects, namespace }: FixCandidateInput,
): KubeObject {
  const usedNames = new Set(objects.filter((object) => object.kind === kind).map(({ metadata }) => metadata.name))

  let name = pool
  // kubectl apply would overwrite an existing object.
  for (let suffix = 2; usedNames.has(name); suffix++) name = `${pool}-${suffix}`

  return buildObject(kind, name, { namespace, spec: { ipAddressPools: [pool], ...restrictions } })
}

function buildObject(
  kind: string,
  name: string,
  { namespace, spec }: Readonly<{ namespace: string; spec: UnstructuredObject }>,
): KubeObject {
  return { apiVersion: 'metallb.io/v1beta1', kind, metadata: { name, namespace, labels: {}, annotations: {} }, spec }
}

/** Yields a first pool if there is none, and a further address range for each pool that the Service may use. */
function* generatePoolFixes({ service, objects, model, namespace, table }: FixCandidateInput): Generator<FixCandidate> {
  if (model.pools.length === 0) {
    const spec = { addresses: [EXAMPLE_RANGE] }
    const caution = `Replace ${EXAMPLE_RANGE} with free addresses of your own network.`
    yield { object: buildObject('IPAddressPool', 'first', { namespace, spec }), isNew: true, caution }
  }

  const request = parseAllocationRequest(service, table)
  const requestedIps = request.requested.ok ? request.requested.ips : []
  for (const pool of model.pools) {
    const isAskedFor = request.pool === '' ? pool.autoAssign || requestedIps.length > 0 : pool.name === request.pool
    if (!isAskedFor || checkServiceAllocation(pool, service) !== null) continue

    const ips = listAddressesAfterPool(pool, table)
    const isWanted = (ip: Ip) =>
      requestedIps.length > 0
        ? requestedIps.some((requested) => isSameIp(requested, ip))
        : service.clusterFamilies.includes(ip.family)
    if (!ips.some(isWanted)) continue

    const object = objects.find(({ kind, metadata }) => kind === 'IPAddressPool' && metadata.name === pool.name)
    if (!object || isManagedByController(object)) continue

    const texts = ips.map(formatIp)
    const range = `${texts[0]}-${texts.at(-1)}`
    const caution = `Check first that no host or DHCP server uses ${range}.`
    const addresses = [...v.parse(PoolSpecFields, object['spec']).addresses, range]
    yield { object, patch: { spec: { addresses } }, caution }
  }
}

/**
 * Returns the addresses that directly follow a pool. Returns none if one of them is public, lies outside the pool's /24
 * (or /120), or belongs to another pool or host.
 */
function listAddressesAfterPool({ blocks }: Pool, table: AllocationTable): readonly Ip[] {
  const lastRange = blocks.at(-1)?.range
  if (!lastRange) return []

  const { family, last: poolEnd } = lastRange
  const ips = Array.from({ length: POOL_EXTENSION_SIZE }, (_, index) => ({
    family,
    bits: poolEnd + 1n + BigInt(index),
  }))

  const differsOnlyInLastByte = (ip: Ip) => ip.bits >> 8n === poolEnd >> 8n
  const isUnused = (ip: Ip) => !table.findPool(ip) && !table.getExcluded(ip)
  return ips.every((ip) => differsOnlyInLastByte(ip) && isNonPublic(ip) && isUnused(ip)) ? ips : []
}

function isNonPublic(ip: Ip): boolean {
  return NON_PUBLIC_NETWORKS.some((network) => isIpInCidrPrefix(network, ip))
}
