// SPDX-License-Identifier: Apache-2.0
/** The document `status` for people. */

import {
  fillText,
  isTrouble,
  lookText,
  type NodeRow,
  type PoolFill,
  type PoolRow,
  SERVICE_STATES,
  type ServiceRow,
  type SessionRow,
  type StatusDocument,
} from '../../controller/questions/status-document.ts'
import { BEFORE_COMMAND } from '../../daemon/finding.ts'
import { sentenceOf } from '../../daemon/problem-log.ts'
import type { Printout } from '../exit.ts'
import type { Layout } from '../layout.ts'
import { roughlySince } from '../peers/elapsed.ts'
import { count, type Item, type ScreenSection, screenWith } from '../sections.ts'

const BAR_WIDTH = 20
/** Services of several clusters that have a line of their own. */
const MOST_SHARED = 8

/** Returns the screen; text from the cluster cannot control the terminal. */
export function screenOf(document: StatusDocument, layout: Layout): Printout {
  const sections = [
    configuration(document),
    services(document),
    globalServices(document),
    conflicts(document),
    layer2(document),
    sessions(document),
    ring(document),
    nodes(document),
    pools(document),
  ].filter((section) => section !== null)
  return screenWith(headline(document), sections, layout)
}

function headline({ version, leader, leads, at }: StatusDocument): string {
  const who = leader === null ? '' : `, led by ${leader}`
  const line = `metallb-ts ${version}${who}, ${at.slice(0, 19).replace('T', ' ')} UTC`
  if (leads) return line
  return `${line}\nThe controller that answers does not lead, so it does not know who announces what.`
}

function configuration({ heldBack, warnings }: StatusDocument): ScreenSection | null {
  if (heldBack.length + warnings.length === 0) return null
  const items = heldBack.map(({ message, errors }) => {
    return { head: message, sentences: errors.map((error) => `${sentenceOf(error)} (${error.code})`) }
  })
  // An error holds nothing back if its object selects no node.
  const idle = warnings.filter(({ severity }) => severity === 'error').length
  const found = idle > 0 ? count(idle, 'error') : count(warnings.length, 'warning')
  const summary = heldBack.length > 0 ? 'held back by errors' : `in use, with ${found}`
  return { title: 'CONFIGURATION', summary, items, rest: warnings.map((one) => `${sentenceOf(one)} (${one.code})`) }
}

function services({ services: rows, at }: StatusDocument): ScreenSection {
  const counts = SERVICE_STATES.flatMap((state) => {
    const number = rows.filter((row) => row.state === state).length
    return number === 0 ? [] : `${number} ${state}`
  })
  const items = rows.filter(isTrouble).map((row) => serviceItem(row, at))
  return { title: 'SERVICES', summary: counts.join(', ') || 'none of type LoadBalancer', items }
}

function serviceItem({ service, state, addresses, since, code, message }: ServiceRow, at: string): Item {
  const duration = since === null ? '' : ` for ${roughlySince(since, Date.parse(at))}`
  const held = addresses.length === 0 ? '' : ` ${addresses.join(' ')}`
  const head = `${service}${held} ${state}${duration}`
  // Only this message is ours from beginning to end. Others may quote a tenant.
  const [words, command] = state === 'taken' ? message.split(BEFORE_COMMAND) : [message]
  return { head, sentences: code === null ? [] : [`${words} (${code})`], ...(command && { command }) }
}

/** Who gets the traffic of Services that several clusters share. */
function globalServices({ globalServices: rows }: StatusDocument): ScreenSection | null {
  if (!rows || rows.length === 0) return null
  const told = rows.slice(0, MOST_SHARED).map(({ service, address, traffic, message }) => {
    const who = traffic === '' ? 'no cluster is known to serve it' : `served by ${traffic}`
    return [`${service}${address === '' ? '' : ` ${address}`} ${who}`, message].filter(Boolean).join(': ')
  })
  const left = rows.length - MOST_SHARED
  const rest = left > 0 ? [...told, `and ${left} more: -o json has all`] : told
  return { title: 'CLUSTERS', summary: `share ${count(rows.length, 'Service')}`, items: [], rest }
}

function conflicts({ leader, conflicts: rows }: StatusDocument): ScreenSection | null {
  // A tenant can write more events than can be read. Without Kubernetes there are none, and no leader.
  const unknown = 'unknown, because the events of the cluster could not be read'
  if (!rows && leader !== null) return { title: 'CONFLICTS', summary: unknown, items: [] }
  if (!rows || rows.length === 0) return null
  const items = rows.map(({ service, message }) => ({ head: service, sentences: [message] }))
  return { title: 'CONFLICTS', summary: `another station claims ${count(rows.length, 'address')} as well`, items }
}

/** The Services with wrong answers are items of their own section. */
function layer2({ look }: StatusDocument): ScreenSection | null {
  if (!look) return null
  return { title: 'LAYER 2', summary: lookText(look), items: [], rest: look.warnings.map((one) => `${one} (proxyArp)`) }
}

function sessions({ sessions: rows }: StatusDocument): ScreenSection | null {
  if (!rows || rows.length === 0) return null
  const down = rows.filter(({ state }) => state !== 'Established')
  const summary = `${rows.length - down.length} of ${rows.length} established`
  return { title: 'BGP SESSIONS', summary, items: down.map((row) => sessionItem(row)) }
}

function sessionItem({ peer, router, node, vrf, state, message }: SessionRow): Item {
  const where = vrf === '' ? '' : ` in VRF ${vrf}`
  return { head: `${node} to ${peer} (${router})${where}: ${state}`, sentences: message === '' ? [] : [message] }
}

/** Both ends of a closed path say the same sentence, which is shown once. */
function ring({ nodes: rows }: StatusDocument): ScreenSection | null {
  const said = rows.flatMap(({ name, torn = [] }) =>
    torn.map((one) => ({ name, text: `${one.message} (${one.code})` })),
  )
  const items = Array.from(
    Map.groupBy(said, ({ text }) => text),
    ([text, by]) => {
      return { head: by.map(({ name }) => name).join(', '), sentences: [text] }
    },
  )
  return items.length === 0 ? null : { title: 'SPEAKERS', summary: 'a port is closed between nodes', items }
}

function nodes({ nodes: rows }: StatusDocument): ScreenSection {
  const told = rows.map((row) => ({ row, flaws: flawsOf(row), intentions: intentionsOf(row) }))
  const items = told.filter(({ flaws }) => flaws.length > 0)
  const able = told.filter(({ flaws, intentions }) => flaws.length + intentions.length === 0)
  return {
    title: 'NODES',
    summary: `${able.length} of ${rows.length} can announce`,
    items: items.map(({ row, flaws }) => ({ head: `${row.name} ${flaws.join(', ')}`, sentences: [] })),
    rest: told.flatMap(({ row, intentions }) => (intentions.length > 0 ? `${row.name} ${intentions.join(', ')}` : [])),
  }
}

/** Why it announces nothing, where somebody wants that. */
function intentionsOf({ excluded, leaving, drained }: NodeRow): readonly string[] {
  return [
    ...(excluded ? ['is excluded by its label'] : []),
    ...(leaving === null ? [] : ['is about to leave']),
    ...(drained === null ? [] : [`is drained (${drained})`]),
  ]
}

function flawsOf({ ready, speaker, networkUnavailable }: NodeRow): readonly string[] {
  return [
    ...(ready ? [] : ['is lost: Kubernetes does not hear from it']),
    ...(speaker === false ? ['has no running speaker'] : []),
    ...(networkUnavailable ? ['has the condition NetworkUnavailable'] : []),
  ]
}

function pools({ pools: rows }: StatusDocument): ScreenSection {
  const width = Math.max(0, ...rows.map(({ name }) => name.length))
  const rest = rows.flatMap((row) => poolLines(row, width))
  return { title: 'POOLS', summary: rows.length === 0 ? 'none: create an IPAddressPool' : '', items: [], rest }
}

function poolLines({ name, ipv4, ipv6 }: PoolRow, width: number): readonly string[] {
  const families = [
    ['IPv4', ipv4],
    ['IPv6', ipv6],
  ] as const
  const lines = families.flatMap(([family, fill]) => (fill ? `${barOf(fill)}  ${fillText(fill, family)}` : []))
  return lines.map((line, at) => `${(at === 0 ? name : '').padEnd(width)}  ${line}`)
}

/** A pool that is in use at all has at least one mark, and only a full one has all. */
function barOf({ used, total }: PoolFill): string {
  const exact = total === null ? 0 : (used / total) * BAR_WIDTH
  const marks = used === 0 ? 0 : used === total ? BAR_WIDTH : Math.min(BAR_WIDTH - 1, Math.max(1, Math.round(exact)))
  return `[${'#'.repeat(marks).padEnd(BAR_WIDTH, '.')}]`
}
