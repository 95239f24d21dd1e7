// SPDX-License-Identifier: Apache-2.0
/**
 * Renders the output of `fleet status`: which clusters serve each GlobalService, and the impact of losing each cluster.
 */
import { list } from '../../../model/wording.ts'
import type { FleetDocument, FleetMemberDocument, FleetServiceDocument } from '../../fleet/fleet-document.ts'
import type { Printout } from '../exit.ts'
import type { Layout } from '../layout.ts'
import { roughlySince } from '../peers/elapsed.ts'
import { count, type ScreenSection, screenWith } from '../sections.ts'

/** Maximum number of healthy GlobalServices that are listed individually. */
const MOST_FINE = 20
/**
 * Problem codes that prevent a member from taking over a `strict` GlobalService. A lost cluster's Lease is lost with
 * it, so a member that already misses another Lease cannot reach quorum.
 */
const NO_RESERVE: ReadonlySet<FleetMemberDocument['code']> = new Set(['noQuorum', 'noSpeakerAsks', 'quorumAtRisk'])

/**
 * Renders the output of `fleet status` and returns it with the exit code. `nowMs` is the wall-clock time on the fleet
 * controller's host.
 */
export function fleetScreen(document: FleetDocument, nowMs: number, layout: Layout): Printout {
  const at = new Date(nowMs).toISOString().slice(0, 19).replace('T', ' ')
  const always = [
    services(document, nowMs),
    ...listStaleStatuses(document, nowMs),
    clusters(document, nowMs),
    witness(document),
  ]
  const sections = document.services.length === 0 ? always : [...always, reserve(document)]
  return screenWith(`As cluster ${document.cluster} sees it, ${at} UTC`, sections, layout)
}

function services({ services: rows }: FleetDocument, nowMs: number): ScreenSection {
  const bad = rows.filter(isBad)
  const fine = rows.filter((row) => !isBad(row))
  const unserved = rows.filter(({ serving }) => serving.length === 0).length
  const summary = [
    ...(unserved > 0 ? [`${unserved} served by nobody`] : []),
    ...(bad.length > unserved ? [`${bad.length - unserved} with a cluster in trouble`] : []),
    ...(fine.length > 0 ? [`${fine.length} fine`] : []),
  ]
  const more = fine.length - MOST_FINE
  return {
    title: 'SERVICES',
    summary: summary.join(', ') || 'none: create a GlobalService',
    items: bad
      .toSorted((a, b) => Math.min(a.serving.length, 1) - Math.min(b.serving.length, 1))
      .map((row) => ({ head: headOf(row), sentences: row.members.map((member) => memberLine(row, member, nowMs)) })),
    rest: [...fine.slice(0, MOST_FINE).map(headOf), ...(more > 0 ? [`and ${more} more: -o json has all`] : [])],
  }
}

/** Returns a section that lists the GlobalServices with a stale stored status, or no section if there are none. */
function listStaleStatuses({ services: rows }: FleetDocument, nowMs: number): readonly ScreenSection[] {
  const items = rows.flatMap(({ namespace, name, staleSinceMs }) => {
    if (staleSinceMs === undefined) return []
    const sentences = ['What kubectl get and other clusters read may be wrong. See the log of the fleet controller.']
    return { head: `${namespace}/${name}: its status was last written ${since(staleSinceMs, nowMs)} ago`, sentences }
  })
  const summary = `${items.length} not refreshed`
  return items.length === 0 ? [] : [{ title: 'STATUS', summary, items: items.slice(0, MOST_FINE) }]
}

function headOf({ namespace, name, address, hostnames, message }: FleetServiceDocument): string {
  const names = [...(address === '' ? [] : [address]), ...hostnames]
  return `${[`${namespace}/${name}`, ...names].join(' ')}: ${message}`
}

/**
 * Returns true if no cluster serves the GlobalService or one of its members is unhealthy. A drained member is not
 * considered unhealthy.
 */
function isBad({ serving, members }: FleetServiceDocument): boolean {
  return serving.length === 0 || members.some(isInTrouble)
}

function isInTrouble({ flaw, health, problem }: FleetMemberDocument): boolean {
  return health === 'down' || problem !== '' || (flaw !== null && flaw !== 'drained')
}

/** Formats the state of one member cluster, such as `a serves with 3 endpoints, up for 3 d`. */
function memberLine(service: FleetServiceDocument, member: FleetMemberDocument, nowMs: number): string {
  const { serving } = service
  const { cluster, health, sinceMs, flaw, announces, addresses, endpoints, problem } = member
  const at = addresses.length === 0 ? '' : ` at ${list(addresses)}`
  const idle = isInTrouble(member) ? 'does not serve' : announces ? 'stands by' : 'does not announce'
  const reached = flaw === 'failing' || flaw === 'unknown' ? 'gets traffic' : 'serves'
  const does = `${serving.includes(cluster) ? reached : flaw === 'unknown' ? unseenIn(service) : idle}${at}`
  const counted = endpoints === null ? '' : ` with ${count(endpoints, 'endpoint')}`
  const facts = [
    `${cluster} ${flaw === 'withoutEndpoints' ? 'has no endpoints' : does + counted}`,
    ...(health === 'unknown' ? [] : [`${health} for ${since(sinceMs, nowMs)}`]),
    ...(flaw === 'drained' ? ['drained'] : []),
  ]
  return `${facts.join(', ')}${problem && `: ${problem}`}`
}

/** Describes what an unreachable member cluster may be doing. If its Leases cannot be read, it may still hold them. */
function unseenIn({ serving, address, isStrict }: FleetServiceDocument): string {
  if (isStrict && serving.length > 0) return 'does not serve'
  return address === '' ? 'may serve' : 'may still announce'
}

function clusters({ clusters: rows }: FleetDocument, nowMs: number): ScreenSection {
  const lost = rows.filter(({ isReached }) => !isReached).length
  const width = Math.max(0, ...rows.map(({ name }) => name.length))
  const items = rows.flatMap(({ name, isReached, sinceMs, problem }) => {
    if (isReached && problem === '') return []
    const state = isReached ? 'has a problem' : `cannot be read for ${since(sinceMs, nowMs)}`
    return { head: `${name} ${state}`, sentences: problem === '' ? [] : [problem] }
  })
  const summary = lost > 0 ? `${lost} of ${rows.length} cannot be read` : `${rows.length} of ${rows.length} can be read`
  return {
    title: 'CLUSTERS',
    summary: rows.length < 2 ? 'no other: `kubectl metallb fleet join` makes them known' : summary,
    items,
    rest: rows.flatMap(({ name, isReached, pools }) => {
      return isReached ? `${name.padEnd(width)}  ${pools.join('; ') || 'no pools'}` : []
    }),
  }
}

function witness({ witness: seen, clusters: rows, services: all }: FleetDocument): ScreenSection {
  const title = 'WITNESS'
  if (!seen) {
    const risk = rows.length === 2 ? 'none: a cluster that is cut off takes the other one for lost' : 'none'
    const rest = all.flatMap(({ namespace, name, warnings = [] }) =>
      warnings.map((text) => `${namespace}/${name}: ${text}`),
    )
    return { title, summary: risk, items: [], rest: rest.slice(0, MOST_FINE) }
  }
  if (seen.isReached) return { title, summary: `${seen.address} answers`, items: [] }
  const sentences = ['If others reach it, this cluster is cut off, and its view of the other clusters does not count.']
  return { title, summary: '', items: [{ head: `${seen.address} does not answer`, sentences }] }
}

/**
 * Builds the section that shows the impact of losing each cluster. It is hypothetical, so it never reports a problem.
 */
function reserve(document: FleetDocument): ScreenSection {
  const rest = document.clusters.flatMap(({ name, isReached }) => {
    return isReached ? `without ${name}: ${lossText(lossOf(document, name))}` : []
  })
  return { title: 'RESERVE', summary: '', items: [], rest }
}

/** The impact of losing one cluster on the GlobalServices that it serves, based on the endpoints that are ready now. */
type Loss = Readonly<{
  /** Number of GlobalServices that the cluster currently serves. */
  serves: number
  /** GlobalServices that no other cluster can serve. */
  unserved: readonly string[]
  /** GlobalServices that would have fewer endpoints than now, most affected first. */
  fewer: readonly Readonly<{ service: string; now: number; left: number }>[]
}>

/**
 * Computes the impact of losing `cluster`. With the `failover` policy only one cluster serves at a time, so only the
 * endpoints of the next cluster are counted.
 */
function lossOf(document: FleetDocument, cluster: string): Loss {
  const served = document.services.filter(({ serving }) => serving.includes(cluster))
  const rows = served.map((one) => ({
    service: `${one.namespace}/${one.name}`,
    now: endpointsNow(one),
    left: leftOf(one, cluster),
  }))
  const fewer = rows.filter(({ now, left }) => left > 0 && left < now)
  return {
    serves: served.length,
    unserved: rows.flatMap(({ service, left }) => (left === 0 ? service : [])),
    fewer: fewer.toSorted((a, b) => a.left / a.now - b.left / b.now),
  }
}

function endpointsNow({ serving, members }: FleetServiceDocument): number {
  return sum(members.filter((member) => serving.includes(member.cluster)))
}

function leftOf({ policy, members }: FleetServiceDocument, cluster: string): number {
  const others = members.filter((member) => member.cluster !== cluster && canServe(member))
  const next = others.find(({ flaw }) => flaw === null) ?? others[0]
  return sum(policy === 'failover' && next ? [next] : others)
}

/**
 * Returns true if the member could take over the GlobalService. A drained cluster qualifies, because it serves if no
 * other cluster can.
 */
function canServe({ flaw, endpoints, code }: FleetMemberDocument): boolean {
  return (flaw === null || flaw === 'drained') && (endpoints ?? 0) > 0 && !NO_RESERVE.has(code)
}

function sum(members: readonly FleetMemberDocument[]): number {
  return members.reduce((total, { endpoints }) => total + (endpoints ?? 0), 0)
}

function lossText({ serves, unserved, fewer }: Loss): string {
  const [worst] = fewer
  const others = fewer.length - 1
  const said = [
    ...(unserved.length > 0 ? [`nobody can serve ${list(unserved)}`] : []),
    ...(worst ? [`${worst.service} has ${count(worst.left, 'endpoint')} instead of ${worst.now}`] : []),
    ...(others > 0 ? [`${others} more ${others === 1 ? 'has' : 'have'} fewer, too`] : []),
  ]
  return said.join('; ') || (serves === 0 ? 'nothing changes' : 'the others have as many endpoints')
}

function since(ms: number, nowMs: number): string {
  return roughlySince(new Date(ms).toISOString(), nowMs)
}
