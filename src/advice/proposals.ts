// SPDX-License-Identifier: Apache-2.0
/**
 * Generates candidate fixes for a Service that has no address or is not announced. The least invasive come first:
 * changes to the Service, then changes to the cluster. The controller dry-runs each candidate to find out whether it
 * helps.
 */

import type { Ledger } from '../ipam/ledger.ts'
import { requestOf } from '../ipam/request.ts'
import { formatIp, parseIp, WIDTH } from '../lib/ip.ts'
import { nearest } from '../lib/nearest.ts'
import type { KubeObject } from '../lib/object.ts'
import { type Fields, listAt } from '../lib/unchecked.ts'
import {
  type AnnotationName,
  annotation,
  hasAnnotation,
  LEGACY_PREFIX,
  meantBy,
  PREFIX,
  unknownAnnotations,
} from '../model/annotations.ts'
import type { Model } from '../model/model.ts'
import { EXCLUDE_LABEL } from '../model/node.ts'
import type { Pool } from '../model/pool.ts'
import type { Service } from '../model/service.ts'
import { isVisibleTo } from '../model/tenancy.ts'
import { namesOf } from '../model/wording.ts'
import type { Edit } from './edit.ts'

/** An object edit that may fix a Service. `caution` is a message about what the user must check before applying it. */
export type Proposal = Edit & Readonly<{ caution?: string }>

export type ServiceSituation = Readonly<{
  service: Service
  model: Model
  /** The allocations of all other Services. */
  ledger: Ledger
  /** The Service object as stored in the API server. */
  object: KubeObject
  /** The configuration objects, followed by their namespace. */
  objects: readonly KubeObject[]
  namespace: string
}>

/**
 * Number of addresses by which a suggested fix extends a pool: enough to last a while, and few enough to be likely
 * unused.
 */
const MORE_ADDRESSES = 8
const MOST_MISSPELT = 3
const MOST_NODES = 3
const ADVERTISEMENTS: ReadonlySet<string> = new Set(['L2Advertisement', 'BGPAdvertisement'])
const EXAMPLE_RANGE = '192.168.1.240-192.168.1.250'

/** Yields all candidate fixes for a Service, least invasive first. */
export function* proposalsFor(situation: ServiceSituation): Generator<Proposal> {
  yield* ofService(situation)
  yield* ofNodes(situation)
  yield* ofAdvertisements(situation)
  yield* ofPools(situation)
}

function* ofService({ object, service, model, ledger }: ServiceSituation): Generator<Proposal> {
  const set = (patch: Fields, caution = ''): Proposal => ({ object, patch, caution })
  const annotate = (annotations: Annotations, caution = '') => set({ metadata: { annotations } }, caution)
  yield* corrections({ object, service })
  const wanted = annotation(service, 'loadBalancerIPs') ?? ''
  const bare = wanted.replaceAll(/\/\d+/g, '')
  if (bare !== wanted) yield annotate({ [`${PREFIX}loadBalancerIPs`]: bare })
  const { pool: asked } = requestOf(service)
  const meant = ledger.pool(asked) ? undefined : nearest(asked, namesOf(model.pools))
  if (meant !== undefined) yield annotate({ [`${PREFIX}address-pool`]: meant })
  const shared = sharingKeyThere(service, ledger)
  if (shared !== '') yield annotate({ [`${PREFIX}allow-shared-ip`]: shared }, 'Both Services then share one address.')
  if (service.loadBalancerIp !== '') yield set({ spec: { loadBalancerIP: null } })
  for (const name of ['loadBalancerIPs', 'address-pool'] as const) {
    if (hasAnnotation(service, name)) yield annotate(removalOf(service, name))
  }
  for (const { name, autoAssign } of model.pools) {
    const caution = autoAssign ? '' : `Pool ${name} has autoAssign off: it may be meant for others.`
    if (name !== asked) yield annotate({ [`${PREFIX}address-pool`]: name }, caution)
  }
  if (hasAnnotation(service, 'allow-shared-ip')) yield annotate(removalOf(service, 'allow-shared-ip'))
  if (service.ipFamilyPolicy === 'RequireDualStack') yield set({ spec: { ipFamilyPolicy: 'PreferDualStack' } })
  const caution = 'Pods then see the address of a node instead of the client.'
  if (service.externalTrafficPolicy === 'Local') yield set({ spec: { externalTrafficPolicy: 'Cluster' } }, caution)
}

/** Yields a candidate fix that corrects the key of each misspelled MetalLB annotation on a Service. */
export function* corrections({ object, service }: Pick<ServiceSituation, 'object' | 'service'>): Generator<Proposal> {
  for (const { field, key } of unknownAnnotations(service, MOST_MISSPELT)) {
    const meant = meantBy(key)
    if (meant === undefined) continue
    const annotations = { ...(field === 'annotations' && { [key]: null }), [meant]: service[field][key] ?? '' }
    yield { object, patch: { metadata: { annotations } } }
  }
}

type Annotations = Readonly<Record<string, string | null>>

/**
 * Builds a patch that removes an annotation under both its current and its legacy prefix, because the legacy key
 * applies when the current one is absent.
 */
function removalOf({ annotations }: Service, name: AnnotationName): Annotations {
  const keys = [PREFIX, LEGACY_PREFIX].map((prefix) => prefix + name).filter((key) => Object.hasOwn(annotations, key))
  return Object.fromEntries(keys.map((key) => [key, null]))
}

/**
 * Returns the sharing key of the Services that use the requested address, or '' if they do not share it. A key from
 * another namespace is never suggested: the tenant would see it in the annotation, and only its owners can agree to
 * share.
 */
function sharingKeyThere(service: Service, ledger: Ledger): string {
  const { wanted, terms } = requestOf(service, ledger)
  const [ip] = wanted.ok ? wanted.ips : []
  const pool = ip && ledger.poolAt(ip)
  const conflict = pool ? ledger.conflict(service.key, { pool: pool.name, ips: [ip], terms }) : null
  const isKnown = conflict?.type === 'key' && conflict.users.some((user) => isVisibleTo(service.key, user))
  return isKnown ? conflict.theirs.sharingKey : ''
}

function* ofNodes({ objects, model }: ServiceSituation): Generator<Proposal> {
  const excluded = objects.filter(({ kind, metadata }) => kind === 'Node' && model.nodes.get(metadata.name)?.excluded)
  for (const object of excluded.slice(0, MOST_NODES))
    yield { object, patch: { metadata: { labels: { [EXCLUDE_LABEL]: null } } } }
}

/**
 * Yields fixes that remove restrictions from existing advertisements, or create an advertisement for a pool that has
 * none.
 */
function* ofAdvertisements({ service, objects, model, namespace }: ServiceSituation): Generator<Proposal> {
  const own = model.poolIndex.findAll(service.ingress.flatMap(({ ip }) => parseIp(ip) ?? []))
  const pools = own ? [own] : model.pools
  for (const { name } of pools) {
    const names = new Set(
      [...(model.l2ByPool.get(name) ?? []), ...(model.bgpByPool.get(name) ?? [])].map((ad) => ad.name),
    )
    if (names.size === 0) yield { object: advertisementOf(name, { objects, model, namespace }), isNew: true }
    for (const object of objects.filter(({ kind, metadata }) => ADVERTISEMENTS.has(kind) && names.has(metadata.name))) {
      for (const field of ['serviceSelectors', 'interfaces', 'nodeSelectors']) {
        const caution = `This changes ${object.kind} ${object.metadata.name} for other Services, too.`
        if (listAt(object['spec'], field).length > 0) yield { object, patch: { spec: { [field]: null } }, caution }
      }
    }
  }
}

/**
 * Builds an advertisement for a pool: a BGPAdvertisement if the cluster has BGP peers and no Layer 2 pools, and an
 * L2Advertisement otherwise.
 */
function advertisementOf(
  pool: string,
  { objects, model, namespace }: Pick<ServiceSituation, 'objects' | 'model' | 'namespace'>,
): KubeObject {
  const kind = model.peers.length > 0 && model.l2ByPool.size === 0 ? 'BGPAdvertisement' : 'L2Advertisement'
  const taken = new Set(objects.filter((object) => object.kind === kind).map(({ metadata }) => metadata.name))
  let name = pool
  while (taken.has(name)) name += '-too' // kubectl apply would overwrite the existing object.
  return created(kind, name, { namespace, spec: { ipAddressPools: [pool] } })
}

function created(
  kind: string,
  name: string,
  { namespace, spec }: Readonly<{ namespace: string; spec: Fields }>,
): KubeObject {
  return { apiVersion: 'metallb.io/v1beta1', kind, metadata: { name, namespace, labels: {}, annotations: {} }, spec }
}

function* ofPools({ service, objects, model, namespace, ledger }: ServiceSituation): Generator<Proposal> {
  if (model.pools.length === 0) {
    const spec = { addresses: [EXAMPLE_RANGE] }
    const caution = `Instead of ${EXAMPLE_RANGE}, write free addresses of your own network.`
    yield { object: created('IPAddressPool', 'first', { namespace, spec }), isNew: true, caution }
  }
  const { pool: asked } = requestOf(service)
  for (const pool of model.pools.filter(({ name }) => asked === '' || name === asked)) {
    const object = objects.find(({ kind, metadata }) => kind === 'IPAddressPool' && metadata.name === pool.name)
    if (!object) continue
    const namespaces = listAt(object['spec'], 'serviceAllocation', 'namespaces')
    if (namespaces.length > 0 && !namespaces.includes(service.namespace)) {
      const patch = { spec: { serviceAllocation: { namespaces: [...namespaces, service.namespace] } } }
      yield { object, patch, caution: `Pool ${pool.name} is reserved: ask first those whose it is.` }
    }
    const range = rangeAfter(pool, ledger)
    if (range === null) continue
    const caution = `Check first that nothing in your network uses ${range}.`
    yield { object, patch: { spec: { addresses: [...listAt(object['spec'], 'addresses'), range] } }, caution }
  }
}

/**
 * Returns the address range that directly follows a pool, or null if one of its addresses belongs to another pool or is
 * used by infrastructure.
 */
function rangeAfter({ blocks }: Pool, ledger: Ledger): string | null {
  const last = blocks.at(-1)?.range
  if (!last) return null
  const { family } = last
  const ips = Array.from({ length: MORE_ADDRESSES }, (_, at) => ({ family, bits: last.last + 1n + BigInt(at) }))
  if (ips.some((ip) => ip.bits >> BigInt(WIDTH[family]) > 0n || ledger.poolAt(ip) || ledger.takenAt(ip))) return null
  return [ips[0], ips.at(-1)].map((ip) => (ip ? formatIp(ip) : '')).join('-')
}
