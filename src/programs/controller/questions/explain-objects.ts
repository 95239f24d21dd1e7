// SPDX-License-Identifier: Apache-2.0
/** Implements `metallb explain` for addresses, pools, BGP peers and nodes. */

import type { Fact } from '../../../advice/explain-document.ts'
import { linkStep } from '../../../advice/link-answers.ts'
import { canAnnounce, intentionsOf, withoutCommand } from '../../../advice/row-findings.ts'
import { fillText, nextText, type ServiceRow, type SessionRow } from '../../../advice/status-document.ts'
import { addressesOf } from '../../../ipam/address-lists.ts'
import { automaticGroups } from '../../../ipam/pools.ts'
import { requestOf } from '../../../ipam/request.ts'
import { sentenceAbout, type Taken } from '../../../ipam/taken.ts'
import { compareIp, formatIp, parseIp } from '../../../lib/ip.ts'
import type { Node } from '../../../model/node.ts'
import type { Peer } from '../../../model/peer.ts'
import type { Pool } from '../../../model/pool.ts'
import { classOf } from '../../../model/service.ts'
import { list } from '../../../model/wording.ts'
import type { Explanation, Sources } from './explain-types.ts'

const QUIET = { concerns: [], code: null, since: null, history: [], remedy: null } as const
/** Maximum number of Services that an explanation lists individually. */
const MOST_SERVICES = 10
const MAX_LISTED_ADDRESSES = 32

/** Explains which pool contains an address and which Services or hosts use it. `ip` must be in canonical form. */
export function explainAddress(ip: string, { view, status, heard }: Sources): Explanation {
  const { model } = view.configuration
  const parsed = parseIp(ip)
  const pool = parsed && model?.poolIndex.find(parsed)
  const users = status.services.filter(({ addresses }) => addresses.includes(ip))
  const taken = view.taken().get(ip)
  const promised = status.promised?.filter(({ addresses }) => addresses.includes(ip)) ?? []
  const besides = [...(taken ? [taken] : []), ...promised.slice(0, MOST_SERVICES)].map(({ what }) => `; it is ${what}`)
  const where = pool ? `of pool ${pool.name}` : 'in no pool'
  const foreign = foreignFacts(view, (address) => address === ip)
  const holders = [...users.map(({ service }) => service), ...foreign.map(({ about }) => about)]
  const whose =
    holders.length === 0 ? 'no Service has it' : `${list(holders)} ${holders.length === 1 ? 'has' : 'have'} it`
  return {
    ...QUIET,
    answer: `it is ${where}, and ${whose}${besides.join('')}`,
    concerns: [
      ...holders.map((key) => `Service ${key}`),
      ...promised.map(({ name }) => `AddressReservation ${name}`),
      ...(pool && taken?.by === 'node' ? [`IPAddressPool ${pool.name}`] : []),
    ],
    network: users[0],
    steps: [
      ...(holders.length === 0 ? [] : [{ title: 'Services', facts: serviceFacts(users, foreign) }]),
      ...(heard ? [linkStep(heard, users)] : []),
    ],
  }
}

/** Explains a pool: its usage, its advertisements, other users of its addresses, and the Services waiting for it. */
export function explainPool(pool: Pool, { view, status }: Sources): Explanation {
  const { ipv4, ipv6, next = [] } = status.pools.find(({ name }) => name === pool.name) ?? {}
  const { model } = view.configuration
  const ads = [
    ...(model?.l2ByPool.get(pool.name) ?? []).map((ad) => ({ kind: 'L2Advertisement', ...ad })),
    ...(model?.bgpByPool.get(pool.name) ?? []).map((ad) => ({ kind: 'BGPAdvertisement', ...ad })),
  ]
  const { services } = status
  const own = services.filter((row) => row.pool === pool.name)
  const waiting = services.filter((row) => isWaitingForPool(row, pool, view))
  const foreign = foreignFacts(view, (address) => {
    const ip = parseIp(address)
    return ip !== undefined && model?.poolIndex.find(ip) === pool
  })
  const fills = [...(ipv4 ? [fillText(ipv4, 'IPv4')] : []), ...(ipv6 ? [fillText(ipv6, 'IPv6')] : [])]
  const announced = ads.map(({ kind, name, nodes }): Fact => {
    return {
      holds: nodes.size > 0,
      about: `${kind} ${name}`,
      text: `selects ${nodes.size === 1 ? '1 node' : `${nodes.size} nodes`}`,
    }
  })
  const nobody: Fact = { holds: false, about: '', text: 'no L2Advertisement or BGPAdvertisement selects this pool' }
  if (pool.blocks.length === 0 && pool.partners) return replaced(pool.partners, 'addresses')
  const inUse = [...view.taken().values()]
    .filter(({ ip, by }) => by !== 'network' && model?.poolIndex.find(ip) === pool)
    .toSorted((a, b) => Number(a.isWeak ?? false) - Number(b.isWeak ?? false) || compareIp(a.ip, b.ip))
  const clauses = [
    fills.join(', '),
    pool.autoAssign ? '' : 'only Services that name the pool get its addresses',
    inUse[0] ? `${sentenceAbout(inUse[0])}${inUse.length > 1 ? ` (and ${inUse.length - 1} more, see below)` : ''}` : '',
    nextText({ next }),
  ]
  return {
    ...QUIET,
    answer: clauses.filter(Boolean).join('; '),
    concerns: [`IPAddressPool ${pool.name}`, ...waiting.map(({ service }) => `Service ${service}`)],
    network: { pool: pool.name },
    steps: [
      { title: 'Announced', facts: announced.length === 0 ? [nobody] : announced },
      { title: 'Services', facts: serviceFacts([...waiting, ...own], foreign) },
      ...(inUse.length === 0 ? [] : [{ title: 'Used by others', facts: describeInUse(inUse) }]),
    ],
  }
}

/**
 * Returns a fact for each externally used address of a pool, with its user and the condition under which it would be
 * allocated.
 */
function describeInUse(inUse: readonly Taken[]): readonly Fact[] {
  const facts = inUse.slice(0, MAX_LISTED_ADDRESSES).map(({ ip, by, what }): Fact => {
    const rule = by === 'hint' ? 'allocated only if no other address of the pool is free' : 'allocated only on request'
    return { holds: null, about: formatIp(ip), text: `${what}; ${rule}` }
  })
  const left = inUse.length - facts.length
  return left > 0 ? [...facts, { holds: null, about: '', text: `and ${left} more` }] : facts
}

/** Explains a BGPPeer with the session states that the speakers report. */
export function explainPeer({ name, nodes, partners }: Peer, { status }: Sources): Explanation {
  if (nodes.size === 0 && partners) return replaced(partners, 'sessions')
  const sessions = status.sessions?.filter(({ peer }) => peer === name) ?? null
  const up = sessions?.filter(({ state }) => state === 'Established').length ?? 0
  const unreported = sessions ? new Set(nodes).difference(new Set(sessions.map(({ node }) => node))) : []
  const known = sessions
    ? `${up} of ${nodes.size} sessions are established`
    : 'the state of its sessions is not known here'
  return {
    ...QUIET,
    answer: nodes.size === 0 ? 'it selects no node' : known,
    concerns: [`BGPPeer ${name}`, ...Array.from(unreported, (node) => `Node ${node}`)],
    steps: sessions?.length ? [{ title: 'Sessions', facts: sessions.map(sessionFact) }] : [],
  }
}

function replaced(by: readonly string[], what: string): Explanation {
  return { ...QUIET, answer: `${list(by)} replaced it, and took over all its ${what}`, steps: [] }
}

function sessionFact({ node, state, message }: SessionRow): Fact {
  const isLimited = state === 'Established' && message !== ''
  return {
    holds: isLimited ? null : state === 'Established',
    about: node,
    text: message === '' ? state : `${state}: ${message}`,
  }
}

/** Explains whether a node can announce addresses, and which Services it announces. */
export function explainNode({ name }: Node, { status }: Sources): Explanation {
  const row = status.nodes.find((one) => one.name === name)
  const intentions = row ? intentionsOf(row) : []
  const why = intentions.length === 0 ? '' : `: it ${list(intentions)}`
  const services = status.services.filter((one) => one.announcers?.some(({ node }) => node === name))
  const does = row?.announces
    ? `, and announces ${services.length === 1 ? '1 Service' : `${services.length} Services`}`
    : ''
  return {
    ...QUIET,
    answer: row && canAnnounce(row) ? `it can announce${does}` : `nothing new is announced from it${why}`,
    concerns: [`Node ${name}`],
    steps: services.length === 0 ? [] : [{ title: 'Services', facts: serviceFacts(services) }],
  }
}

function serviceFacts(rows: readonly ServiceRow[], foreign: readonly Fact[] = []): readonly Fact[] {
  const ours = rows
    .slice(0, MOST_SERVICES)
    .map(withoutCommand)
    .map(({ service, state, addresses, message }): Fact => {
      return {
        holds: message === '',
        about: service,
        text: [addresses.join(' '), state, message].filter(Boolean).join(', '),
      }
    })
  const facts = [...ours, ...foreign].slice(0, MOST_SERVICES)
  const left = rows.length + foreign.length - MOST_SERVICES
  return left > 0 ? [...facts, { holds: null, about: '', text: `and ${left} more` }] : facts
}

/** Returns a fact for each Service of another class whose status has an address that satisfies `matches`. */
function foreignFacts({ services }: Sources['view'], isMeant: (address: string) => boolean): readonly Fact[] {
  return [...services.foreign.values()].flatMap(({ service }) => {
    const addresses = addressesOf(service).filter(isMeant)
    const text = `${addresses.join(' ')}, from another program (${classOf(service)})`
    return addresses.length === 0 ? [] : { holds: null, about: service.key, text }
  })
}

/** Returns whether a pending Service requests this pool or one of its addresses, or could get an address from it. */
function isWaitingForPool({ service: key, state, code }: ServiceRow, pool: Pool, view: Sources['view']): boolean {
  const service = state === 'pending' ? view.services.get(key)?.service : undefined
  const { model } = view.configuration
  if (!service || !model) return false
  const { pool: requested, wanted } = requestOf(service, { poolAt: (ip) => model.poolIndex.find(ip) })
  if (requested === pool.name) return true
  if (!wanted.ok) return false
  if (wanted.ips.length > 0) return wanted.ips.some((ip) => model.poolIndex.find(ip) === pool)
  if (requested !== '') return false
  return code === 'autoAssignOff' ? !pool.autoAssign : automaticGroups([pool], service).flat().length > 0
}
