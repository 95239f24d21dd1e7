// SPDX-License-Identifier: Apache-2.0
/**
 * Implements `metallb explain` for a Service: why it has or lacks an address, and why each node does or does not
 * announce it.
 */

import type { ExplainStep, Fact } from '../../../advice/explain-document.ts'
import { connectionFacts } from '../../../advice/kept-connections.ts'
import { podFacts } from '../../../advice/pods.ts'
import { withoutCommand } from '../../../advice/row-findings.ts'
import {
  CHECK_WORDS,
  type GlobalServiceRow,
  type ServiceRow,
  type SessionRow,
} from '../../../advice/status-document.ts'
import type { ClusterNetwork } from '../../../advice/warnings/subject.ts'
import { allocate } from '../../../ipam/allocate.ts'
import type { Ledger } from '../../../ipam/ledger.ts'
import { describeAllocation, mismatchOf } from '../../../ipam/pools.ts'
import { requestOf } from '../../../ipam/request.ts'
import { formatIp, parseIp } from '../../../lib/ip.ts'
import { formatCidr, overlap, rangeAt } from '../../../lib/prefix.ts'
import { listAt, textAt } from '../../../lib/unchecked.ts'
import { annotation, PREFIX, unknownAnnotations } from '../../../model/annotations.ts'
import type { Endpoint } from '../../../model/endpoint.ts'
import { FLEET_ADDRESS, fleetRouteOf, isMember } from '../../../model/fleet.ts'
import type { Model } from '../../../model/model.ts'
import type { Pool } from '../../../model/pool.ts'
import { BINDS } from '../../../model/reservation.ts'
import type { Service } from '../../../model/service.ts'
import { list } from '../../../model/wording.ts'
import { planBgp } from '../../../plan/bgp.ts'
import { clusterRouteOf } from '../../../plan/clusters.ts'
import { holdingOf } from '../../../plan/eligibility.ts'
import { electL2, planL2 } from '../../../plan/l2.ts'
import type { Silence } from '../../../plan/silence.ts'
import { isIntended } from '../../../plan/unannounced.ts'
import type { World } from '../../../plan/world.ts'
import type { ServiceEntry } from '../services.ts'
import type { RunningSpeakers } from '../speaker-survey.ts'
import { hasPods } from './behind.ts'
import type { Explanation, Sources } from './explain-types.ts'
import { occupiedIn } from './occupied.ts'
import { Rehearsal, worldOf } from './rehearsal.ts'
import { remedyFor } from './remedy.ts'
import { serviceRow } from './status.ts'

/** Maximum number of nodes whose plan is computed for an explanation; a cluster may have thousands. */
const MOST_NODES = 50
/** Maximum number of recent log entries included in an explanation. */
const MOST_DECISIONS = 8

/** Returns the full explanation for a LoadBalancer Service that this controller handles. */
export async function explainService(
  entry: ServiceEntry,
  { view, cluster, history, status }: Sources,
): Promise<Explanation> {
  const { service } = entry
  const [behind, known, speakers, shared, { networks }] = await Promise.all([
    cluster.pods(hasPods(entry) ? [entry.object] : []),
    cluster.endpoints(service),
    cluster.speakers(),
    isMember(service) ? cluster.globalServices(service) : null,
    occupiedIn(view, cluster),
  ])
  const { model } = view.configuration
  const row = status.services.find((one) => one.service === service.key) ?? serviceRow(entry, view.announcers())
  const everywhere = onEachNode(model)
  const endpoints = known ?? everywhere
  // A pending Service may get its Pods later, so its announcer is planned as if they already existed.
  const isServed = endpoints.some(({ canServe }) => canServe)
  const stage = { view, key: service.key, endpoints: isServed ? endpoints : everywhere, speakers }
  const rehearsal = new Rehearsal(stage)
  const mayChange =
    model !== null && (isServed || row.state === 'pending') && !['elsewhere', 'taken'].includes(row.state)
  const ledger = model && (await rehearsal.ledgerOf(model))
  const remedy = mayChange ? await remedyFor(view, service.key, rehearsal) : null
  const backends = behind.get(service.key)
  const hasOtherEndpoints = isServed && backends?.pods.length === 0
  const inside = insideSteps(remedy?.addresses ?? row.addresses, networks)
  const kept = model
    ? connectionFacts(service, { endpoints, world: worldOf(model, speakers), summary: status.connections })
    : []
  return {
    answer: [answerOf(withoutCommand(row)), ...(row.remarks ?? [])].join('; '),
    concerns: [`Service ${service.key}`, ...(inside.length > 0 ? [`IPAddressPool ${row.pool}`] : [])],
    network: row,
    code: row.code,
    since: row.since,
    steps: [
      requestStep(service),
      ...inside,
      ...(isMember(service) ? [clustersStep(service, model, shared?.[0])] : []),
      ...(ledger ? listClaimSteps(service, ledger) : []),
      ...(model && ledger ? [poolStep(service, model, ledger)] : []),
      ...(model && service.ingress.length > 0
        ? nodeSteps(service, {
            endpoints,
            world: worldOf(model, speakers),
            row,
            speakers,
            sessions: status.sessions ?? [],
          })
        : []),
      ...(hasOtherEndpoints || !backends
        ? []
        : [{ title: 'Pods', facts: podFacts(backends, model?.nodes.values() ?? []) }]),
      ...(row.state === 'announced' && kept.length > 0 ? [{ title: 'Open connections', facts: kept }] : []),
    ],
    history: decisionsAbout(service.key, history),
    remedy: inside.length === 0 ? remedy : null,
  }
}

/**
 * Returns an explanation step if an address is inside a cluster-internal network, where announcing it would not help.
 */
function insideSteps(addresses: readonly string[], networks: readonly ClusterNetwork[]): readonly ExplainStep[] {
  const facts = addresses.flatMap((address) => {
    const ip = parseIp(address)
    const network = ip && networks.find(({ range }) => overlap(range, rangeAt(ip)))
    if (!network) return []
    const advice = 'do not announce it, but give the pool addresses that nothing in the cluster uses'
    return fact(false, `${address} is in the ${network.use} network ${network.text}; ${advice} (poolOverlapsNetwork)`)
  })
  return facts.length === 0 ? [] : [{ title: 'Networks', facts }]
}

/** Returns the most recent logged decisions about a Service, oldest first. */
function decisionsAbout(key: string, history: Sources['history']): Explanation['history'] {
  const own = history
    .mentioning(key)
    .filter((entry) => textAt(entry, 'service') === key || listAt(entry, 'services').includes(key))
  return own.slice(-MOST_DECISIONS).map((entry) => ({ at: textAt(entry, 'ts'), message: textAt(entry, 'msg') }))
}

/** Returns one ready endpoint on every node, as a substitute when a Service's real endpoints are unknown. */
export function onEachNode(model: Model | null): readonly Endpoint[] {
  return [...(model?.nodes.keys() ?? [])].map((nodeName) => ({ nodeName, canServe: true, addresses: 1 }))
}

function answerOf({ state, addresses, pool, message, announcers, check }: ServiceRow): string {
  const held = `${list(addresses)}${pool === null ? '' : ` from pool ${pool}`}`
  switch (state) {
    case 'pending':
      return `it has no address${message === '' ? ' yet' : `: ${message}`}`
    case 'taken':
      return `it has ${held}, but ${message}`
    case 'silent':
      return `it has ${held}, and no node announces it: ${message}`
    case 'disputed':
      return `it has ${held}, and clients may reach another machine: ${message}`
    case 'elsewhere':
      return `it has ${held}, and other clusters serve it: ${message}`
    case 'refused':
      return `it keeps ${held}, and what it asks for now was refused: ${message}`
    case 'assigned':
      return `it has ${held}; ${announcers ? 'no speaker says yet that it announces it' : 'who announces it is not known here'}`
    case 'announced':
      return `it has ${held}, announced by ${list([...new Set(announcers?.map(({ node }) => node))])}${check ? `, ${CHECK_WORDS[check]}` : ''}`
  }
}

function requestStep(service: Service): ExplainStep {
  const { loadBalancerClass, loadBalancerIp, externalIps } = service
  const wishes = (['loadBalancerIPs', 'address-pool', 'allow-shared-ip'] as const).flatMap((name) => {
    const value = annotation(service, name)
    return value === undefined ? [] : `${PREFIX}${name}: ${value}`
  })
  const all = [
    ...wishes,
    ...(loadBalancerIp === '' ? [] : [`spec.loadBalancerIP: ${loadBalancerIp}`]),
    ...(externalIps.length === 0 ? [] : [`spec.externalIPs: ${externalIps.join(' ')}`]),
    ...[BINDS, FLEET_ADDRESS].flatMap((key) =>
      key in service.annotations ? `${key}: ${service.annotations[key]}` : [],
    ),
  ]
  const facts = [
    fact(
      true,
      `this load balancer handles ${loadBalancerClass === null ? 'Services without a class' : `class ${loadBalancerClass}`}`,
    ),
    fact(
      null,
      all.length === 0
        ? 'the Service asks for no particular pool or address'
        : `the Service asks for ${all.join(', ')}`,
    ),
    ...unknownAnnotations(service, 3).map(({ message }) => fact(false, message)),
  ]
  return { title: 'Request', facts }
}

function fact(holds: boolean | null, text: string, about = ''): Fact {
  return { holds, about, text }
}

/**
 * Builds the explanation step for an address that several clusters share: which clusters receive the traffic, and what
 * this one announces.
 */
function clustersStep(service: Service, model: Model | null, shared: GlobalServiceRow | undefined): ExplainStep {
  const holding = model && holdingOf(service, model)
  const route = holding?.ok ? clusterRouteOf(service, holding) : fleetRouteOf(service)
  const own = !route.announces
    ? 'has withdrawn its routes'
    : route.rank === null
      ? 'announces as its BGPAdvertisements say'
      : `announces with rank ${route.rank}; routers prefer the lowest`
  const { traffic = '', message = '' } = shared ?? {}
  const names = traffic === '' ? [] : traffic.split(',')
  const who = names.length === 0 ? 'no cluster' : `cluster${names.length === 1 ? '' : 's'} ${list(names)}`
  return {
    title: 'Clusters',
    facts: [
      fact(null, `several clusters share it by the GlobalService ${service.key}`),
      shared
        ? fact(traffic !== '', `clients reach ${who}${message === '' ? '' : `: ${message}`}`)
        : fact(null, 'who gets the traffic is not known here'),
      fact(null, `this cluster ${own}`),
    ],
  }
}

/**
 * Returns a step that lists the other users, retention records and reservations of the requested addresses. The
 * Service's events omit those in other namespaces.
 */
function listClaimSteps(service: Service, ledger: Ledger): readonly ExplainStep[] {
  const { wanted } = requestOf(service, ledger)
  const facts = (wanted.ok ? wanted.ips.map(formatIp) : []).flatMap((address) => {
    const users = [...ledger.holdersOf(address), ledger.reserverOf(address, service.key) ?? []].flat()
    const retained = ledger.promises.keptAt(address).filter((note) => note.service !== service.key)
    return [
      ...(users.length === 0 ? [] : [`in use by ${list(users.toSorted())}`]),
      ...retained.map((note) => `kept for ${note.service}`),
      ...ledger.promises
        .reservationsOf(address)
        .map(({ name, service: owner }) => `in AddressReservation ${name}${owner && ` for ${owner}`}`),
    ].map((text) => fact(null, text, address))
  })
  return facts.length === 0 ? [] : [{ title: 'Requested addresses', facts }]
}

/** Builds the explanation step that evaluates each pool for the Service, in name order as the allocator does. */
function poolStep(service: Service, { pools }: Model, ledger: Ledger): ExplainStep {
  const own = service.ingress.length > 0 ? service.annotations[`${PREFIX}ip-allocated-from-pool`] : undefined
  const facts = pools.map((pool) => {
    if (pool.name === own) return fact(true, `gave ${list(service.ingress.map(({ ip }) => ip))}`, pool.name)
    const why = passedOver(pool, service, ledger)
    return fact(why === null ? null : false, why ?? 'could serve this Service, too', pool.name)
  })
  return { title: 'Pools', facts: facts.length === 0 ? [fact(false, 'there is no IPAddressPool')] : facts }
}

/**
 * Returns why a pool cannot allocate an address to the Service, or null if it can. The message is usually that of the
 * allocation error.
 */
function passedOver(pool: Pool, service: Service, ledger: Ledger): string | null {
  const asked = annotation(service, 'address-pool') ?? ''
  if (asked !== '' && !ledger.means(asked, pool.name)) return `the Service asks for pool ${asked}`
  const { wanted } = requestOf(service, ledger)
  if (asked === '' && !pool.autoAssign && wanted.ok && wanted.ips.length === 0)
    return 'has autoAssign off, and the Service does not name it'
  const mismatch = mismatchOf(pool, service)
  if (mismatch !== null) return `${mismatch}; it is for ${describeAllocation(pool)}`
  const naming = {
    ...service,
    ingress: [],
    annotations: { ...service.annotations, [`${PREFIX}address-pool`]: pool.name },
  }
  const found = allocate(ledger, requestOf(naming, ledger))
  return found.ok ? null : found.refusal.message
}

type Around = Readonly<{
  endpoints: readonly Endpoint[]
  world: World
  row: Pick<ServiceRow, 'pool' | 'announcers'>
  speakers: RunningSpeakers | null
  sessions: readonly SessionRow[]
}>

/**
 * Returns a fact for each node that outranks the actual Layer 2 announcer. Only speakers know about carriers, networks
 * and health checks, so the controller infers that these nodes were skipped.
 */
function passedOverNodes(service: Service, { endpoints, world, row, speakers }: Around): ReadonlyMap<string, Fact> {
  const answering = new Set(row.announcers?.flatMap(({ node, protocol }) => (protocol === 'layer2' ? [node] : [])))
  const { order } = electL2(service, endpoints, world)
  const place = order.findIndex((node) => answering.has(node))
  return new Map(
    order.slice(0, Math.max(place, 0)).map((node) => {
      const rule = speakers?.get(node)?.calmFlag
      if (rule && reportOf(node, speakers) === '')
        return [node, fact(null, `comes first by the hash, but ${order[place]} answers, as ${rule} allows`, node)]
      const why =
        reportOf(node, speakers) || '; its speaker may be down, or lack a carrier, a network or a health check'
      return [node, fact(false, `comes first in the election, but ${order[place]} answers${why}`, node)]
    }),
  )
}

/**
 * Formats the interface problems that a node's speaker reports as a message suffix, or returns '' if there are none.
 */
function reportOf(node: string, speakers: RunningSpeakers | null): string {
  const findings = Object.values(speakers?.get(node)?.links ?? {})
  return findings.length === 0 ? '' : `; its speaker reports: ${findings.join('; ')}`
}

/** Builds the Layer 2 and BGP explanation steps, which state what each node does for the Service. */
export function nodeSteps(service: Service, around: Around): readonly ExplainStep[] {
  const { endpoints, world, row, speakers, sessions } = around
  const { model } = world
  const nodes = [...model.nodes.keys()].toSorted().slice(0, MOST_NODES)
  const says = (protocol: 'layer2' | 'bgp', node: string) => {
    return row.announcers?.some((one) => one.node === node && one.protocol === protocol) ?? null
  }
  const passed = passedOverNodes(service, around)
  const remaining = { ...world, speakers: world.speakers.difference(passed) }
  const layer2 = nodes.map((node): Fact => {
    const plan = planL2(service, endpoints, { world: remaining, node })
    const isWrong = !plan.announce && plan.ahead === undefined && isAmiss(plan)
    if (!plan.announce) return passed.get(node) ?? fact(isWrong ? false : null, plan.message, node)
    const should = announcing(node, 'answer ARP and NDP requests', says('layer2', node))
    return should.holds === false ? { ...should, text: should.text + reportOf(node, speakers) } : should
  })
  const bgp = nodes.map((node): Fact => {
    const plan = planBgp(service, endpoints, { world, node })
    if (!plan.announce) return fact(isAmiss(plan) ? false : null, plan.message, node)
    const stateOf = (peer: string) => {
      const down = sessions.find((one) => one.node === node && one.peer === peer && one.state !== 'Established')
      return down ? ` (${[down.state, down.message].filter(Boolean).join(': ')})` : ''
    }
    const routes = new Set(
      plan.routes.map(({ peer, route }) => `${formatCidr(route.prefix)} to ${peer}${stateOf(peer)}`),
    )
    return announcing(node, `send ${list([...routes])}`, says('bgp', node))
  })
  // Omit a protocol that no advertisement selects for this pool, unless the same is true of the other protocol.
  const [forLayer2, forBgp] = [model.l2ByPool, model.bgpByPool].map((ads) => (ads.get(row.pool ?? '') ?? []).length > 0)
  return [
    ...(forLayer2 || !forBgp ? [{ title: 'Layer 2', facts: together(layer2) }] : []),
    ...(forBgp || (!forLayer2 && model.peers.length > 0) ? [{ title: 'BGP', facts: together(bgp) }] : []),
  ]
}

/**
 * Returns whether a reason for not announcing needs the user's attention. Intended reasons and multi-cluster sharing do
 * not.
 */
function isAmiss({ reason }: Silence): boolean {
  return reason !== 'sharedByClusters' && !isIntended(reason)
}

/**
 * Builds the fact that compares a node's planned announcement with its speaker's report. `isReported` is null if that
 * is unknown.
 */
function announcing(node: string, what: string, says: boolean | null): Fact {
  const so =
    says === null ? '' : says ? ', and its speaker says that it does' : ', but its speaker does not say that it does'
  return fact(says ?? null, `should ${what}${so}`, node)
}

/** Merges identical facts about several nodes into one fact that lists the nodes. */
function together(facts: readonly Fact[]): readonly Fact[] {
  const groups = Map.groupBy(facts, ({ holds, text }) => `${holds} ${text}`)
  return [...groups.values()].flatMap((group) => {
    const [first] = group
    return first ? { ...first, about: list(group.map(({ about }) => about)) } : []
  })
}
