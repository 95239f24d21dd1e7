// SPDX-License-Identifier: Apache-2.0
/** Input of the rules of `check`, and helpers for their messages. */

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

/** A network of Pods or of cluster IPs. */
export type ClusterNetwork = Readonly<{ use: 'Pod' | 'Service'; text: string; range: Range }>

export type Subject = Readonly<{
  draft: DraftModel
  /** Every usable object, each once. */
  objects: readonly KubeObject[]
  /** The readable Services of type LoadBalancer that we handle, by key. */
  services: readonly Service[]
  /** The other readable Services: LoadBalancers of other classes, and any with spec.externalIPs. */
  others?: readonly Service[]
  networks: readonly ClusterNetwork[]
  /** Addresses that no pool should contain. */
  taken: readonly Taken[]
  /** Kinds with an object that could not be used. If an object of such a kind seems missing, it may only be invalid. */
  unusable: ReadonlySet<string>
}>

/** A group of warnings. Pure; reports nothing if the given files are not enough to decide. */
export type CheckRule = (subject: Subject) => Iterable<Problem>

/** A code that only `check` uses, or one that has the same meaning elsewhere. */
export type WarningCode = CheckCode | RefusalCode | MemberCode

export type WarningWords = Diagnostic<WarningCode> & Readonly<{ field: string }>

/** Returns a warning about an object. `field` is its path as a user would write it. */
export function warning(object: KubeObject, words: WarningWords): Problem {
  return { severity: 'warning', object: refOf(object), ...words, transient: false }
}

/** The usable metallb.io objects of one kind, in any version. */
export function metallbObjects({ objects }: Subject, kind: string): readonly KubeObject[] {
  return objects.filter((object) => object.kind === kind && object.apiVersion.startsWith('metallb.io/'))
}

/** Discards problems, for parsing again what was already reported when the model was loaded. */
export const MUTE: Reporter = { error: () => {}, transient: () => {}, warning: () => {} }
