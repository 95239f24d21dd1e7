// SPDX-License-Identifier: Apache-2.0
/**
 * Creates and wires the speaker's membership components: the memberlist, the BFD failure detector,
 * failback and the health checks whose results it publishes.
 */

import { systemClock } from '../../lib/clock.ts'
import { generateSecureRandom } from '../../lib/secure-random.ts'
import { ShutdownStack } from '../../lib/shutdown-stack.ts'
import type { Node } from '../../model/node/node.ts'
import { formatIp, parseIp } from '../../net/ip.ts'
import { startBfdFastPath } from '../../os/bfd-fast-path.ts'
import { readCpuLimitMillicores } from '../../os/cpu-limit.ts'
import { createLinuxSocketFactory } from '../../os/memberlist-sockets.ts'
import { openArpNdpProbeSocket } from '../../os/packet-sockets.ts'
import { readDefaultGateways } from '../../os/procfs.ts'
import { openRollCallSocket } from '../../os/roll-call-socket.ts'
import { createHealthChecks } from '../health-checks/setup.ts'
import { formatMemberlistSettings } from '../membership/config.ts'
import { startEventLoopWatchdog } from '../membership/event-loop-watchdog.ts'
import { NodeCache } from '../membership/node-cache.ts'
import { startRollCall } from '../roll-call/setup.ts'
import { SplitReporter } from '../roll-call/split-reporter.ts'
import { BootDelay } from './boot-delay.ts'
import { MembershipCoordinator } from './coordinator.ts'
import { Layer2DrainSequencer } from './drain.ts'
import { createFailureDetection } from './failure-detection-setup.ts'
import { LastResortTracker } from './last-resort-tracker.ts'
import { publishLinkMetadata } from './link-metadata-publisher.ts'
import { RejoinHold } from './rejoin-hold.ts'
import type { SpeakerMembershipDeps, SpeakerMembershipOptions } from './setup-options.ts'

/**
 * Creates the speaker's membership components, and binds the gossip and BFD sockets. Throws OperationalError if the
 * gossip sockets cannot be bound.
 */
export async function createSpeakerMembership(options: SpeakerMembershipOptions): Promise<MembershipCoordinator> {
  const { config, node, responder, allowsAnyPort, drainOnCordon, log } = options
  const deps = options.deps ?? createSystemDeps()
  const { clock, createProbe } = deps

  const shutdown = new ShutdownStack()
  const nodes = new NodeCache()
  const { fastPath, ...detection } = await createFailureDetection(options, deps, { nodes, shutdown })
  const { speakerList } = detection
  log.info('memberlist is configured', { event: 'memberlistConfig', details: formatMemberlistSettings(config) })

  const watchdog = startEventLoopWatchdog(speakerList, deps, (timeoutMs) => {
    responder.heartbeat(timeoutMs)
    fastPath?.heartbeat(timeoutMs)
  })
  shutdown.defer(() => watchdog.cancel())

  const address = () => selectNodeAddress(nodes.byName.get(node), config.bind.address)
  const healthCheckOptions = { clock, log, allowsAnyPort, address, ...(createProbe && { createProbe }) }
  const reannounce = (service: string) => responder.reannounceService(service)
  const health = createHealthChecks(speakerList, { ...healthCheckOptions, reannounce })
  shutdown.add(health.checks)

  const linkMetadata = publishLinkMetadata(options, speakerList, clock)

  // A drain publishes its state first, and then keeps replying for an overlap while the peers take over.
  const drain: Layer2DrainSequencer = new Layer2DrainSequencer(clock, (step) => {
    // Gratuitous ARP/NDP from this node would draw the traffic back, and the new owners would not notice. The hold
    // ends in `MembershipCoordinator.onAllPlanned`.
    if (drain.isDrained) responder.setHold('drain', true)

    speakerList.publishDrainStep(step)
    if (step.isOverlapping) return

    // During the overlap, the peers have announced this node's addresses.
    speakerList.reannouncer.request(step.drained ? 'drained' : 'undrained')
  })
  shutdown.add(drain)

  // This node may now be the only one left for an address, and that failover must not wait for the drain's hold. A peer
  // that leaves gracefully still delivers, so the overlap goes on if another peer remains.
  speakerList.onPeerLost((hasLeft) => {
    if (!drain.isDraining || (hasLeft && !speakerList.isAlone)) return

    drain.finish()
    speakerList.reannouncer.request('overlapAborted')
  })

  const rejoinHold = new RejoinHold({ ...options, ...detection, clock })
  shutdown.defer(() => rejoinHold.end())

  // A speaker that cannot answer ARP lacks the capability for the roll call's socket too.
  const openSocket = options.l2Disabled ? undefined : deps.openRollCallSocket
  const split = new SplitReporter({ config, nodes, clock, log })
  const rollCall = openSocket ? startRollCall({ ...options, ...detection, rejoinHold, split, clock }, openSocket) : null
  if (rollCall) shutdown.add(rollCall)

  const lastResort = shutdown.add(new LastResortTracker({ ...options, speakerList, clock }))
  const bootDelay = options.bootDelay
    ? shutdown.add(new BootDelay({ ...options.bootDelay, ...detection, node, clock, log }))
    : null

  const parts = { ...detection, lastResort, nodes, health, linkMetadata, drain, rejoinHold, rollCall, split, responder }
  return new MembershipCoordinator({ ...parts, bootDelay, node, config, drainOnCordon, shutdown })
}

/**
 * Returns the Node address that health checks probe. For a dual-stack Node it prefers the IP family of the memberlist
 * address.
 */
function selectNodeAddress(node: Node | undefined, bindAddress: string): string {
  const family = parseIp(bindAddress)?.family
  const found = node?.addresses.find((ip) => ip.family === family) ?? node?.addresses[0]
  return found ? formatIp(found) : bindAddress
}

function createSystemDeps(): SpeakerMembershipDeps {
  return {
    clock: systemClock,
    network: createLinuxSocketFactory(),
    random: generateSecureRandom,
    openBfdFastPath: startBfdFastPath,
    readGateways: readDefaultGateways,
    openReplySocket: openArpNdpProbeSocket,
    openRollCallSocket,
    cpuLimitMillicores: readCpuLimitMillicores(),
  }
}
