// SPDX-License-Identifier: Apache-2.0
/**
 * Sets up connection forwarding: connects the rule sync to the nftables agent (the `connections` container), the
 * memberlist and the speaker's shutdown.
 */

import type { InterfaceNamePattern } from '../../l2/interface-filter.ts'
import { awaitWithTimeout, systemClock as clock, type Timer } from '../../lib/clock.ts'
import type { Log } from '../../lib/log.ts'
import type { Node } from '../../model/node.ts'
import { formatIp } from '../../net/ip.ts'
import type { LinkMonitor } from '../../net/links.ts'
import { NftablesAgentClient } from '../../nftables-agent/agent-client.ts'
import { createLinuxSocketFactory } from '../../os/memberlist-sockets.ts'
import { hasStrictRpFilter, readDefaultRouteInterface } from '../../os/procfs.ts'
import { isLiveMember } from '../membership/join-loop.ts'
import { decodeSpeakerMetadata } from '../membership/node-meta.ts'
import type { MembershipComponents } from '../membership/setup.ts'
import { NodeReachability } from './node-reachability.ts'
import { ForwardingRuleSync } from './rule-sync.ts'
import type { ForwardingStatus } from './status.ts'

export type ConnectionForwardingOptions = Readonly<{
  node: string
  mode: 'reject' | 'forward'
  socketPath: string
  links: LinkMonitor
  excludeInterfaces: readonly InterfaceNamePattern[]
  /**
   * The speaker's memberlist. If null, every Node is assumed to run the agent that forwards established connections
   * between nodes.
   */
  membership: MembershipComponents | null
  /**
   * Resolves to true if no later speaker Pod on this node will have the container that forwards connections (the
   * nftables agent). Undefined if that cannot be determined.
   */
  isLastAgent: (() => Promise<boolean>) | undefined
  log: Log
}>

export type ConnectionForwarding = Readonly<{
  ruleSync: ForwardingRuleSync
  read(): ForwardingStatus
  /**
   * Counts the open connections that entered the cluster at this node. Resolves to null if the node does not forward
   * connections or its nftables agent does not respond.
   */
  countOpenConnections(): Promise<number | null>
  /**
   * Runs `withdraw` and stops updating the connection forwarding rules. The rules stay installed for the next speaker
   * on this node, or are removed if there will be none.
   */
  stop(withdraw: () => Promise<void>): Promise<void>
}>

/** Timeout for removing the forwarding rules at shutdown. */
const REMOVE_TIMEOUT_MS = 1000
/**
 * Timeout for counting a node's open connections, which makes the nftables agent read the whole conntrack
 * table.
 */
const COUNT_TIMEOUT_MS = 10_000
/** Interval for polling rp_filter, because no event reports its changes. */
const REFRESH_INTERVAL_MS = 10_000

/**
 * Creates and starts connection forwarding for the speaker. Does not throw if the nftables agent is missing: the
 * speaker continues without it and retries.
 */
export function createConnectionForwarding(options: ConnectionForwardingOptions): ConnectionForwarding {
  const { node, mode, socketPath, links, excludeInterfaces, membership, isLastAgent, log } = options
  const getAgentError = () => ('reason' in rules.state ? rules.state.reason : null)
  let hasRules = false
  let isRemovingRules = false
  const isForwarding = () => mode === 'forward' && hasRules && !isRemovingRules && ruleSync.disabledReason === null
  const publishMetadata = () => {
    const { local } = ruleSync.topology
    membership?.speakerList.updateMetadata({ forwardsConnections: isForwarding(), ...(local && { forwarding: local }) })
  }
  const rules: NftablesAgentClient = new NftablesAgentClient({
    socketPath,
    clock,
    onChange({ code }) {
      // The rules stay in the kernel after the agent exits.
      if (code === 'writing' || code === 'failing') hasRules = code === 'writing'
      if (code === 'writing') log.info('the nftables agent (container "connections") has written its rules')
      // The speaker and agent containers start in either order, so a missing agent is not a warning at first.
      else if (code !== 'starting') log[ruleSync.isReady ? 'warn' : 'info'](getAgentError() ?? '')
      publishMetadata()
    },
  })
  const isDetectionSuspended = () => membership?.linkMonitor.isDetectionSuspended ?? false
  const reachability = new NodeReachability({
    network: createLinuxSocketFactory(),
    clock,
    log,
    isNode: (name) => ruleSync.nodes?.has(name) ?? true,
    isDetectionSuspended,
    onChange: () => ruleSync.requestReplan(),
  })
  const ruleSync: ForwardingRuleSync = new ForwardingRuleSync({
    node,
    isForwardingEnabled: mode === 'forward',
    rules,
    links,
    excludeInterfaces,
    kernel: { isStrict: hasStrictRpFilter, defaultLink: readDefaultRouteInterface },
    reachability: membership && reachability,
    isLinkDown: isDetectionSuspended,
    clock,
  })
  ruleSync.onTopologyChange(() => {
    publishMetadata()
    if (membership) updateReachability(membership, { node, reachability, nodes: ruleSync.nodes })
  })
  if (mode === 'forward')
    membership?.onChange(() => updateReachability(membership, { node, reachability, nodes: ruleSync.nodes }))
  if (mode === 'forward') membership?.onChange(() => ruleSync.topology.updateRemote(listPublished(membership)))
  const refreshing =
    mode === 'forward' ? refreshPeriodically(ruleSync, { log, rules, onRefresh: publishMetadata }) : null
  return {
    ruleSync,
    async countOpenConnections() {
      return isForwarding()
        ? ((await awaitWithTimeout(clock, COUNT_TIMEOUT_MS, rules.countOpenConnections())) ?? null)
        : null
    },
    read: () => ({
      isForwardingEnabled: mode === 'forward',
      disabledReason: ruleSync.disabledReason,
      limitation: rules.limitation ?? ruleSync.limitation,
      resetRisk: ruleSync.resetRisk,
      agentError: getAgentError(),
      counters: rules.counters,
    }),
    async stop(withdraw) {
      isRemovingRules = (await isLastAgent?.()) ?? false
      publishMetadata()
      await withdraw()
      reachability.close()
      refreshing?.cancel()
      ruleSync.close()
      if (isRemovingRules) await awaitWithTimeout(clock, REMOVE_TIMEOUT_MS, rules.remove())
      if (isRemovingRules)
        log.info('removed the forwarding rules, because no later speaker Pod on this node will have the nftables agent')
      rules.close()
    },
  }
}

/**
 * Polls the kernel settings that affect forwarding. Also logs each new limitation, because a speaker that runs from a
 * directory of manifests writes no status.
 */
function refreshPeriodically(
  ruleSync: ForwardingRuleSync,
  { log, rules, onRefresh }: Readonly<{ log: Log; rules: NftablesAgentClient; onRefresh(): void }>,
): Timer {
  let logged: string | null = null
  const refresh = () => {
    const limitation = rules.limitation ?? ruleSync.limitation
    if (limitation !== null && limitation !== logged) log.warn(limitation)
    logged = limitation
    ruleSync.refresh()
    onRefresh()
    timer = clock.after(REFRESH_INTERVAL_MS, refresh)
  }
  let timer = clock.after(REFRESH_INTERVAL_MS, refresh)
  return { cancel: () => timer.cancel() }
}

function listPublished({ speakerList }: MembershipComponents) {
  return speakerList
    .listLivePeers()
    .map(({ name, meta }) => ({ name, forwarding: decodeSpeakerMetadata(meta)?.forwarding }))
}

type ReachabilityContext = Readonly<{
  node: string
  reachability: NodeReachability
  nodes: ReadonlyMap<string, Node> | undefined
}>

function updateReachability(
  { speakerList, config }: MembershipComponents,
  { node, reachability, nodes }: ReachabilityContext,
): void {
  const others = speakerList.members().filter((member) => member.name !== node && isLiveMember(member))
  const absent = new Set(speakerList.listMissing())
  const withoutSpeaker = [...(absent.size > 0 && nodes ? nodes.values() : [])].flatMap(({ name, addresses }) => {
    const address = addresses.map(formatIp).find((one) => absent.has(one))
    return address === undefined ? [] : { name, at: { address, port: config.bind.port } }
  })
  reachability.update(
    others.map(({ name, address, port, meta }) => ({
      name,
      at: { address, port },
      metadata: decodeSpeakerMetadata(meta),
    })),
    withoutSpeaker,
  )
}
