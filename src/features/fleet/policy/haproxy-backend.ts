// SPDX-License-Identifier: Apache-2.0
/**
 * Parses the state of HAProxy backends and builds the runtime API commands that point them at the serving clusters.
 *
 * Each port of the balancer has one backend with fixed server slots: `active1` is for the first member cluster,
 * `active2` for the second, and `backup1` for the cluster that is tried first when no active server responds. A slot
 * without a cluster is in maintenance. A newly started HAProxy queues clients in the slot `waiting` until a cluster is
 * assigned.
 */
import { formatIp } from '../../../net/ip.ts'
import type { GlobalServiceEvaluation } from './global-service-evaluation-types.ts'
import type { TrafficTarget } from './traffic-targets.ts'

/** Current state of one server slot in an HAProxy backend. */
type ServerSlot = Readonly<{ server: string; ip: string; port: number; weight: number; isEnabled: boolean }>

export type HaproxyBackend = Readonly<{
  /** Backend name: `80:default:shop`, or `80:default:shop:8080` if the Service port differs from the listening port. */
  name: string
  /** `namespace/name` of the GlobalService. */
  service: string
  /** Port of the Service in the member clusters. */
  targetPort: number
  slots: readonly ServerSlot[]
}>

/** The member clusters of a GlobalService and the targets to which HAProxy should send its clients. */
export type HaproxyBackendTargets = Pick<GlobalServiceEvaluation, 'members' | 'targets'>

/** Bits of srv_admin_state that `state ready` clears: maintenance and drain, both as forced through the runtime API. */
const MAINT_OR_DRAIN_MASK = 0x01 | 0x08
/** Maximum server weight that HAProxy accepts. */
const MAX_SERVER_WEIGHT = 256
const BACKUP_SERVER_WEIGHT = 1

/**
 * Parses the response to HAProxy's `show servers state`. Skips backends whose names do not refer to a GlobalService.
 * Returns null if the response is not a server state dump.
 */
export function parseHaproxyBackends(response: string): readonly HaproxyBackend[] | null {
  const lines = response.split('\n')
  const header = lines.find((line) => line.startsWith('# '))
  const columns = header?.slice('# '.length).split(' ')
  if (!columns?.includes('srv_admin_state')) return null

  const backends = new Map<string, HaproxyBackend & { slots: ServerSlot[] }>()
  for (const line of lines) {
    const values = line.split(' ')
    if (line.startsWith('#') || values.length !== columns.length) continue

    const readColumn = (column: string) => values[columns.indexOf(column)] ?? ''
    const name = readColumn('be_name')
    const backend = backends.get(name) ?? parseBackendName(name)
    if (!backend) continue

    backends.set(name, backend)
    backend.slots.push({
      server: readColumn('srv_name'),
      ip: readColumn('srv_addr'),
      port: Number(readColumn('srv_port')),
      weight: Number(readColumn('srv_uweight')),
      isEnabled: (Number(readColumn('srv_admin_state')) & MAINT_OR_DRAIN_MASK) === 0,
    })
  }

  return [...backends.values()]
}

function parseBackendName(name: string): (HaproxyBackend & { slots: ServerSlot[] }) | null {
  const match = /^(\d+):([^:]+):([^:]+)(?::(\d+))?$/.exec(name)
  if (!match) return null

  const [, listenPort, namespace, service, servicePort] = match
  return { name, service: `${namespace}/${service}`, targetPort: Number(servicePort ?? listenPort), slots: [] }
}

/**
 * Returns the runtime API commands that move an HAProxy backend from its current state to the desired targets. No
 * command closes a connection.
 *
 * Clusters that no longer serve are disabled first, so that no client reaches them once another cluster gets traffic.
 * If they are the only enabled servers, they are disabled last. Without targets, the backend is left unchanged.
 */
export function buildHaproxyCommands(
  { name, targetPort, slots }: HaproxyBackend,
  { members, targets }: HaproxyBackendTargets,
): readonly string[] {
  const desired = assignServerSlots(members, targets)
  if (desired.size === 0) return []

  const enableCommands = slots.flatMap((slot) => {
    const target = desired.get(slot.server)
    return target ? buildSlotCommands(slot, { ...target, port: targetPort }) : []
  })

  const enabled = slots.filter(({ isEnabled }) => isEnabled)
  const obsolete = enabled.filter(({ server }) => !desired.has(server))
  const disableCommands = obsolete.map(({ server }) => `${server} state maint`)

  const keepsEnabledServer = obsolete.length < enabled.length
  const changes = keepsEnabledServer ? [...disableCommands, ...enableCommands] : [...enableCommands, ...disableCommands]
  return changes.map((change) => `set server ${name}/${change}`)
}

type DesiredServer = Readonly<{ ip: string; weight: number }>

/** Assigns the targets to HAProxy server slots. Returns the desired address and weight, keyed by slot name. */
function assignServerSlots(
  members: readonly string[],
  targets: readonly TrafficTarget[],
): ReadonlyMap<string, DesiredServer> {
  // If a weight exceeds HAProxy's limit, all weights are scaled down in proportion. Rounding up keeps them above 0.
  const maxWeight = Math.max(...targets.map(({ weight }) => weight))
  const scaleWeight = (weight: number) =>
    maxWeight > MAX_SERVER_WEIGHT ? Math.ceil((weight * MAX_SERVER_WEIGHT) / maxWeight) : weight

  const servers = new Map<string, DesiredServer>()
  const assign = (slot: string, target: TrafficTarget, weight: number) => {
    const [firstIp] = target.ips
    if (firstIp) servers.set(slot, { ip: formatIp(firstIp), weight })
  }

  // Each cluster always uses the same active slot, which is numbered by its position among the members.
  const active = targets.filter(({ isServing }) => isServing)
  for (const target of active) {
    const position = members.indexOf(target.cluster) + 1
    assign(`active${position}`, target, scaleWeight(target.weight))
  }

  const backups = targets.filter(({ isServing }) => !isServing)
  for (const [index, target] of backups.entries()) assign(`backup${index + 1}`, target, BACKUP_SERVER_WEIGHT)

  return servers
}

function buildSlotCommands(
  current: ServerSlot,
  { ip, port, weight }: DesiredServer & Readonly<{ port: number }>,
): readonly string[] {
  const { server, isEnabled } = current
  const isMoved = current.ip !== ip || current.port !== port

  const commands: string[] = []
  if (isMoved) commands.push(`${server} addr ${ip} port ${port}`)
  // HAProxy's health check results refer to the cluster that occupied this slot before, so they are reset.
  if (isMoved && isEnabled) commands.push(`${server} health up`)
  if (current.weight !== weight) commands.push(`${server} weight ${weight}`)
  if (!isEnabled) commands.push(`${server} state ready`)
  return commands
}
