// SPDX-License-Identifier: Apache-2.0
/**
 * Serializes and parses the status of a GlobalService. Each cluster reports its state in the status of its copy, where
 * the other clusters read it.
 */

import { getNestedField, getNestedList, getNestedString, type UnstructuredObject } from '../lib/unstructured.ts'
import { formatIp, type Ip, parseIp } from '../net/ip.ts'
import type { HealthProbeHistory } from './member-health.ts'
import { type MemberProblem, parseMemberProblemCode } from './member-problems.ts'

export type MemberClusterReport = Readonly<{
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
  observedHealth: ReadonlyMap<string, Pick<HealthProbeHistory, 'health' | 'sinceMs' | 'reason'>>
}>

/** The status of a GlobalService in one cluster, without its conditions. */
export type MemberClusterStatus = Readonly<{
  report: MemberClusterReport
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
const MAX_MEMBERS = 100
export const MAX_HEALTH_CHECK_ADDRESSES = 3
/** Maximum number of addresses read per member: one for each IP family, with some headroom. */
const MAX_ADDRESSES = 4
const MAX_NAME_LENGTH = 63
const MAX_TEXT_LENGTH = 400
const MAX_COUNT = 2 ** 31 - 1
const PROBE_ADDRESS_PATTERN = /^(?:([\d.]{7,15})|\[([\da-f:.]{2,45})\]):\d{1,5}$/i

const HEALTH_VALUES = { up: 'Up', down: 'Down', unknown: 'Unknown' } as const

/**
 * Returns the `status` fields of a GlobalService as they are written to the API server. A null value removes the field.
 * `memberFields` has additional fields for the entries of `members`, keyed by cluster.
 */
export function serializeGlobalServiceStatus(
  { report, serving, message, probeAt, addresses, problems }: MemberClusterStatus,
  memberFields?: ReadonlyMap<string, UnstructuredObject>,
): UnstructuredObject {
  const members = [...report.observedHealth].map(([cluster, { health, sinceMs, reason }]) => {
    const problem = problems.get(cluster)
    const memberMessage = problem?.message ?? (health === 'down' ? reason : '')
    return {
      cluster,
      health: HEALTH_VALUES[health],
      since: `${new Date(sinceMs).toISOString().slice(0, 19)}Z`,
      addresses: (addresses.get(cluster) ?? []).map(formatIp),
      ...memberFields?.get(cluster),
      ...(problem && { code: problem.code }),
      ...(memberMessage !== '' && { message: memberMessage }),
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
export function parseGlobalServiceStatus(status: unknown): MemberClusterStatus | null {
  const cluster = getNestedString(status, 'cluster')
  if (!isValidClusterName(cluster)) return null
  const members = getNestedList(status, 'members')
    .slice(0, MAX_MEMBERS)
    .filter((member) => isValidClusterName(getNestedString(member, 'cluster')))
  const rank = readCount(status, 'rank')
  const report = {
    cluster,
    endpoints: readCount(status, 'endpoints') ?? 0,
    isDrained: getNestedField(status, 'drained') === true,
    rank: getNestedField(status, 'announces') === true ? (rank ?? 0) : null,
    isConnected: getNestedField(status, 'connected') === true,
    observedHealth: new Map(members.map((member) => [getNestedString(member, 'cluster'), parseObservedHealth(member)])),
  }
  const problems = members.flatMap((member): [string, MemberProblem][] => {
    const code = parseMemberProblemCode(getNestedString(member, 'code'))
    return code ? [[getNestedString(member, 'cluster'), { code, message: readSanitizedText(member, 'message') }]] : []
  })
  const probeAddresses = getNestedList(status, 'probeAt').filter(isProbeAddress)
  return {
    report,
    serving: truncate(getNestedString(status, 'traffic'), MAX_MEMBERS * MAX_NAME_LENGTH)
      .split(',', MAX_MEMBERS)
      .filter(isValidClusterName),
    message: readSanitizedText(status, 'message'),
    probeAt: probeAddresses.slice(0, MAX_HEALTH_CHECK_ADDRESSES),
    addresses: new Map(members.map((member) => [getNestedString(member, 'cluster'), parseAddresses(member)])),
    problems: new Map(problems),
  }
}

/**
 * Returns the IP of a probe address in the form `ip:port`, with IPv6 in brackets. Returns undefined if it is malformed.
 */
export function parseProbeAddressIp(probeAddress: unknown): Ip | undefined {
  const [, ipv4, ipv6 = ''] = (typeof probeAddress === 'string' && PROBE_ADDRESS_PATTERN.exec(probeAddress)) || []
  return parseIp(ipv4 ?? ipv6)
}

function isProbeAddress(probeAddress: unknown): probeAddress is string {
  return parseProbeAddressIp(probeAddress) !== undefined
}

function parseAddresses(member: unknown): readonly Ip[] {
  const ips = getNestedList(member, 'addresses').flatMap((text) => (typeof text === 'string' && parseIp(text)) || [])
  return ips.slice(0, MAX_ADDRESSES)
}

function parseObservedHealth(member: unknown): Pick<HealthProbeHistory, 'health' | 'sinceMs' | 'reason'> {
  const health =
    (['up', 'down'] as const).find((one) => HEALTH_VALUES[one] === getNestedString(member, 'health')) ?? 'unknown'
  const sinceMs = Date.parse(getNestedString(member, 'since').slice(0, MAX_NAME_LENGTH)) || 0
  return { health, sinceMs, reason: getNestedString(member, 'code') === '' ? readSanitizedText(member, 'message') : '' }
}

/** Returns whether a string is a valid cluster name, which must also be a valid Kubernetes label value. */
export function isValidClusterName(text: string): boolean {
  return text.length <= MAX_NAME_LENGTH && /^[A-Za-z\d](?:[\w.-]*[A-Za-z\d])?$/.test(text)
}

function readCount(value: unknown, key: string): number | undefined {
  const count = getNestedField(value, key)
  return typeof count === 'number' && Number.isInteger(count) && count >= 0 && count <= MAX_COUNT ? count : undefined
}

/**
 * Returns a string field truncated and without control characters, because it is copied into the local log and status.
 */
function readSanitizedText(value: unknown, key: string): string {
  return truncate(getNestedString(value, key), MAX_TEXT_LENGTH).replace(/\p{Cc}+/gu, ' ')
}

/** Returns a truncated copy of a string. A plain slice would keep the whole string in memory. */
function truncate(text: string, length: number): string {
  return Buffer.from(text.slice(0, length)).toString()
}
