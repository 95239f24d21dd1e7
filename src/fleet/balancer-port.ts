// SPDX-License-Identifier: Apache-2.0
/**
 * Parses the state of HAProxy backends and builds the runtime API commands that point them at the serving clusters.
 *
 * Each port of the balancer has one backend with fixed server slots: `active1` is for the first member cluster,
 * `active2` for the second, and `backup1` for the cluster that is tried first when no active server responds. A slot
 * without a cluster is in maintenance. A newly started HAProxy queues clients in the slot `waiting` until a cluster is
 * assigned. For a strict GlobalService, the local cluster has the slot `own`, which HAProxy uses only until a deadline.
 */
import { isDeepStrictEqual } from 'node:util'
import { formatIp } from '../lib/ip.ts'
import type { FleetOutcome } from './outcome-types.ts'
import type { Target } from './targets.ts'

/** Current state of one server slot in an HAProxy backend. */
type Place = Readonly<{ server: string; ip: string; port: number; weight: number; isUsed: boolean }>

export type BalancerPort = Readonly<{
  /** Backend name: `80:default:shop`, or `80:default:shop:8080` if the Service port differs from the listening port. */
  name: string
  /** `namespace/name` of the GlobalService. */
  service: string
  /** Port of the Service in the member clusters. */
  targetPort: number
  places: readonly Place[]
}>

/** The member clusters of a GlobalService and the targets to which HAProxy should send its clients. */
export type Destinations = Pick<FleetOutcome, 'members' | 'targets'>

/** Bits of srv_admin_state that `state ready` clears: maintenance and drain, both as forced through the runtime API. */
const OUT_OF_USE = 0x01 | 0x08
/** Maximum server weight that HAProxy accepts. */
const MOST_WEIGHT = 256

/**
 * Parses the response to HAProxy's `show servers state`. Skips backends whose names do not refer to a GlobalService.
 * Returns null if the response is not a server state dump.
 */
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
 * Returns the runtime API commands that move an HAProxy backend from its current state to the desired targets. No
 * command closes a connection.
 *
 * Clusters that no longer serve are disabled first, so that no client reaches them once another cluster gets traffic.
 * If they are the only enabled servers, they are disabled last. Without targets, the backend is left unchanged.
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
 * Returns the HAProxy command that sets the deadline for using the slot `own`, or no command if the GlobalService is
 * not strict. HAProxy 2.6 accepts `set var` only in experimental mode.
 */
export function deadlineCommands({ name }: BalancerPort, { targets }: Destinations): readonly string[] {
  return targets.flatMap(({ untilSeconds }) =>
    untilSeconds === undefined ? [] : `experimental-mode on; set var ${deadlineOf(name)} int(${untilSeconds})`,
  )
}

/** Returns the name of the HAProxy variable that stores a backend's deadline, in Unix seconds. */
export function deadlineOf(backend: string): string {
  return `proc.until_${backend.split(':', 1)[0]}`
}

type Wanted = Readonly<{ ip: string; weight: number }>

/** Assigns the targets to HAProxy server slots. Returns the desired address and weight, keyed by slot name. */
function placesOf(members: readonly string[], targets: readonly Target[]): ReadonlyMap<string, Wanted> {
  const most = Math.max(...targets.map(({ weight }) => weight))
  const scaled = (weight: number) => (most > MOST_WEIGHT ? Math.ceil((weight * MOST_WEIGHT) / most) : weight)
  const own = targets.filter(({ untilSeconds }) => untilSeconds !== undefined)
  // From inside this cluster, Kubernetes routes the address to the local Pods even if another cluster announces it.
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
    // HAProxy's health check results refer to the cluster that occupied this slot before.
    ...(isMoved && isUsed ? [`${server} health up`] : []),
    ...(has.weight === weight ? [] : [`${server} weight ${weight}`]),
    ...(isUsed ? [] : [`${server} state ready`]),
  ]
}
