// SPDX-License-Identifier: Apache-2.0
import type { InterfaceNamePattern } from '../../l2/interface-filter.ts'
import type { L2Responder } from '../../l2/responder.ts'
import type { Clock } from '../../lib/clock.ts'
import type { Log } from '../../lib/log.ts'
import type { BfdFastPath } from '../../net/bfd-fast-path.ts'
import type { LinkMonitor } from '../../net/links.ts'
import type { OpenRollCallSocket } from '../../net/roll-call-socket.ts'
import type { SocketFactory } from '../../net/socket-interfaces.ts'
import type { HealthCheckRunnerOptions } from '../health-checks/runner.ts'
import type { ProbeSenderAddressPolicy } from '../layer2/probe-sender-policy.ts'
import type { MemberlistConfig } from '../membership/config.ts'
import type { SpeakerDiscovery, SpeakerDiscoveryOptions } from '../membership/discovery.ts'
import type { MemberlistLinkOptions } from '../membership/memberlist-link.ts'
import type { BootRecord } from './boot-delay.ts'
import type { FailbackDelay } from './failback.ts'

export type SpeakerMembershipOptions = Readonly<{
  config: MemberlistConfig
  node: string
  /** Creates the discovery that finds peer speakers. */
  discover: (options: SpeakerDiscoveryOptions) => SpeakerDiscovery
  links: LinkMonitor
  /** Whether this node is unable to reply to ARP/NDP. */
  l2Disabled: boolean
  excludeInterfaces: readonly InterfaceNamePattern[]
  probeSources: Pick<ProbeSenderAddressPolicy, 'select'>
  /** Value of --health-check-annotation. */
  allowsAnyPort: boolean
  /** Value of --drain-on-cordon. */
  drainOnCordon: boolean
  /** Value of --ignore-exclude-lb. Defaults to unset. */
  ignoreExcludeLabel?: boolean | null
  /** Value of --l2-failback. By default, failback is immediate. */
  failback?: FailbackDelay
  /** Null or absent if the node needs no boot delay. */
  bootDelay?: BootRecord | null
  /** Value of --prefer-ready-endpoints, true by default. */
  prefersReady?: boolean
  /** Whether messages may name the Helm values of the ordinary speaker (true by default). */
  hasChartValues?: boolean
  log: Log
  /** The ARP/NDP responder. While there are other members, a watchdog stops it if the event loop stalls. */
  responder: L2Responder
  /** Catches up with the Kubernetes objects after a link outage; see `ObjectSource.refresh`. */
  refreshObjects(): Promise<void>
  /** System dependencies that tests replace. Defaults to the real clock and network. */
  deps?: SpeakerMembershipDeps
}>

/**
 * The system dependencies of the speaker's memberlist components: clock, network, randomness and the native thread that
 * sends BFD packets.
 */
export type SpeakerMembershipDeps = Readonly<{
  clock: Clock
  network: SocketFactory
  random(): number
  openBfdFastPath(): BfdFastPath
  openReplySocket: MemberlistLinkOptions['openSocket']
  /** Without it, the speaker takes no part in the roll call. */
  openRollCallSocket?: OpenRollCallSocket
  readGateways: MemberlistLinkOptions['readGateways']
  /** The CPU limit of this process, if it has one. */
  cpuLimitMillicores?: number | null
  /** Creates the health check probe. Defaults to an HTTP probe. */
  createProbe?: HealthCheckRunnerOptions['createProbe']
}>
