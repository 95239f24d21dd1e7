// SPDX-License-Identifier: Apache-2.0
/** Answers about addresses, pools, BGP peers and nodes. */

import { parseIp } from '../../../lib/ip.ts'
import type { Problem } from '../../../lib/problem.ts'
import type { Node } from '../../../model/node.ts'
import type { Peer } from '../../../model/peer.ts'
import type { Pool } from '../../../model/pool.ts'
import { list } from '../../../model/wording.ts'
import type { Explanation, Sources } from './explain.ts'
import { foreignFacts } from './explain-clashes.ts'
import type { ExplainStep, Fact } from './explain-document.ts'
import { heardIn, liveReports } from './looks.ts'
import { occupiedIn, overlapsIn } from './occupied.ts'
import { nodeRows, obstaclesOf, ownConflicts, poolRow, serviceRows } from './status.ts'
import { fillText, type ServiceRow, type SessionRow } from './status-document.ts'

const QUIET = { isTrouble: false, code: null, since: null, history: [], remedy: null } as const
/** Services that a list names one by one. */
const MOST_SERVICES = 10

/** `ip` in canonical text. */
export async function explainAddress(ip: string, { view, cluster }: Sources): Promise<Explanation> {
  const { model } = view.configuration
  const parsed = parseIp(ip)
  const pool = parsed && model?.poolIndex.find(parsed)
  const [looks, speakers] = await Promise.all([cluster.looks(), cluster.speakers()])
  const users = serviceRows(view, view.announcers())
    .filter(({ addresses }) => addresses.includes(ip))
    .map(heardIn(liveReports(looks, { model, speakers })))
  const conflicts = ownConflicts((await cluster.conflicts()) ?? [], users).filter(({ message }) => {
    return message.split(' ').includes(ip)
  })
  const taken = view.taken().get(ip)
  const where = pool ? `of pool ${pool.name}` : 'in no pool'
  const foreign = foreignFacts(view, (address) => address === ip)
  const holders = [...users.map(({ service }) => service), ...foreign.map(({ about }) => about)]
  const whose = holders.length === 0 ? 'no Service has it' : `${list(holders)} has it`
  const steps: readonly ExplainStep[] = [
    { title: 'Services', facts: serviceFacts(users, foreign) },
    {
      title: 'Conflicts',
      facts: conflicts.map(({ message, service }) => ({ holds: false, about: service, text: message })),
    },
  ]
  return {
    ...QUIET,
    answer: `it is ${where}, and ${whose}${taken ? `; it is ${taken.what}` : ''}`,
    isTrouble:
      conflicts.length > 0 ||
      (users.length > 0 && foreign.length > 0) ||
      (taken?.by === 'node' && pool !== undefined) ||
      users.some(({ code }) => code !== null),
    steps: steps.filter(({ facts }) => facts.length > 0),
  }
}

/** How full it is, who announces it, and which Services wait for it. */
export async function explainPool(pool: Pool, { view, cluster }: Sources): Promise<Explanation> {
  const overlaps = overlapsIn(view, await occupiedIn(view, cluster)).filter(({ object }) => object.name === pool.name)
  const { ipv4, ipv6 } = poolRow(pool, view)
  const { model } = view.configuration
  const ads = [
    ...(model?.l2ByPool.get(pool.name) ?? []).map((ad) => ({ kind: 'L2Advertisement', ...ad })),
    ...(model?.bgpByPool.get(pool.name) ?? []).map((ad) => ({ kind: 'BGPAdvertisement', ...ad })),
  ]
  const services = serviceRows(view, view.announcers())
  const own = services.filter((row) => row.pool === pool.name)
  const waiting = services.filter(({ state, message }) => state === 'pending' && message.includes(`pool ${pool.name} `))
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
  return {
    ...QUIET,
    answer: `${fills.join(', ')}${pool.autoAssign ? '' : '; only Services that name it get addresses of it'}`,
    isTrouble: ads.length === 0 || waiting.length > 0 || overlaps.some(({ code }) => code === 'poolOverlapsNetwork'),
    steps: [
      { title: 'Announced', facts: announced.length === 0 ? [nobody] : announced },
      { title: 'Services', facts: serviceFacts([...waiting, ...own], foreign) },
      ...problemSteps([...view.configuration.problems, ...overlaps], 'IPAddressPool', pool.name),
    ],
  }
}

/** Its sessions, as the speakers report them. */
export async function explainPeer({ name, nodes, partners }: Peer, { view, cluster }: Sources): Promise<Explanation> {
  if (nodes.size === 0 && partners) return replaced(partners, 'sessions')
  const sessions = (await cluster.sessions())?.filter(({ peer }) => peer === name) ?? null
  const up = sessions?.filter(({ state }) => state === 'Established').length ?? 0
  const known = sessions
    ? `${up} of ${nodes.size} sessions are established`
    : 'the state of its sessions is not known here'
  return {
    ...QUIET,
    answer: nodes.size === 0 ? 'it selects no node' : known,
    isTrouble: nodes.size === 0 || (sessions !== null && up < nodes.size),
    steps: [
      { title: 'Sessions', facts: (sessions ?? []).map(sessionFact) },
      ...problemSteps(view.configuration.problems, 'BGPPeer', name),
    ].filter(({ facts }) => facts.length > 0),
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

/** Whether it may announce, and what it announces. */
export async function explainNode({ name }: Node, { view, cluster }: Sources): Promise<Explanation> {
  const announcers = view.announcers()
  const row = nodeRows(view, { speakers: await cluster.speakers(), announcers }).find((one) => one.name === name)
  const flaws = row ? obstaclesOf(row) : []
  const services = serviceRows(view, announcers).filter((one) => one.announcers?.some(({ node }) => node === name))
  const does = announcers
    ? `, and announces ${services.length === 1 ? '1 Service' : `${services.length} Services`}`
    : ''
  return {
    ...QUIET,
    answer: flaws.length === 0 ? `it can announce${does}` : `nothing new is announced from it: it ${list(flaws)}`,
    isTrouble: flaws.length > 0,
    steps: services.length === 0 ? [] : [{ title: 'Services', facts: serviceFacts(services) }],
  }
}

function serviceFacts(rows: readonly ServiceRow[], foreign: readonly Fact[] = []): readonly Fact[] {
  const ours = rows.slice(0, MOST_SERVICES).map(({ service, state, addresses, message }): Fact => {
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

function problemSteps(problems: readonly Problem[], kind: string, name: string): readonly ExplainStep[] {
  const own = problems.filter(({ object }) => object.kind === kind && object.name === name)
  const facts = own.map(({ severity, field, message, code }): Fact => {
    return { holds: severity === 'error' ? false : null, about: field, text: `${message} (${code})` }
  })
  return facts.length === 0 ? [] : [{ title: 'Configuration', facts }]
}
