// SPDX-License-Identifier: Apache-2.0
/** Renders the controller's `status` response as a human-readable cluster overview. */

import { concerned, type Finding } from '../../../advice/finding.ts'
import { canAnnounce, intentionsOf } from '../../../advice/row-findings.ts'
import {
  connectionsText,
  fillText,
  lookText,
  type PoolFill,
  type PoolRow,
  remarksIn,
  SERVICE_STATES,
  type StatusDocument,
} from '../../../advice/status-document.ts'
import { type Printout } from '../exit.ts'
import { type Item, itemOf } from '../finding-text.ts'
import { type Layout, wrapped } from '../layout.ts'
import { roughlySince } from '../peers/elapsed.ts'
import { count, type ScreenSection, screenWith } from '../sections.ts'

const FOLLOWS = '\nThe controller that answers does not lead and does not know who announces what.'
const BAR_WIDTH = 20
/** Maximum number of GlobalServices, and of reserved or retained addresses, that are listed individually. */
const MOST_SHARED = 8

/** A section without its items, which are filled in from the findings whose group matches the title. */
type Part = Omit<ScreenSection, 'items'>

/**
 * Renders the output of `metallb status`, with exit code 1 if there is any finding. Control characters in text from the
 * cluster are escaped.
 */
export function screenOf(document: StatusDocument, layout: Layout): Printout {
  const groups = Map.groupBy(document.findings, ({ group = 'cluster' }) => group.toUpperCase())
  const known = [
    configuration,
    services,
    globalServices,
    layer2,
    sessions,
    connections,
    nodes,
    pools,
    promised,
    unchecked,
  ].flatMap((part) => part(document) ?? [])
  const others = [...groups].flatMap(([title, own]): Part | readonly Part[] => {
    return known.some((part) => part.title === title) ? [] : { title, summary: `${count(own.length, 'thing')} to mend` }
  })
  const { width } = layout
  const fitted = (line: string) => (line.length + 2 <= width ? line : wrapped(line, { width: width - 2, indent: 0 }))
  const sections = [...others, ...known].map(({ title, summary, rest = [] }) => {
    const items = (groups.get(title) ?? []).map((finding) => itemWithState(finding, document))
    return { title, summary, items, rest: rest.flatMap(fitted) }
  })
  return screenWith(
    wrapped(headline(document), { width, indent: 0 }).join('\n') + (document.leads ? '' : FOLLOWS),
    sections,
    layout,
  )
}

function headline({ version, leader, at }: StatusDocument): string {
  const who = leader === null ? '' : `, led by ${leader}`
  return `metallb-ts ${version}${who}, ${at.slice(0, 19).replace('T', ' ')} UTC`
}

/**
 * Converts a finding to a problem item. If it concerns a single Service, the headline also shows that Service's state
 * and its duration.
 */
function itemWithState(finding: Finding, { services: rows, at }: StatusDocument): Item {
  const [only] = finding.concerns?.length === 1 ? concerned(finding, 'Service') : []
  const row = only === undefined ? undefined : rows.find(({ service }) => service === only)
  if (!row) return itemOf(finding)
  const duration = row.since === null ? '' : ` for ${roughlySince(row.since, Date.parse(at))}`
  return { ...itemOf(finding), head: `${[row.service, ...row.addresses, row.state].join(' ')}${duration}` }
}

function configuration({ heldBack, findings }: StatusDocument): Part | null {
  const title = 'CONFIGURATION'
  if (heldBack.length > 0)
    return { title, summary: 'held back by errors', rest: heldBack.map(({ message }) => message) }
  const own = findings.filter(({ group }) => group === 'configuration')
  // An error does not block the configuration if its object selects no node.
  const errors = own.filter(({ severity }) => severity === 'error').length
  const found = errors > 0 ? count(errors, 'error') : count(own.length, 'warning')
  return own.length === 0 ? null : { title, summary: `in use, with ${found}` }
}

function services({ services: rows }: StatusDocument): Part {
  const counts = SERVICE_STATES.flatMap((state) => {
    const number = rows.filter((row) => row.state === state).length
    return number === 0 ? [] : `${number} ${state}`
  })
  return { title: 'SERVICES', summary: counts.join(', ') || 'none of type LoadBalancer', rest: remarksIn(rows) }
}

/** Summarizes which clusters receive the traffic of each GlobalService. */
function globalServices({ globalServices: rows }: StatusDocument): Part | null {
  if (!rows || rows.length === 0) return null
  const told = rows.slice(0, MOST_SHARED).map(({ service, address, traffic, message }) => {
    const who = traffic === '' ? 'no cluster is known to serve it' : `served by ${traffic}`
    return [`${service}${address === '' ? '' : ` ${address}`} ${who}`, message].filter(Boolean).join(': ')
  })
  const left = rows.length - MOST_SHARED
  const rest = left > 0 ? [...told, `and ${left} more: -o json has all`] : told
  return { title: 'CLUSTERS', summary: `share ${count(rows.length, 'Service')}`, rest }
}

function layer2({ look }: StatusDocument): Part | null {
  return look ? { title: 'LAYER 2', summary: lookText(look) } : null
}

function connections({ connections: summary }: StatusDocument): Part | null {
  return summary ? { title: 'CONNECTIONS', summary: connectionsText(summary) } : null
}

function sessions({ sessions: rows }: StatusDocument): Part | null {
  if (!rows || rows.length === 0) return null
  const up = rows.filter(({ state }) => state === 'Established')
  return { title: 'BGP SESSIONS', summary: `${up.length} of ${rows.length} established` }
}

function nodes({ nodes: rows }: StatusDocument): Part {
  const rest = rows.flatMap((row) =>
    intentionsOf(row).length > 0 ? `${row.name} ${intentionsOf(row).join(', ')}` : [],
  )
  return { title: 'NODES', summary: `${rows.filter(canAnnounce).length} of ${rows.length} can announce`, rest }
}

function unchecked({ unchecked: rest }: StatusDocument): Part | null {
  return rest.length === 0 ? null : { title: 'NOT CHECKED', summary: '', rest }
}

function pools({ pools: rows }: StatusDocument): Part {
  const width = Math.max(0, ...rows.map(({ name }) => name.length))
  const rest = rows.flatMap((row) => poolLines(row, width))
  return { title: 'POOLS', summary: rows.length === 0 ? 'none: create an IPAddressPool' : '', rest }
}

function promised({ promised: rows }: StatusDocument): Part | null {
  if (!rows) return null
  const told = rows
    .slice(0, MOST_SHARED)
    .map(({ addresses, what }) => `${addresses.join(' ') || 'no address yet'} is ${what}`)
  const left = rows.length - MOST_SHARED
  const rest = left > 0 ? [...told, `and ${left} more: -o json has all`] : told
  return { title: 'ADDRESSES', summary: `${rows.length} reserved or kept`, rest }
}

function poolLines({ name, ipv4, ipv6 }: PoolRow, width: number): readonly string[] {
  const families = [
    ['IPv4', ipv4],
    ['IPv6', ipv6],
  ] as const
  const lines = families.flatMap(([family, fill]) => (fill ? `${barOf(fill)}  ${fillText(fill, family)}` : []))
  return lines.map((line, at) => `${(at === 0 ? name : '').padEnd(width)}  ${line}`)
}

/** Renders a pool's usage bar. Any pool in use shows at least one mark, and only a full pool shows all of them. */
function barOf({ used, total }: PoolFill): string {
  const exact = total === null ? 0 : (used / total) * BAR_WIDTH
  const marks = used === 0 ? 0 : used === total ? BAR_WIDTH : Math.min(BAR_WIDTH - 1, Math.max(1, Math.round(exact)))
  return `[${'#'.repeat(marks).padEnd(BAR_WIDTH, '.')}]`
}
