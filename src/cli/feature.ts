// SPDX-License-Identifier: Apache-2.0
/** Defines what an optional feature can add to the CLI. features.ts lists the features. */

import type { Command } from 'commander'
import type { ClusterView } from '../cluster-state/cluster-view.ts'
import type { AddressProbeExplainer } from '../cluster-state/responses/explain-types.ts'
import type { OnDemandDataPathProbes } from '../findings/data-path-result.ts'
import type { FlagSet } from '../flags/parse.ts'
import type { Problem } from '../lib/config-problem.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import type { LintRule } from '../lint/lint-context.ts'
import type { Endpoint } from '../model/service/endpoint-slice.ts'
import type { Service } from '../model/service/service.ts'
import type { ClusterState } from '../plan/planner-input.ts'
import type { Cluster } from './cluster/cluster.ts'

/** The headings in `--help` for the commands of the core and of features. They say what a command does to a cluster. */
export const HELP_GROUP = {
  inspect: 'Inspect a cluster, without changing it:',
  change: 'Change a cluster:',
  manifests: 'Prepare manifests, without applying them:',
  node: 'On a node:',
} as const

/** The effect that a feature's objects would have in a cluster. */
export type ManifestEffects = Readonly<{
  problems: readonly Problem[]
  /** Returns the Service as the feature's controller would change it, or the same object if it would not. */
  mutateService(service: Service): Service
}>

/** A node of a balanced Service. `percent` is its share of the new flows that reach its subnet. */
export type NodeShare = Readonly<{ node: string; readyPods: number; percent: number }>

/** `problems` prevent a drain unless it is forced. `notChecked` names what could not be verified, and why. */
export type DrainCheckResult = Readonly<{ problems: readonly string[]; notChecked: readonly string[] }>

/**
 * The export of src/features/NAME/cli.ts. `--help` loads that file, so the feature's commands import their code on
 * demand. To avoid an import cycle, a feature must not import anything, not even a type, from code that reads the list
 * of features. `define` receives that list as an argument instead.
 */
export type CliFeature = Readonly<{
  commands?: Readonly<{
    helpGroup: (typeof HELP_GROUP)[keyof typeof HELP_GROUP]
    define(features: readonly CliFeature[]): Command[]
  }>
  /** Evaluates the feature's objects for `check` and `simulate`. */
  evaluateManifests?(objects: readonly KubeObject[]): ManifestEffects
  /** Predicts for `simulate` how a Service is balanced. */
  simulateShares?(service: Service, endpoints: readonly Endpoint[], state: ClusterState): readonly NodeShare[]
  /** An additional rule of `check`. */
  lintRule?: LintRule
  /**
   * Implements `doctor --probe`. `service` is the argument of that option. `remark` in the result tells the user what
   * succeeded.
   */
  probeServices?: (
    cluster: Cluster,
    view: ClusterView,
    service: string | true,
  ) => Promise<Readonly<{ onDemandProbes: OnDemandDataPathProbes; remark: string | null }>>
  /** Checks the nodes that would take over the Layer 2 addresses of a node. Throws an OperationalError if it cannot. */
  checkDrain?: (cluster: Cluster, node: string) => Promise<DrainCheckResult>
  /** Probes an address for `explain address`. Throws an OperationalError if no probe was sent. */
  probeAddress?: (cluster: Cluster, address: string) => Promise<AddressProbeExplainer>
  /** The feature's flags of any daemon, whose values a support bundle may contain. */
  daemonFlags?: FlagSet
}>
