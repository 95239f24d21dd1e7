// SPDX-License-Identifier: Apache-2.0
/**
 * Serializes and parses the status of a GlobalService. Each cluster reports its state in the status of its copy, where
 * the other clusters read it.
 */
import { formatIp, type Ip, parseIp } from '../lib/ip.ts'
import { type Fields, fieldAt, listAt, textAt } from '../lib/unchecked.ts'
import { codeOf, type MemberProblem } from './problems.ts'
import type { Sighting } from './sighting.ts'

export type ClusterReport = Readonly<{
  cluster: string
  /** Number of the Service's endpoints that can serve. */
  endpoints: number
  /** Whether an operator has drained this cluster with the annotation fleet.metallb.io/drain. */
  isDrained: boolean
  /** Rank of the cluster's routes: 0 if all clusters announce equally, or null if it has withdrawn them. */
  rank: number | null
  /** Whether the cluster reaches another member, a remote API server or the witness. */
  isConnected: boolean
  /** Health of each member as this cluster observes it, keyed by cluster. */
  sightings: ReadonlyMap<string, Pick<Sighting, 'health' | 'sinceMs' | 'why'>>
}>

/** The status of a GlobalService in one cluster, without its conditions. */
export type FleetStatus = Readonly<{
  report: ClusterReport
  /** Clusters that currently receive client traffic. */
  serving: readonly string[]
  /** Human-readable summary of which clusters serve and why the others do not. */
  message: string
  /** Addresses at which other clusters probe this one, as `ip:port` with IPv6 in brackets. */
  probeAt: readonly string[]
  /** Last known Service addresses, keyed by cluster. */
  addresses: ReadonlyMap<string, readonly Ip[]>
  /** Problem of each member, keyed by cluster. */
  problems: ReadonlyMap<string, MemberProblem>
}>

/**
 * Maximum number of members read from a status. It exceeds any real fleet and keeps a hostile cluster from exhausting
 * memory.
 */
const MOST_MEMBERS = 100
export const MOST_PLACES = 3
/** Maximum number of addresses read per member: one for each IP family, with some headroom. */
const MOST_ADDRESSES = 4
const LONGEST_NAME = 63
const LONGEST_TEXT = 400
const MOST_ENDPOINTS = 2 ** 31 - 1
const PLACE = /^(?:([\d.]{7,15})|\[([\da-f:.]{2,45})\]):\d{1,5}$/i

const WORDS = { up: 'Up', down: 'Down', unknown: 'Unknown' } as const

/**
 * Returns the `status` fields of a GlobalService as they are written to the API server. A null value removes the field.
 */
export function statusOf({ report, serving, message, probeAt, addresses, problems }: FleetStatus): Fields {
  const members = [...report.sightings].map(([cluster, { health, sinceMs, why }]) => {
    const problem = problems.get(cluster)
    const said = problem?.message ?? (health === 'down' ? why : '')
    return {
      cluster,
      health: WORDS[health],
      since: `${new Date(sinceMs).toISOString().slice(0, 19)}Z`,
      addresses: (addresses.get(cluster) ?? []).map(formatIp),
      ...(problem && { code: problem.code }),
      ...(said !== '' && { message: said }),
    }
  })
  return {
    cluster: report.cluster,
    traffic: serving.join(','),
    message,
    endpoints: report.endpoints,
    drained: report.isDrained,
    announces: report.rank !== null,
    rank: report.rank,
    connected: report.isConnected,
    probeAt,
    members,
  }
}

/**
 * Parses the status of a GlobalService, which a hostile, older or newer cluster may have written. Missing or malformed
 * fields default to inactive and unknown, and strings and lists are truncated. Returns null if the status has no valid
 * cluster name, as before the first write.
 */
export function reportOf(status: unknown): FleetStatus | null {
  const cluster = textAt(status, 'cluster')
  if (!isName(cluster)) return null
  const members = listAt(status, 'members')
    .slice(0, MOST_MEMBERS)
    .filter((member) => isName(textAt(member, 'cluster')))
  const rank = countAt(status, 'rank')
  const report = {
    cluster,
    endpoints: countAt(status, 'endpoints') ?? 0,
    isDrained: fieldAt(status, 'drained') === true,
    rank: fieldAt(status, 'announces') === true ? (rank ?? 0) : null,
    isConnected: fieldAt(status, 'connected') === true,
    sightings: new Map(members.map((member) => [textAt(member, 'cluster'), sightingIn(member)])),
  }
  const problems = members.flatMap((member): [string, MemberProblem][] => {
    const code = codeOf(textAt(member, 'code'))
    return code ? [[textAt(member, 'cluster'), { code, message: shortTextAt(member, 'message') }]] : []
  })
  const places = listAt(status, 'probeAt').filter(isPlace)
  return {
    report,
    serving: cut(textAt(status, 'traffic'), MOST_MEMBERS * LONGEST_NAME)
      .split(',', MOST_MEMBERS)
      .filter(isName),
    message: shortTextAt(status, 'message'),
    probeAt: places.slice(0, MOST_PLACES),
    addresses: new Map(members.map((member) => [textAt(member, 'cluster'), addressesIn(member)])),
    problems: new Map(problems),
  }
}

/**
 * Returns the IP of a probe address in the form `ip:port`, with IPv6 in brackets. Returns undefined if it is malformed.
 */
export function ipOf(place: unknown): Ip | undefined {
  const [, ipv4, ipv6 = ''] = (typeof place === 'string' && PLACE.exec(place)) || []
  return parseIp(ipv4 ?? ipv6)
}

function isPlace(place: unknown): place is string {
  return ipOf(place) !== undefined
}

function addressesIn(member: unknown): readonly Ip[] {
  const ips = listAt(member, 'addresses').flatMap((text) => (typeof text === 'string' && parseIp(text)) || [])
  return ips.slice(0, MOST_ADDRESSES)
}

function sightingIn(member: unknown): Pick<Sighting, 'health' | 'sinceMs' | 'why'> {
  const health = (['up', 'down'] as const).find((one) => WORDS[one] === textAt(member, 'health')) ?? 'unknown'
  const sinceMs = Date.parse(textAt(member, 'since').slice(0, LONGEST_NAME)) || 0
  return { health, sinceMs, why: textAt(member, 'code') === '' ? shortTextAt(member, 'message') : '' }
}

/** Returns whether a string is a valid cluster name, which must also be a valid Kubernetes label value. */
export function isName(text: string): boolean {
  return text.length <= LONGEST_NAME && /^[A-Za-z\d](?:[\w.-]*[A-Za-z\d])?$/.test(text)
}

function countAt(value: unknown, key: string): number | undefined {
  const count = fieldAt(value, key)
  return typeof count === 'number' && Number.isInteger(count) && count >= 0 && count <= MOST_ENDPOINTS
    ? count
    : undefined
}

/**
 * Returns a string field truncated and without control characters, because it is copied into the local log and status.
 */
function shortTextAt(value: unknown, key: string): string {
  return cut(textAt(value, key), LONGEST_TEXT).replace(/\p{Cc}+/gu, ' ')
}

/** Returns a truncated copy of a string. A plain slice would keep the whole string in memory. */
function cut(text: string, length: number): string {
  return Buffer.from(text.slice(0, length)).toString()
}
