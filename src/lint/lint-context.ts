// SPDX-License-Identifier: Apache-2.0
/** Defines the input of the lint rules of `metallb check`, and helpers to build their warnings. */

import type { FindingCode } from '../findings/catalogue.ts'
import type { ExcludedAddress } from '../ipam/infrastructure-addresses.ts'
import type { Problem } from '../lib/config-problem.ts'
import type { Diagnostic } from '../lib/diagnostic.ts'
import { type KubeObject, toObjectRef } from '../lib/kube-object.ts'
import type { LoadedConfig } from '../model/config/load-config.ts'
import type { ProblemReporter } from '../model/config/problem-collector.ts'
import type { Service } from '../model/service/service.ts'
import type { IpRange } from '../net/prefix.ts'

/** A Pod network or a Service (cluster IP) network. */
export type ClusterNetwork = Readonly<{ use: 'Pod' | 'Service'; text: string; range: IpRange }>

export type LintContext = Readonly<{
  draft: LoadedConfig
  /** All valid objects, without duplicates. */
  objects: readonly KubeObject[]
  /** The valid Services of type LoadBalancer that this load balancer handles. `check` orders them by key. */
  services: readonly Service[]
  /** The other valid Services: LoadBalancers of other classes, and any Service with spec.externalIPs. */
  others?: readonly Service[]
  networks: readonly ClusterNetwork[]
  /** Infrastructure addresses that no pool should contain. */
  taken: readonly ExcludedAddress[]
  /** Addresses for which other hosts have answered probes. */
  answered?: readonly ExcludedAddress[]
  /**
   * Kinds that have an invalid object. An object of one of these kinds that seems to be missing may only be invalid.
   */
  invalidKinds: ReadonlySet<string>
}>

/** A pure function that yields a group of lint warnings. It reports nothing if the input is insufficient to decide. */
export type LintRule = (subject: LintContext) => Iterable<Problem>

export type LintWarningDetails = Diagnostic<FindingCode> & Readonly<{ field: string }>

/** Builds a lint warning about a Kubernetes object. `field` is the field path as a user would write it. */
export function buildLintWarning(object: KubeObject, details: LintWarningDetails): Problem {
  return { severity: 'warning', object: toObjectRef(object), ...details, transient: false }
}

/** Returns the valid metallb.io objects of one kind, in any API version. */
export function listMetallbObjects({ objects }: Pick<LintContext, 'objects'>, kind: string): readonly KubeObject[] {
  return objects.filter((object) => object.kind === kind && object.apiVersion.startsWith('metallb.io/'))
}

/**
 * A reporter that discards problems. The lint rules use it when they parse a field again, because the errors of that
 * field were reported when the configuration was loaded.
 */
export const NOOP_PROBLEM_REPORTER: ProblemReporter = { error: () => {}, transient: () => {}, warning: () => {} }
