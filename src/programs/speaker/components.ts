// SPDX-License-Identifier: Apache-2.0
/** Defines the components of a running speaker, as passed to the code that reports their state. */
import type { L2Responder } from '../../l2/responder.ts'
import type { InterfaceNamePattern } from '../../l2/scan.ts'
import type { LinkMonitor } from '../../lib/net.ts'
import type { ConnectionForwarding } from './connections/open-connections.ts'
import type { AddressConflictReporter } from './layer2/conflicts.ts'
import type { L2Prober } from './look/second-look.ts'
import type { MacResolver } from './look/stations.ts'
import type { MembershipComponents } from './ring/open-membership.ts'
import type { BgpSessionReconciler } from './routers/peering.ts'
import type { Speaker } from './speaker.ts'

/** The speaker components whose state is reported to the API server. */
export type SpeakerComponents = Readonly<{
  speaker: Speaker
  responder: Pick<L2Responder, 'findUnusable'>
  membership: MembershipComponents | null
  bgpAnnouncer: BgpSessionReconciler
  conflicts: AddressConflictReporter
  /** Connection forwarding, or null if it is disabled. */
  forwarding: ConnectionForwarding | null
  /** Resolves which hosts on the local links reply to ARP/NDP for an address. */
  macResolver: MacResolver
  l2Prober: L2Prober
  links: LinkMonitor
  excludeInterfaces: readonly InterfaceNamePattern[]
}>
