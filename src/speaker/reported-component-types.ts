// SPDX-License-Identifier: Apache-2.0
/** Defines the components of a running speaker, as passed to the code that reports their state. */

import type { InterfaceNamePattern } from '../l2/interface-filter.ts'
import type { L2Responder } from '../l2/responder.ts'
import type { LinkMonitor } from '../net/links.ts'
import type { BgpSessionReconciler } from './bgp/session-reconciler.ts'
import type { DataPathProber } from './data-path-probe/prober.ts'
import type { L2Prober } from './l2-probe/prober.ts'
import type { ProbeReplySenderIdentifier } from './l2-probe/reply-sender-identifier.ts'
import type { AddressConflictReporter } from './layer2/address-conflict-reporter.ts'
import type { MembershipComponents } from './membership/setup.ts'
import type { NftablesComponents } from './nftables/setup.ts'
import type { Speaker } from './reconciler.ts'
import type { DataPathReporter } from './status/data-path-reporter.ts'

/** The speaker components whose state is reported to the API server. */
export type SpeakerComponents = Readonly<{
  speaker: Speaker
  responder: Pick<L2Responder, 'findUnusable'>
  /** Whether this process is not permitted to answer ARP and NDP requests. */
  l2Disabled: boolean
  membership: MembershipComponents | null
  bgpAnnouncer: BgpSessionReconciler
  conflicts: AddressConflictReporter
  /** The features that write nftables rules, or null if none is enabled. */
  nftables: NftablesComponents | null
  /** Resolves which hosts on the local links reply to ARP/NDP for an address. */
  macResolver: ProbeReplySenderIdentifier
  l2Prober: L2Prober
  dataPathProber: DataPathProber
  dataPathReporter: DataPathReporter
  links: LinkMonitor
  excludeInterfaces: readonly InterfaceNamePattern[]
}>
