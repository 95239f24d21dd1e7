// SPDX-License-Identifier: Apache-2.0
import type { Manifest } from '../../framework/apiserver/api-client.ts'
import type { BenchCluster, BenchService } from './cluster.ts'
import type { EventResult } from './figures.ts'
import type { Variant } from './variants.ts'

/** `measure` causes the event in a healthy cluster, and returns what the clients saw. */
type BenchEvent = Readonly<{ name: string; measure(): Promise<EventResult> }>

/** What the benchmarks of Layer 2, of BGP and with an ingress controller differ in. */
export type BenchProtocol = Readonly<{
  name: string
  title: string
  services: readonly BenchService[]
  /** The metallb.io objects besides the pool. */
  configuration: readonly Manifest[]
  /** The events that each variant runs unless some are named. A variant that is absent does not run. */
  events: Readonly<Partial<Record<Variant, readonly string[]>>>
  /** Skips the rollout after the installation of the chart, which makes the memory of speakers comparable. */
  keepsFirstSpeakers?: boolean
  /** Installs the programs that only this protocol needs. It runs outside the sandbox. */
  install?(): void
  /** Adds what the protocol needs to the network, and returns all events in their order. */
  prepare(cluster: BenchCluster): Promise<readonly BenchEvent[]>
}>
