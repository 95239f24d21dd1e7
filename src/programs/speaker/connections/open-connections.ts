// SPDX-License-Identifier: Apache-2.0
/**
 * Sets up connection forwarding: connects the rule sync to the forwarding agent (the `connections` container), the
 * memberlist and the speaker's shutdown.
 */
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
  /** The memberlist. If null, every Node is assumed to run the forwarding agent. */
  membership: OpenMembership | null
  /**
   * Resolves to true if no later speaker Pod on this node will have the forwarding agent. Undefined if that cannot be
   * determined.
   */
  isLast: (() => Promise<boolean>) | undefined
  log: Log
}>

export type OpenConnections = Readonly<{
  finder: Finder
  read(): SearchReading
  /**
   * Counts the open connections that entered at this node. Resolves to null if the node does not forward or the agent
   * does not respond.
   */
  countOpenConnections(): Promise<number | null>
  /**
   * Runs `withdraw` and stops forwarding updates. The rules stay installed for the next speaker, or are removed if
   * there will be none.
   */
  stop(withdraw: () => Promise<void>): Promise<void>
}>

/** Timeout for removing the forwarding rules at shutdown. */
const REMOVE_MS = 1000
/** Timeout for counting connections, which makes the agent read the whole conntrack table. */
const COUNT_MS = 10_000
/** Interval for polling rp_filter, because no event reports its changes. */
const REFRESH_MS = 10_000

/**
 * Creates and starts connection forwarding for the speaker. Does not throw if the forwarding agent is missing: the
 * speaker continues without it and retries.
 */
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
      // The rules stay in the kernel after the agent exits.
      if (code === 'writing' || code === 'failing') hasRules = code === 'writing'
      if (code === 'writing') log.info('the program "connections" has written its rules')
      // The speaker and agent containers start in either order, so a missing agent is not a warning at first.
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

/**
 * Polls the kernel settings that affect forwarding. Also logs each new limitation, because a speaker that runs from a
 * directory of manifests writes no status.
 */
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
