// SPDX-License-Identifier: Apache-2.0
/** Acquires what the control-plane speaker needs from its node: the key, a network for the VIP, and its ports. */

import { LAN_GOSSIP_CONFIG } from '../../../gossip/config.ts'
import type { InterfaceNamePattern } from '../../../l2/interface-filter.ts'
import type { Clock } from '../../../lib/clock.ts'
import { OperationalError } from '../../../lib/errors.ts'
import type { Log } from '../../../lib/log.ts'
import type { ControlPlaneSettings } from '../../../model/node/control-plane.ts'
import { formatIp } from '../../../net/ip.ts'
import type { Link } from '../../../net/links.ts'
import { ProbeSenderAddressPolicy } from '../../../speaker/layer2/probe-sender-policy.ts'
import { createLayer2Responder, type Layer2Components, watchLinks } from '../../../speaker/layer2/setup.ts'
import {
  DETECT_MULT,
  DETECTOR_INTERVAL_MS,
  getProcessPauseThresholdMs,
  type MemberlistConfig,
} from '../../../speaker/membership/config.ts'
import type { MembershipCoordinator } from '../../../speaker/standing/coordinator.ts'
import { createSpeakerMembership } from '../../../speaker/standing/setup.ts'
import type { SpeakerMembershipDeps } from '../../../speaker/standing/setup-options.ts'
import type { ControlPlaneFlags } from '../flags.ts'
import type { ControlPlaneProblem } from '../status.ts'
import type { ForwarderDeps } from './forwarder.ts'
import { type GossipKey, hasJoinedBefore, readGossipKey } from './host-files.ts'
import { findLocalNetwork, type LocalNetwork, type LocalNetworkResult } from './local-network.ts'
import { TcpProxy } from './tcp-proxy.ts'

/** The validated flags, and the Layer 2 responder, which does not depend on anything that may be missing at first. */
export type ControlPlaneHost = Layer2Components &
  Readonly<{
    flags: ControlPlaneFlags
    settings: ControlPlaneSettings
    node: string
    clock: Clock
    log: Log
    /**
     * Returns this node's current place in the network of the VIP. The result is the same until an interface changes.
     */
    findNetwork(): LocalNetworkResult
    /** Matches every interface except the one in the network of the VIP. */
    excludeInterfaces: readonly InterfaceNamePattern[]
    /** System dependencies that tests replace. Defaults to the real network, nftables agent and API servers. */
    deps?: SpeakerMembershipDeps & ForwarderDeps
  }>

export type ControlPlaneResources = Readonly<{
  key: GossipKey
  hasJoined: boolean
  local: LocalNetwork
  proxies: readonly TcpProxy[]
  membership: MembershipCoordinator
  probeSources: ProbeSenderAddressPolicy
}>

export type AcquireResult =
  (Readonly<{ ok: true }> & ControlPlaneResources) | Readonly<{ ok: false; problem: ControlPlaneProblem }>

/** Starts watching the interfaces, and creates a responder that uses only the one in the network of the VIP. */
export function openHost(
  options: Pick<ControlPlaneHost, 'flags' | 'settings' | 'node' | 'clock' | 'log'>,
): ControlPlaneHost {
  const { flags, settings, log } = options
  const links = watchLinks(log)

  // `links.list()` returns the same array until an interface changes, so the array serves as the key of the cache.
  let cache: Readonly<{ links: readonly Link[]; result: LocalNetworkResult }> | undefined
  const findNetwork = () => {
    if (cache?.links !== links.list()) cache = { links: links.list(), result: findLocalNetwork(settings, links.list()) }
    return cache.result
  }

  const isOtherInterface = (name: string) => {
    const network = findNetwork()
    return !network.ok || network.link.name !== name
  }
  // The responder takes patterns of interface names. An object with a method `test` stands in for a regular expression.
  const excludeInterfaces = [{ test: isOtherInterface }]

  const pauseMs = getProcessPauseThresholdMs({ bfd: buildBfdConfig(flags) })
  const layer2 = createLayer2Responder({ log, links, excludeInterfaces, repeatSeconds: 0, pauseMs })
  return { ...options, ...layer2, findNetwork, excludeInterfaces }
}

/**
 * Reads the key and binds the ports. After a failure, nothing stays open, so the function can be called again.
 * `listCandidates` returns the backends for the proxies.
 */
export async function acquireResources(
  host: ControlPlaneHost,
  listCandidates: () => readonly string[],
): Promise<AcquireResult> {
  const { flags, settings } = host
  if (host.l2Disabled) {
    return fail(
      'layer2Disabled',
      'This node cannot answer ARP or NDP for the VIP. Give the container the capability NET_RAW.',
    )
  }

  let key: GossipKey
  try {
    key = await readGossipKey(flags['key-dir'], settings.address)
  } catch (thrown) {
    if (!(thrown instanceof OperationalError)) throw thrown
    return fail('keyUnusable', thrown.message)
  }

  const hasJoined = await hasJoinedBefore(flags['state-dir'], key)
  const local = host.findNetwork()
  if (!local.ok) return fail('noLocalNetwork', local.message)

  const proxies = settings.ports.map(({ targetPort }) => new TcpProxy({ targetPort, listCandidates }))
  for (const [index, proxy] of proxies.entries()) {
    const port = flags['proxy-port'] + index
    try {
      await proxy.listen(formatIp(local.localIp), port)
    } catch (thrown) {
      return handleBindError(thrown, `Port ${port}/TCP for the proxy (--proxy-port)`, proxies)
    }
  }

  const probeSources = new ProbeSenderAddressPolicy({ isEnabled: true })
  try {
    const membership = await createMembership(host, { key, local, probeSources })
    return { ok: true, key, hasJoined, local, proxies, membership, probeSources }
  } catch (thrown) {
    return handleBindError(thrown, `Port ${flags['ml-bindport']} for the memberlist (--ml-bindport)`, proxies)
  }
}

/** Closes the proxies and returns the problem of a port that cannot be bound. Rethrows all but an OperationalError. */
function handleBindError(thrown: unknown, portDescription: string, proxies: readonly TcpProxy[]): AcquireResult {
  if (!(thrown instanceof OperationalError)) throw thrown
  for (const proxy of proxies) proxy.close()

  if (thrown.kind.code !== 'addressInUse') return fail('noLocalNetwork', `${portDescription}: ${thrown.message}`)
  const fix =
    'Find it with "ss -tulpn" and stop it, or choose a free port on all nodes. A node can run only one control-plane speaker.'
  return fail('portInUse', `${portDescription} is in use by another program. ${fix}`)
}

function fail(code: ControlPlaneProblem['code'], message: string): AcquireResult {
  return { ok: false, problem: { code, message } }
}

function buildBfdConfig(flags: ControlPlaneFlags): MemberlistConfig['bfd'] {
  const intervalMs = flags['l2-bfd-interval'] ?? DETECTOR_INTERVAL_MS
  return intervalMs === 0 ? null : { intervalMs, detectMult: DETECT_MULT, port: flags['l2-bfd-port'] }
}

/** Creates the memberlist of the VIP. Throws an OperationalError if its port cannot be bound. */
export function createMembership(
  host: ControlPlaneHost,
  { key, local, probeSources }: Pick<ControlPlaneResources, 'key' | 'local' | 'probeSources'>,
): Promise<MembershipCoordinator> {
  const { flags, settings } = host
  const bind = { address: formatIp(local.localIp), port: flags['ml-bindport'] }

  return createSpeakerMembership({
    ...host,
    probeSources,
    config: { gossip: LAN_GOSSIP_CONFIG, bind, key: key.bytes, bfd: buildBfdConfig(flags) },
    // Moving the VIP back would end every watch a second time.
    failback: 'manual',
    hasChartValues: false,
    allowsAnyPort: false,
    drainOnCordon: false,
    refreshObjects: () => Promise.resolve(),
    discover: ({ nodes, port }) => ({
      listPeers() {
        const nodeAddresses = [...nodes()].flatMap(({ addresses }) => addresses)
        const others = new Set([...settings.peers, ...nodeAddresses].map(formatIp))
        others.delete(bind.address)
        return Promise.resolve(Array.from(others, (address) => ({ address, port })))
      },
    }),
  })
}
