// SPDX-License-Identifier: Apache-2.0
/**
 * Handles manifests that are unrendered templates. Their objects are skipped, because their values are substituted
 * later. References to skipped objects must not be reported as missing.
 */
import type { Problem } from '../lib/config-problem.ts'
import { METALLB_KINDS } from '../manifests/validate-against-crd.ts'
import type { ConfigProblemCode } from '../model/config/problem-codes.ts'

/**
 * Returns the kinds of the objects that were skipped as unrendered templates. A template that could not be parsed may
 * contain any kind.
 */
export function findUnrenderedTemplateKinds(problems: readonly Problem[]): ReadonlySet<string> {
  const kinds = new Set(problems.filter(({ code }) => code === 'unrendered').map(({ object }) => object.kind))
  const hasUnknownKind = kinds.has('')
  return hasUnknownKind ? new Set([...kinds, ...METALLB_KINDS, 'Secret']) : kinds
}

/** Maps each problem code for a dangling reference to the kind of the missing object. */
const MISSING_KIND_BY_CODE: Readonly<Record<string, string>> = {
  unknownPool: 'IPAddressPool',
  unknownPeer: 'BGPPeer',
  unknownCommunity: 'Community',
  unknownBfdProfile: 'BFDProfile',
  unknownSecret: 'Secret',
} satisfies Partial<Record<ConfigProblemCode, string>>

/**
 * Returns true if the problem reports a missing object whose kind is in `skippedKinds`. The object may then exist in a
 * manifest that was skipped or is invalid.
 */
export function mayReferToUnrenderedTemplate({ code }: Problem, skippedKinds: ReadonlySet<string>): boolean {
  const kind = MISSING_KIND_BY_CODE[code]
  return kind !== undefined && skippedKinds.has(kind)
}
