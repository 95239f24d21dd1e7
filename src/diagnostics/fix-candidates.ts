// SPDX-License-Identifier: Apache-2.0
/**
 * Generates candidate fixes for a Service that has no address or is not announced. The least invasive come first:
 * changes to the Service, then changes to the cluster. The controller dry-runs each candidate to find out whether it
 * helps.
 */

import { parseAllocationRequest } from '../ipam/allocation-request.ts'
import type { AllocationTable } from '../ipam/allocation-table.ts'
import { findClosestMatch } from '../lib/did-you-mean.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import { getNestedList, type UnstructuredObject } from '../lib/unstructured.ts'
import type { ConfigModel } from '../model/config-model.ts'
import { getNames } from '../model/message-format.ts'
import { EXCLUDE_FROM_LB_LABEL } from '../model/node.ts'
import type { Pool } from '../model/pool.ts'
import type { Service } from '../model/service.ts'
import {
  ANNOTATION_PREFIX,
  findUnknownAnnotations,
  getAnnotation,
  hasAnnotation,
  LEGACY_ANNOTATION_PREFIX,
  type ServiceAnnotationName,
  suggestAnnotation,
} from '../model/service-annotations.ts'
import { isInSameNamespace } from '../model/tenant-redaction.ts'
import { ADDRESS_BITS, formatIp, parseIp } from '../net/ip.ts'
import type { ObjectEdit } from './suggested-object-edit.ts'

/** An object edit that may fix a Service. `caution` is a message about what the user must check before applying it. */
export type FixCandidate = ObjectEdit & Readonly<{ caution?: string }>

export type FixCandidateInput = Readonly<{
  service: Service
  model: ConfigModel
  /** The IP allocations of all Services other than the one for which a fix is sought. */
  table: AllocationTable
  /** The Service object as stored in the API server. */
  object: KubeObject
  /** The MetalLB configuration objects, followed by the namespace that contains them. */
  objects: readonly KubeObject[]
  namespace: string
}>

/**
 * Number of addresses by which a suggested fix extends a pool: enough to last a while, and few enough to be likely
 * unused.
 */
const POOL_EXTENSION_SIZE = 8
const MAX_MISSPELLED_ANNOTATIONS = 3
const MAX_NODE_CANDIDATES = 3
const ADVERTISEMENT_KINDS: ReadonlySet<string> = new Set(['L2Advertisement', 'BGPAdvertisement'])
const EXAMPLE_RANGE = '192.168.1.240-192.168.1.250'

/** Yields all changes that might fix a Service's problem, least invasive first. */
export function* generateFixCandidates(input: FixCandidateInput): Generator<FixCandidate> {
  yield* generateServiceFixes(input)
  yield* generateNodeFixes(input)
  yield* generateAdvertisementFixes(input)
  yield* generatePoolFixes(input)
}

function* generateServiceFixes({ object, service, model, table }: FixCandidateInput): Generator<FixCandidate> {
  const patchService = (patch: UnstructuredObject, caution = ''): FixCandidate => ({ object, patch, caution })
  const annotate = (annotations: Annotations, caution = '') => patchService({ metadata: { annotations } }, caution)
  yield* generateAnnotationTypoFixes({ object, service })
  const requestedIps = getAnnotation(service, 'loadBalancerIPs') ?? ''
  const withoutPrefixLength = requestedIps.replaceAll(/\/\d+/g, '')
  if (withoutPrefixLength !== requestedIps)
    yield annotate({ [`${ANNOTATION_PREFIX}loadBalancerIPs`]: withoutPrefixLength })
  const { pool: requestedPool } = parseAllocationRequest(service)
  const suggestion = table.pool(requestedPool) ? undefined : findClosestMatch(requestedPool, getNames(model.pools))
  if (suggestion !== undefined) yield annotate({ [`${ANNOTATION_PREFIX}address-pool`]: suggestion })
  const shared = findSharingKey(service, table)
  if (shared !== '')
    yield annotate({ [`${ANNOTATION_PREFIX}allow-shared-ip`]: shared }, 'Both Services then share one address.')
  if (service.loadBalancerIp !== '') yield patchService({ spec: { loadBalancerIP: null } })
  for (const name of ['loadBalancerIPs', 'address-pool'] as const) {
    if (hasAnnotation(service, name)) yield annotate(buildAnnotationRemoval(service, name))
  }
  for (const { name, autoAssign } of model.pools) {
    const caution = autoAssign ? '' : `Pool ${name} has autoAssign off: it may be meant for others.`
    if (name !== requestedPool) yield annotate({ [`${ANNOTATION_PREFIX}address-pool`]: name }, caution)
  }
  if (hasAnnotation(service, 'allow-shared-ip')) yield annotate(buildAnnotationRemoval(service, 'allow-shared-ip'))
  if (service.ipFamilyPolicy === 'RequireDualStack') yield patchService({ spec: { ipFamilyPolicy: 'PreferDualStack' } })
  const caution = 'Pods then see the address of a node instead of the client.'
  if (service.externalTrafficPolicy === 'Local')
    yield patchService({ spec: { externalTrafficPolicy: 'Cluster' } }, caution)
}

/** Yields a candidate fix that corrects the key of each misspelled MetalLB annotation on a Service. */
export function* generateAnnotationTypoFixes({
  object,
  service,
}: Pick<FixCandidateInput, 'object' | 'service'>): Generator<FixCandidate> {
  for (const { field, key } of findUnknownAnnotations(service, MAX_MISSPELLED_ANNOTATIONS)) {
    const suggestion = suggestAnnotation(key)
    if (suggestion === undefined) continue
    const annotations = { ...(field === 'annotations' && { [key]: null }), [suggestion]: service[field][key] ?? '' }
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
 * Returns the sharing key of the Services that use the requested address, or '' if they do not share it. A key from
 * another namespace is never suggested: the tenant would see it in the annotation, and only its owners can agree to
 * share.
 */
function findSharingKey(service: Service, ledger: AllocationTable): string {
  const { requested, sharing } = parseAllocationRequest(service, ledger)
  const [ip] = requested.ok ? requested.ips : []
  const pool = ip && ledger.findPool(ip)
  const conflict = pool ? ledger.findConflict(service.key, { pool: pool.name, ips: [ip], sharing }) : null
  const isKnown = conflict?.type === 'key' && conflict.users.some((user) => isInSameNamespace(service.key, user))
  return isKnown ? conflict.existing.sharingKey : ''
}

function* generateNodeFixes({ objects, model }: FixCandidateInput): Generator<FixCandidate> {
  const excluded = objects.filter(({ kind, metadata }) => kind === 'Node' && model.nodes.get(metadata.name)?.excluded)
  for (const object of excluded.slice(0, MAX_NODE_CANDIDATES))
    yield { object, patch: { metadata: { labels: { [EXCLUDE_FROM_LB_LABEL]: null } } } }
}

/**
 * Yields suggested fixes for an unannounced Service that remove restrictions from existing advertisements, or create an
 * advertisement for a pool that has none.
 */
function* generateAdvertisementFixes({
  service,
  objects,
  model,
  namespace,
}: FixCandidateInput): Generator<FixCandidate> {
  const currentPool = model.poolIndex.findAll(service.ingress.flatMap(({ ip }) => parseIp(ip) ?? []))
  const pools = currentPool ? [currentPool] : model.pools
  for (const { name } of pools) {
    const names = new Set(
      [...(model.l2ByPool.get(name) ?? []), ...(model.bgpByPool.get(name) ?? [])].map((ad) => ad.name),
    )
    if (names.size === 0) yield { object: buildAdvertisement(name, { objects, model, namespace }), isNew: true }
    for (const object of objects.filter(
      ({ kind, metadata }) => ADVERTISEMENT_KINDS.has(kind) && names.has(metadata.name),
    )) {
      for (const field of ['serviceSelectors', 'interfaces', 'nodeSelectors']) {
        const caution = `This changes ${object.kind} ${object.metadata.name} for other Services, too.`
        if (getNestedList(object['spec'], field).length > 0)
          yield { object, patch: { spec: { [field]: null } }, caution }
      }
    }
  }
}

/**
 * Builds an advertisement for a pool: a BGPAdvertisement if the cluster has BGP peers and no Layer 2 pools, and an
 * L2Advertisement otherwise.
 */
function buildAdvertisement(
  pool: string,
  { objects, model, namespace }: Pick<FixCandidateInput, 'objects' | 'model' | 'namespace'>,
): KubeObject {
  const kind = model.peers.length > 0 && model.l2ByPool.size === 0 ? 'BGPAdvertisement' : 'L2Advertisement'
  const usedNames = new Set(objects.filter((object) => object.kind === kind).map(({ metadata }) => metadata.name))
  let name = pool
  while (usedNames.has(name)) name += '-too' // kubectl apply would overwrite the existing object.
  return buildObject(kind, name, { namespace, spec: { ipAddressPools: [pool] } })
}

function buildObject(
  kind: string,
  name: string,
  { namespace, spec }: Readonly<{ namespace: string; spec: UnstructuredObject }>,
): KubeObject {
  return { apiVersion: 'metallb.io/v1beta1', kind, metadata: { name, namespace, labels: {}, annotations: {} }, spec }
}

function* generatePoolFixes({ service, objects, model, namespace, table }: FixCandidateInput): Generator<FixCandidate> {
  if (model.pools.length === 0) {
    const spec = { addresses: [EXAMPLE_RANGE] }
    const caution = `Instead of ${EXAMPLE_RANGE}, write free addresses of your own network.`
    yield { object: buildObject('IPAddressPool', 'first', { namespace, spec }), isNew: true, caution }
  }
  const { pool: requestedPool } = parseAllocationRequest(service)
  for (const pool of model.pools.filter(({ name }) => requestedPool === '' || name === requestedPool)) {
    const object = objects.find(({ kind, metadata }) => kind === 'IPAddressPool' && metadata.name === pool.name)
    if (!object) continue
    const namespaces = getNestedList(object['spec'], 'serviceAllocation', 'namespaces')
    if (namespaces.length > 0 && !namespaces.includes(service.namespace)) {
      const patch = { spec: { serviceAllocation: { namespaces: [...namespaces, service.namespace] } } }
      yield { object, patch, caution: `Pool ${pool.name} is reserved: check with its owners first.` }
    }
    const range = findRangeAfterPool(pool, table)
    if (range === null) continue
    const caution = `Check first that nothing in your network uses ${range}.`
    yield { object, patch: { spec: { addresses: [...getNestedList(object['spec'], 'addresses'), range] } }, caution }
  }
}

/**
 * Returns the address range that directly follows a pool, or null if one of its addresses belongs to another pool or is
 * used by infrastructure.
 */
function findRangeAfterPool({ blocks }: Pool, ledger: AllocationTable): string | null {
  const last = blocks.at(-1)?.range
  if (!last) return null
  const { family } = last
  const ips = Array.from({ length: POOL_EXTENSION_SIZE }, (_, at) => ({ family, bits: last.last + 1n + BigInt(at) }))
  if (ips.some((ip) => ip.bits >> BigInt(ADDRESS_BITS[family]) > 0n || ledger.findPool(ip) || ledger.getExcluded(ip)))
    return null
  return [ips[0], ips.at(-1)].map((ip) => (ip ? formatIp(ip) : '')).join('-')
}
