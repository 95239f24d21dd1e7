// SPDX-License-Identifier: Apache-2.0
/**
 * Decides which fixes `explain` may suggest. The quickest way to make a Service work is often to lift a restriction
 * that someone has set on purpose, so every edit that is not listed here is rejected.
 */
import { isDeepStrictEqual } from 'node:util'
import type { V1ServiceSpec } from '@kubernetes/client-node'
import * as v from 'valibot'
import { adoptFindingCode, type Finding, getAffectedObjectNames } from '../findings/finding.ts'
import { parseAllocationRequest } from '../ipam/allocation-request.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import { asRecord, type UnstructuredObject } from '../lib/unstructured.ts'
import type { ConfigModel } from '../model/config/config-model.ts'
import { loadConfig } from '../model/config/load-config.ts'
import { EXCLUDE_FROM_LB_LABEL } from '../model/node/node.ts'
import type { BGPAdvertisementSpec, L2AdvertisementSpec } from '../model/resources.generated.ts'
import { type EntriesOf, lenientObject, RawList } from '../model/schema.ts'
import type { Service } from '../model/service/service.ts'
import { parseIp } from '../net/ip.ts'
import type { ObjectEdit } from './suggested-object-edit.ts'
import { buildTypoPatch } from './typo-corrections.ts'

/** The configuration objects, Nodes and Namespaces before an edit, and the namespace of the configuration. */
export type FixPolicyContext = Readonly<{ objects: readonly KubeObject[]; namespace: string }>
type ServiceState = Readonly<{ service: Service; model: ConfigModel }>

const RestrictingFields = lenientObject({
  nodeSelectors: RawList,
  interfaces: RawList,
  peers: RawList,
  serviceSelectors: RawList,
} satisfies EntriesOf<L2AdvertisementSpec & BGPAdvertisementSpec>)
const EDITABLE_SERVICE_FIELDS = ['loadBalancerIP', 'ipFamilyPolicy'] satisfies (keyof V1ServiceSpec)[]

/**
 * Returns whether an edit keeps all selectors, source ranges and serviceAllocation limits in force. These edits do:
 * - creating the cluster's first pool, or changing only the addresses of a pool
 * - creating the first advertisement, or one with the same restrictions as an existing one
 * - changing a Service's annotations or its `EDITABLE_SERVICE_FIELDS`
 * - removing the exclude label from a Node
 * - correcting the typos of a configuration object
 */
export function keepsRestrictions(edit: ObjectEdit, context: FixPolicyContext): boolean {
  const { object } = edit
  if ('isNew' in edit) {
    if (object.kind === 'IPAddressPool') {
      const isFirstPool = context.objects.every(({ kind }) => kind !== 'IPAddressPool')
      return isFirstPool
    }

    const templates = listAdvertisementTemplates(context)
    const hasSameRestrictions = (other: KubeObject) =>
      other.kind === object.kind && isDeepStrictEqual(getRestrictions(other), getRestrictions(object))
    return templates.length === 0 || templates.some(hasSameRestrictions)
  }

  const { patch } = edit
  if (object.kind === 'Service') {
    return hasOnlyFields(patch['metadata'], ['annotations']) && hasOnlyFields(patch['spec'], EDITABLE_SERVICE_FIELDS)
  }
  if (object.kind === 'Node') {
    return isDeepStrictEqual(patch, { metadata: { labels: { [EXCLUDE_FROM_LB_LABEL]: null } } })
  }
  if (object.kind === 'IPAddressPool') {
    const changesOnlyAddresses = hasOnlyFields(patch, ['spec']) && hasOnlyFields(patch['spec'], ['addresses'])
    if (changesOnlyAddresses) return true
  }

  return isDeepStrictEqual(patch, buildTypoPatch(object, context.objects))
}

/**
 * Returns the advertisements whose restrictions a new advertisement must copy. An advertisement that names an unknown
 * pool or selects no pool was probably meant for the unadvertised pool. If there are such advertisements, only they are
 * returned.
 */
export function listAdvertisementTemplates({ objects, namespace }: FixPolicyContext): readonly KubeObject[] {
  const { l2, bgp, problems } = loadConfig(objects, { namespace })
  const all = objects.filter(({ kind, metadata }) => kind.endsWith('Advertisement') && metadata.namespace === namespace)

  const dangling = all.filter(({ kind, metadata: { name } }) => {
    const parsed = kind === 'L2Advertisement' ? l2 : bgp
    const selectsPool = parsed.some(({ advertisement, pools }) => advertisement.name === name && pools.length > 0)
    if (!selectsPool) return true

    return problems.some(
      ({ code, object }) => adoptFindingCode(code) === 'unknownPool' && object.kind === kind && object.name === name,
    )
  })

  return dangling.length > 0 ? dangling : all
}

/** Returns the fields of an advertisement's spec that limit where and for which Services it applies. */
export function getRestrictions({ spec }: KubeObject): UnstructuredObject {
  const entries = Object.entries(v.parse(RestrictingFields, spec))
  return Object.fromEntries(entries.filter(([, list]) => list.length > 0))
}

function hasOnlyFields(section: unknown, fields: readonly string[]): boolean {
  return Object.keys(asRecord(section)).every((field) => fields.includes(field))
}

/**
 * Returns whether a fix leaves a Service in the pool that the Service has requested by name or by address. A move to
 * another pool could make the Service reachable from other networks.
 */
export function staysInRequestedPool({ service, model }: ServiceState, after: ServiceState): boolean {
  const findPool = model.poolIndex.find.bind(model.poolIndex)
  const { pool, requested } = parseAllocationRequest(service, { findPool })

  const namedPools = model.pools.filter(({ name }) => name === pool)
  const poolsOfAddresses = requested.ok ? requested.ips.flatMap((ip) => findPool(ip) ?? []) : []
  const wanted = [...namedPools, ...poolsOfAddresses]
  return wanted.length === 0 || wanted.some(({ name }) => name === findAssignedPool(after))
}

/**
 * Returns cautions about the pool that the Service uses after a fix, one for each code among the findings about that
 * pool. `unadvertisedPool` is left out if the pool is advertised after the fix.
 */
export function listPoolCautions(after: ServiceState, findings: readonly Finding[]): readonly string[] {
  const pool = findAssignedPool(after) ?? ''
  const concernsPool = (finding: Finding) =>
    finding.pools?.includes(pool) || getAffectedObjectNames(finding, 'IPAddressPool').includes(pool)
  const isAdvertised = after.model.l2ByPool.has(pool) || after.model.bgpByPool.has(pool)

  const codes = findings.filter(concernsPool).map(({ code }) => code)
  return [...new Set(codes)]
    .filter((code) => code !== 'unadvertisedPool' || !isAdvertised)
    .map(
      (code) =>
        `Pool ${pool} has a problem of its own (${code}). Check it first with "kubectl metallb explain pool ${pool}".`,
    )
}

function findAssignedPool({ service, model }: ServiceState): string | undefined {
  return model.poolIndex.findAll(service.ingress.flatMap(({ ip }) => parseIp(ip) ?? []))?.name
}
