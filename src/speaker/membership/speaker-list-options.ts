// SPDX-License-Identifier: Apache-2.0
import type { Memberlist } from '../../gossip/memberlist.ts'
import type { L2Responder } from '../../l2/responder.ts'
import type { Clock } from '../../lib/clock.ts'
import type { Log } from '../../lib/log.ts'
import type { BfdFailureDetectorOptions } from './bfd-failure-detector.ts'
import type { SpeakerDiscovery } from './discovery.ts'

export type SpeakerListOptions = Readonly<{
  node: string
  /** UDP port of the local BFD failure detector, or 0 if it is disabled. */
  bfdPort: number
  /** Random ID that is unique to this process. */
  instanceId: string
  openGossip(meta: Uint8Array): Promise<Memberlist>
  createSessions: BfdFailureDetectorOptions['createSessions']
  network: BfdFailureDetectorOptions['network']
  link: BfdFailureDetectorOptions['link']
  graceMs?: BfdFailureDetectorOptions['graceMs']
  discovery: SpeakerDiscovery
  /** Returns the MAC address of a member from the kernel's neighbor table, or null if there is no entry. */
  lookUpMac(address: string): string | null
  clock: Clock
  log: Log
  responder: Pick<L2Responder, 'reannounce' | 'repeatOnce'>
}>
