// SPDX-License-Identifier: Apache-2.0
/** Connects the finder with the program `connections`, the ring and the end of the speaker. */
import { ConnectionRules } from '../../../connections/client.ts'
import type { NamePattern } from '../../../l2/scan.ts'
import { systemClock as clock, type Timer, within } from '../../../lib/clock.ts'
import { formatIp } from '../../../lib/ip.ts'
import type { Log } from '../../../lib/log.ts'
import type { Links } from '../../../lib/net.ts'
import type { Node } from '../../../model/node.ts'
import { defaultLink, isStrict } from '../../../os/kernel-readings.ts'
import { openNetwork } from '../../../os/network.ts'
import type { OpenMembership } from '../ring/open-membership.ts'
import { decodeMetadata } from '../ring/ring-metadata.ts'
import { isLive } from '../ring/ring-search.ts'
import { Finder } from './finder.ts'
import { Presence } from './presence.ts'
import type { SearchReading } from './report.ts'

export type ConnectionsOptions = Readonly<{
  node: string
  mode: 'reject' | 'find'
  socketPath: string
  links: Links
  excludeInterfaces: readonly NamePattern[]
  /** Without it every Node counts as having the program. */
  membership: OpenMembership | null
  /** Whether the next Pod on this node, if any, lacks the program. Unset: that cannot be known. */
  isLast: (() => Promise<boolean>) | undefined
  log: Log
}>

export type OpenConnections = Readonly<{
  finder: Finder
  read(): SearchReading
  /** Counts the open connections that entered at this node; null if the node does not forward, or the agent does not answer. */
  countOpenConnections(): Promise<number | null>
  /** Runs `withdraw`. Afterwards the rules stay for the next speaker, or go if none follows. */
  stop(withdraw: () => Promise<void>): Promise<void>
}>

/** Time limit for removing the rules. */
const REMOVE_MS = 1000
/** Time limit for counting connections. The agent reads the whole conntrack table for that. */
const COUNT_MS = 10_000
/** How often the reverse-path filter is read, whose changes cause no event. */
const REFRESH_MS = 10_000

/** Never throws for a program that is missing: the speaker goes on without it, and tries again. */
export function openConnections(options: ConnectionsOptions): OpenConnections {
  const { node, mode, socketPath, links, excludeInterfaces, membership, isLast, log } = options
  const fault = () => ('why' in rules.state ? rules.state.why : null)
  let hasRules = false
  let isEnding = false
  const isForwarding = () => mode === 'find' && hasRules && !isEnding && finder.obstacle === null
  const say = () => {
    const { own } = finder.topology
    membership?.ring.say({ finds: isForwarding(), ...(own && { forwarding: own }) })
  }
  const rules: ConnectionRules = new ConnectionRules({
    socketPath,
    clock,
    onChange({ code }) {
      // The rules outlive a program that has gone.
      if (code === 'writing' || code === 'failing') hasRules = code === 'writing'
      if (code === 'writing') log.info('the program "connections" has written its rules')
      // Both containers start together, and either may be the first.
      else if (code !== 'starting') log[finder.isReady ? 'warn' : 'info'](fault() ?? '')
      say()
    },
  })
  const isDetectionSuspended = () => membership?.linkMonitor.isDetectionSuspended ?? false
  const presence = new Presence({
    network: openNetwork(),
    clock,
    log,
    isNode: (name) => finder.nodes?.has(name) ?? true,
    isDetectionSuspended,
    onChange: () => finder.changed(),
  })
  const finder: Finder = new Finder({
    node,
    finds: mode === 'find',
    rules,
    links,
    excludeInterfaces,
    kernel: { isStrict, defaultLink },
    presence: membership && presence,
    isLinkDown: isDetectionSuspended,
    clock,
  })
  finder.onSurroundings(() => {
    say()
    if (membership) follow(membership, { node, presence, nodes: finder.nodes })
  })
  if (mode === 'find') membership?.onChange(() => follow(membership, { node, presence, nodes: finder.nodes }))
  if (mode === 'find') membership?.onChange(() => finder.topology.updateOthers(listPublished(membership)))
  const refreshing = mode === 'find' ? refreshPeriodically(finder, { log, rules, onRefresh: say }) : null
  return {
    finder,
    async countOpenConnections() {
      return isForwarding() ? ((await within(clock, COUNT_MS, rules.countOpenConnections())) ?? null) : null
    },
    read: () => ({
      finds: mode === 'find',
      obstacle: finder.obstacle,
      limitation: rules.limitation ?? finder.limitation,
      resetRisk: finder.resetRisk,
      fault: fault(),
      counters: rules.counters,
    }),
    async stop(withdraw) {
      isEnding = (await isLast?.()) ?? false
      say()
      await withdraw()
      presence.close()
      refreshing?.cancel()
      finder.close()
      if (isEnding) await within(clock, REMOVE_MS, rules.remove())
      if (isEnding)
        log.info('no speaker with the program "connections" follows on this node, so its rules were removed')
      rules.close()
    },
  }
}

/** Also logs each new limitation, since a speaker on a directory of manifests writes no status. */
function refreshPeriodically(
  finder: Finder,
  { log, rules, onRefresh }: Readonly<{ log: Log; rules: ConnectionRules; onRefresh(): void }>,
): Timer {
  let logged: string | null = null
  const refresh = () => {
    const limitation = rules.limitation ?? finder.limitation
    if (limitation !== null && limitation !== logged) log.warn(limitation)
    logged = limitation
    finder.refresh()
    onRefresh()
    timer = clock.after(REFRESH_MS, refresh)
  }
  let timer = clock.after(REFRESH_MS, refresh)
  return { cancel: () => timer.cancel() }
}

function listPublished({ ring }: OpenMembership) {
  return ring.others().map(({ name, meta }) => ({ name, forwarding: decodeMetadata(meta)?.forwarding }))
}

type Follower = Readonly<{ node: string; presence: Presence; nodes: ReadonlyMap<string, Node> | undefined }>

function follow({ ring, config }: OpenMembership, { node, presence, nodes }: Follower): void {
  const others = ring.members().filter((member) => member.name !== node && isLive(member))
  const absent = new Set(ring.absent())
  const unmanned = [...(absent.size > 0 && nodes ? nodes.values() : [])].flatMap(({ name, addresses }) => {
    const address = addresses.map(formatIp).find((one) => absent.has(one))
    return address === undefined ? [] : { name, at: { address, port: config.bind.port } }
  })
  presence.update(
    others.map(({ name, address, port, meta }) => ({ name, at: { address, port }, metadata: decodeMetadata(meta) })),
    unmanned,
  )
}
