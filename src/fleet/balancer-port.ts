// SPDX-License-Identifier: Apache-2.0
/**
 * A port of the balancer, which is HAProxy, and the clusters behind it. Its backend has places for servers: `active1` is for
 * the first member cluster, `active2` for the second, and `backup1` for the cluster that is tried first when no active one
 * answers. A place without a cluster is in maintenance. Clients of a new HAProxy wait in the place `waiting` until there is a
 * cluster. Our own cluster in a strict GlobalService has the place `own`, which HAProxy uses only until a deadline.
 */
import { isDeepStrictEqual } from 'node:util'
import { formatIp } from '../lib/ip.ts'
import type { FleetOutcome } from './outcome-types.ts'
import type { Target } from './targets.ts'

/** What HAProxy has in one place. */
type Place = Readonly<{ server: string; ip: string; port: number; weight: number; isUsed: boolean }>

export type BalancerPort = Readonly<{
  /** The backend: `80:default:shop`, or `80:default:shop:8080` if the Service has another port in the clusters. */
  name: string
  /** `namespace/name` of the GlobalService. */
  service: string
  /** Of the Service in the clusters. */
  targetPort: number
  places: readonly Place[]
}>

/** Where clients of a GlobalService are sent. */
export type Destinations = Pick<FleetOutcome, 'members' | 'targets'>

/** Bits of srv_admin_state that `state ready` clears: maintenance and draining, each by order of the socket. */
const OUT_OF_USE = 0x01 | 0x08
/** HAProxy takes no larger weight. */
const MOST_WEIGHT = 256

/** Reads the answer to `show servers state`. Null: it is something else. Backends with other names are left out. */
export function balancerPortsIn(answer: string): readonly BalancerPort[] | null {
  const lines = answer.split('\n')
  const columns = lines
    .find((line) => line.startsWith('# '))
    ?.slice(2)
    .split(' ')
  if (!columns?.includes('srv_admin_state')) return null
  const ports = new Map<string, BalancerPort & { places: Place[] }>()
  for (const line of lines) {
    const values = line.split(' ')
    if (line.startsWith('#') || values.length !== columns.length) continue
    const at = (column: string) => values[columns.indexOf(column)] ?? ''
    const name = at('be_name')
    const port = ports.get(name) ?? portNamed(name)
    if (!port) continue
    ports.set(name, port)
    port.places.push({
      server: at('srv_name'),
      ip: at('srv_addr'),
      port: Number(at('srv_port')),
      weight: Number(at('srv_uweight')),
      isUsed: (Number(at('srv_admin_state')) & OUT_OF_USE) === 0,
    })
  }
  return [...ports.values()]
}

function portNamed(name: string): (BalancerPort & { places: Place[] }) | null {
  const [, listening = '', namespace = '', service = '', target = listening] =
    /^(\d+):([^:]+):([^:]+)(?::(\d+))?$/.exec(name) ?? []
  return service === '' ? null : { name, service: `${namespace}/${service}`, targetPort: Number(target), places: [] }
}

/**
 * The commands that lead from what HAProxy has to what was decided. Nothing closes a connection. Clusters that serve no longer
 * are taken out first, so that nobody reaches them after the first client of another one; but not if they are all that there
 * is. Without targets, everything stays as it is.
 */
export function balancerCommands(
  { name, targetPort, places }: BalancerPort,
  { members, targets }: Destinations,
): readonly string[] {
  const wanted = placesOf(members, targets)
  if (wanted.size === 0) return []
  const filling = places.flatMap((place) => {
    const target = wanted.get(place.server)
    return target ? fill(place, { ...target, port: targetPort }) : []
  })
  const [kept = [], left = []] = [true, false].map((isWanted) => {
    return places.filter(({ server, isUsed }) => isUsed && wanted.has(server) === isWanted)
  })
  const emptying = left.map(({ server }) => `${server} state maint`)
  const changes = kept.length > 0 ? [...emptying, ...filling] : [...filling, ...emptying]
  return changes.map((change) => `set server ${name}/${change}`)
}

/**
 * The command that tells HAProxy until when it may use the place `own`; none if the GlobalService is not strict. HAProxy 2.6 takes
 * it only in experimental mode.
 */
export function deadlineCommands({ name }: BalancerPort, { targets }: Destinations): readonly string[] {
  return targets.flatMap(({ untilSeconds }) =>
    untilSeconds === undefined ? [] : `experimental-mode on; set var ${deadlineOf(name)} int(${untilSeconds})`,
  )
}

/** The variable of HAProxy with the deadline of a backend, in seconds since 1970. */
export function deadlineOf(backend: string): string {
  return `proc.until_${backend.split(':', 1)[0]}`
}

type Wanted = Readonly<{ ip: string; weight: number }>

/** By the name of the place. */
function placesOf(members: readonly string[], targets: readonly Target[]): ReadonlyMap<string, Wanted> {
  const most = Math.max(...targets.map(({ weight }) => weight))
  const scaled = (weight: number) => (most > MOST_WEIGHT ? Math.ceil((weight * MOST_WEIGHT) / most) : weight)
  const own = targets.filter(({ untilSeconds }) => untilSeconds !== undefined)
  // Kubernetes leads from here to our own Pods, even if another cluster announces the address.
  const usual = targets.filter(({ ips }) => !own.some((one) => isDeepStrictEqual(one.ips[0], ips[0])))
  const active = usual.filter(({ isServing }) => isServing)
  const backups = usual.filter(({ isServing }) => !isServing)
  const found = [
    ...own.map((one) => ['own', one.ips[0], 0] as const),
    ...active.map((one) => [`active${members.indexOf(one.cluster) + 1}`, one.ips[0], scaled(one.weight)] as const),
    ...backups.map((one, index) => [`backup${index + 1}`, one.ips[0], 1] as const),
  ]
  return new Map(found.flatMap(([server, ip, weight]) => (ip ? [[server, { ip: formatIp(ip), weight }]] : [])))
}

function fill(has: Place, { ip, port, weight }: Wanted & Readonly<{ port: number }>): readonly string[] {
  const { server, isUsed } = has
  const isMoved = has.ip !== ip || has.port !== port
  return [
    ...(isMoved ? [`${server} addr ${ip} port ${port}`] : []),
    // What the checks found out is about the cluster that was here before.
    ...(isMoved && isUsed ? [`${server} health up`] : []),
    ...(has.weight === weight ? [] : [`${server} weight ${weight}`]),
    ...(isUsed ? [] : [`${server} state ready`]),
  ]
}
