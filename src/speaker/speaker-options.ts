// SPDX-License-Identifier: Apache-2.0
import type { L2Responder } from '../l2/responder.ts'
import type { Clock } from '../lib/clock.ts'
import type { ObjectSource } from '../lib/kube-object.ts'
import type { Log } from '../lib/log.ts'
import type { AnnounceDecisionObserver } from './announce-decision-observer.ts'
import type { BgpAnnouncer } from './bgp/bgp-announcer.ts'
import type { AddressConflictStats } from './layer2/address-conflict-reporter.ts'
import type { SpeakerMembership } from './membership/membership.ts'
import type { PlanHooks } from './plan-hooks.ts'
import type { ServiceCacheOptions } from './service-cache.ts'

/** The settings of the speaker's reconciler, and the components that it drives. */
export type SpeakerOptions = Readonly<{
  source: ObjectSource
  responder: L2Responder
  log: Log
  clock?: Clock
  /** Namespace from which metallb.io objects are read. */
  namespace: string
  /** Name of the local Node. */
  node: string
  /** Value of --ignore-exclude-lb, or null if it is unset; see `getExcludeLabelEffect`. */
  ignoreExcludeLabel: boolean | null
  /** Value of --drain-on-cordon. */
  drainOnCordon: boolean
  /**
   * The memberlist. Without it, every Node is assumed to have a live speaker, as in MetalLB with memberlist disabled.
   */
  membership?: SpeakerMembership | null
  /** Whether this node is unable to reply to ARP/NDP. It is ignored if `membership` is set, which has its own copy. */
  l2Disabled?: boolean
  /**
   * Value of --prefer-ready-endpoints, true by default. It is ignored if `membership` is set, which has its own copy.
   */
  prefersReady?: boolean
  /**
   * Reads the last known good configuration, or null if there is none. It must reject promptly with an
   * OperationalError if the API server does not respond.
   */
  loadLastGoodConfig?: (() => Promise<string | null>) | undefined
  /** The BGP announcer. Without it, nothing is announced over BGP. */
  bgpAnnouncer?: BgpAnnouncer
  /** Tracks other hosts that claim addresses which this node announces. */
  conflicts?: AddressConflictStats & Pick<AnnounceDecisionObserver, 'onPlanned'>
  planHooks?: PlanHooks | undefined
}> &
  ServiceCacheOptions
