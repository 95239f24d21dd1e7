// SPDX-License-Identifier: Apache-2.0
import type { Manifest } from '../../framework/apiserver/api-client.ts'
import type { BenchCluster, BenchService } from './cluster.ts'
import type { EventResult, Variant } from './figures.ts'

/** `measure` causes the event in a healthy cluster, and returns what the clients saw. */
type BenchEvent = Readonly<{ name: string; measure(): Promise<EventResult> }>

/** What the benchmarks of Layer 2 and BGP differ in. */
export type BenchProtocol = Readonly<{
  name: string
  title: string
  services: readonly BenchService[]
  /** The metallb.io objects besides the pool. */
  configuration: readonly Manifest[]
  /** The events that each variant runs unless some are named. */
  events: Readonly<Record<Variant, readonly string[]>>
  /** Adds what the protocol needs to the network, and returns all events in their order. */
  prepare(cluster: BenchCluster): Promise<readonly BenchEvent[]>
}>
