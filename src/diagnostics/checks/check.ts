// SPDX-License-Identifier: Apache-2.0
/** Defines a check of `metallb doctor`, its input and its possible outcomes. */

import type { TopicFindings } from '../../findings/controller-findings.ts'
import type { CheckGroup, Finding } from '../../findings/finding.ts'
import type { NotAnnouncedEntry } from '../../findings/not-announced-report.ts'
import type { KubeObject } from '../../lib/kube-object.ts'
import type { LintContext } from '../../lint/lint-context.ts'
import type { ClusterFacts } from '../cluster-facts.ts'
import type { ClusterOverview, DiagnosticInput } from '../status-response.ts'

/** For each input, the fields of the snapshot that look healthy while that input is unreadable. */
type FieldsByInput = Readonly<{
  ControllerReport: 'backends' | 'certificate' | 'controllerFindings' | 'controlPlane' | 'isGuardEnforced'
  ConfigurationState: 'dataPath'
  Deployment: 'fleet'
}>

/** Point-in-time view of the cluster for a check that declares the inputs `Declared`. */
export type ClusterSnapshot<Declared extends DiagnosticInput = never> = Omit<
  FullSnapshot,
  FieldsByInput[Exclude<keyof FieldsByInput, Declared>]
>

/** What features add to the snapshot. A feature declares its own fields by module augmentation. */
export interface FeatureSnapshot {
  /** The failed ARP/NDP probes by `CODE ADDRESS`: the message without the address, and the probing node. */
  readonly probeFailures?: ReadonlyMap<string, Readonly<{ message: string; from: string }>>
}

/** The input of all doctor checks together. */
export type FullSnapshot = ClusterFacts &
  FeatureSnapshot &
  Readonly<{
    nowMs: number
    namespace: string
    /** The rows that `metallb status` and the web UI display. */
    overview: ClusterOverview
    /** The configuration objects, as input for the lint rules. */
    lintContext: LintContext
    /** Findings about Services that use a pool address that the controller did not allocate to them. */
    addressConflicts: readonly Finding[]
    /** Findings about annotations, labels and source ranges of Services that lack their effect. */
    ineffectiveSettings: readonly Finding[]
    /** The cached Services, without those of other load balancer classes. */
    serviceObjects?: readonly KubeObject[]
    /** The Services for which the leader has long seen neither an announcement nor a reason for its absence. */
    unconfirmedServices?: readonly string[]
    /**
     * Why each Service is not announced, keyed by `namespace/name`. Services with the same cause have equal entries.
     */
    notAnnounced?: ReadonlyMap<string, NotAnnouncedEntry>
    /** The findings that the leading controller has published. */
    controllerFindings?: readonly TopicFindings[]
    /** The Services (`namespace/name`) with externalTrafficPolicy Local. */
    localServices?: ReadonlySet<string>
    /** Whether only one of the nodes that announce a Service by BGP may report it. */
    mayBgpBeSampled?: boolean
    /**
     * The webhook serving certificate, or null without webhooks. `secret` is '' if the certificate files are managed
     * externally.
     */
    certificate: Readonly<{ endMs: number; secret: string }> | null
  }>

/**
 * What a check returns.
 * - `findings` and `summary`: it ran. The summary states what was observed, such as `0 of 3 established`, and must be
 *   true whether the check passes or fails.
 * - `notApplicable`: there is nothing to check, for example because the feature is off.
 * - `unknown`: it should have run but could not.
 */
export type CheckOutcome = (
  | Readonly<{ findings: readonly Finding[]; summary: string }>
  | Readonly<{ notApplicable: string }>
  | Readonly<{ unknown: string }>
) &
  Readonly<{
    /** What was not verified in this cluster, in one short sentence each. It does not affect the exit status. */
    notChecked?: readonly string[]
    /** Says that the check ran but proves nothing about some objects. Only `doctor` counts that as unknown. */
    inconclusive?: Finding
    /** What the check cannot see in any cluster. It is listed only with `-v`. */
    limits?: readonly string[]
    /** A few words for the summary of a healthy `doctor`, such as `3 BGP sessions established`. */
    verified?: string
  }>

/** One check of `metallb doctor`. */
export type DoctorCheck<Declared extends DiagnosticInput = never> = Readonly<{
  group: CheckGroup
  /** What is checked, as a neutral noun phrase such as `BGP sessions`. It is unique among the checks. */
  subject: string
  /** While one of these inputs is unreadable, the result is unknown unless the check fails. */
  inputs?: readonly DiagnosticInput[]
  /** If this returns false, the check is not even listed, because its component is not installed. */
  isInstalled?: (snapshot: ClusterSnapshot<Declared>) => boolean
  run: (snapshot: ClusterSnapshot<Declared>) => CheckOutcome
}>

/**
 * Defines a check that reads fields of `FieldsByInput`. Reading a field without declaring its input is a type error.
 */
export function defineCheck<const Declared extends DiagnosticInput>(
  check: NoInfer<DoctorCheck<Declared>> & Readonly<{ inputs: readonly Declared[] }>,
): DoctorCheck {
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- runDoctorChecks passes a FullSnapshot to every check
  return check as unknown as DoctorCheck
}

/** Returns the outcome of a check that needs an input which could not be read. */
export function reportUnreadable({ unreadable }: ClusterOverview, input: DiagnosticInput): CheckOutcome {
  return { unknown: unreadable?.[input] ?? `the ${input}s of the cluster could not be read` }
}

/** Returns the outcome of a check whose summary is `passed` if there are no findings, and `failed` otherwise. */
export function summarizeFindings(
  findings: readonly Finding[],
  { passed, failed }: Readonly<{ passed: string; failed: string }>,
): CheckOutcome {
  return { findings, summary: findings.length === 0 ? passed : failed }
}

/** Returns why checks of Layer 2 do not apply, or null if they do. */
export function explainLayer2Unused({ lintContext }: ClusterSnapshot): string | null {
  return lintContext.draft.l2.length === 0 ? 'no L2Advertisement is in use' : null
}

/** Returns why checks of BGP do not apply, or null if they do. */
export function explainBgpUnused({ lintContext }: ClusterSnapshot): string | null {
  return lintContext.draft.model.peers.length === 0 ? 'no BGPPeer is in use' : null
}
