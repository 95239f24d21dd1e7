// SPDX-License-Identifier: Apache-2.0
/** Defines the input of the lint rules of `metallb check`, and helpers to build their warnings. */

import type { MemberCode } from '../../fleet/problems.ts'
import type { RefusalCode } from '../../ipam/refusal.ts'
import type { Taken } from '../../ipam/taken.ts'
import type { Diagnostic } from '../../lib/diagnostic.ts'
import { type KubeObject, refOf } from '../../lib/object.ts'
import type { Range } from '../../lib/prefix.ts'
import type { Problem } from '../../lib/problem.ts'
import type { DraftModel } from '../../model/load.ts'
import type { Reporter } from '../../model/report.ts'
import type { Service } from '../../model/service.ts'
import type { CheckCode } from './codes.ts'

/** A Pod network or a Service (cluster IP) network. */
export type ClusterNetwork = Readonly<{ use: 'Pod' | 'Service'; text: string; range: Range }>

export type Subject = Readonly<{
  draft: DraftModel
  /** All valid objects, without duplicates. */
  objects: readonly KubeObject[]
  /** The valid Services of type LoadBalancer that this load balancer handles, ordered by key. */
  services: readonly Service[]
  /** The other valid Services: LoadBalancers of other classes, and any Service with spec.externalIPs. */
  others?: readonly Service[]
  networks: readonly ClusterNetwork[]
  /** Infrastructure addresses that no pool should contain. */
  taken: readonly Taken[]
  /**
   * Kinds that have an invalid object. An object of one of these kinds that seems to be missing may only be invalid.
   */
  unusable: ReadonlySet<string>
}>

/** A pure function that yields a group of lint warnings. It reports nothing if the input is insufficient to decide. */
export type CheckRule = (subject: Subject) => Iterable<Problem>

/** A lint-only code, or an allocation or fleet member error code with the same meaning. */
export type WarningCode = CheckCode | RefusalCode | MemberCode

export type WarningWords = Diagnostic<WarningCode> & Readonly<{ field: string }>

/** Builds a lint warning about a Kubernetes object. `field` is the field path as a user would write it. */
export function warning(object: KubeObject, words: WarningWords): Problem {
  return { severity: 'warning', object: refOf(object), ...words, transient: false }
}

/** Returns the valid metallb.io objects of one kind, in any API version. */
export function metallbObjects({ objects }: Subject, kind: string): readonly KubeObject[] {
  return objects.filter((object) => object.kind === kind && object.apiVersion.startsWith('metallb.io/'))
}

/**
 * Reporter that discards problems. It is used to parse fields again whose errors were reported when the configuration
 * was loaded.
 */
export const MUTE: Reporter = { error: () => {}, transient: () => {}, warning: () => {} }
