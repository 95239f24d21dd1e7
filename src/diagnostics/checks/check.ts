// SPDX-License-Identifier: Apache-2.0
/** Defines a check of `metallb doctor`, its input and its possible outcomes. */

import type { KubeObject } from '../../lib/kube-object.ts'
import type { AccessProblem, AccessReport } from '../access-problems.ts'
import type { ServiceBackends } from '../backend-checks.ts'
import type { DefaultPoolWarning } from '../catalogue.ts'
import type { ControlPlaneReport } from '../control-plane-report.ts'
import type { Finding, Remediation } from '../finding.ts'
import type { LintContext } from '../lint/lint-context.ts'
import type { ComponentWorkload, RolloutState } from '../rollout.ts'
import type { ClusterOverview, DiagnosticInput } from '../status-response.ts'

/**
 * Accessor for a value that was fetched for a cluster snapshot. It throws the request's OperationalError if the fetch
 * failed.
 */
export type FetchedValueOrThrow<T> = () => T

/** Installation state that the doctor checks read from the API server. */
export type InstallationState = Readonly<{
  /** Reason why Kubernetes cannot create speaker Pods, or null if none is known to be missing for that reason. */
  speakerCreationError: FetchedValueOrThrow<Readonly<{
    reason: string
    message: string
    remediation?: Remediation
  }> | null>
  /** The kube-proxy configuration (YAML), or '' if it is not stored in the cluster. */
  kubeProxy: FetchedValueOrThrow<string>
  /** Remediations for obsolete resource kinds that earlier installations left behind. */
  obsoleteKinds: FetchedValueOrThrow<readonly Remediation[]>
  /** Error that the API server gets when it calls the admission webhooks, or null if the call succeeds. */
  webhookError: FetchedValueOrThrow<string | null>
  /** The missing permission that keeps the speakers from writing their ConfigurationStates, as the controller sees it. */
  speakerAccess?: FetchedValueOrThrow<readonly AccessProblem[]>
  /** Whether the policy against stolen tokens applies; null before Kubernetes 1.30. Absent if none was installed. */
  isGuardEnforced?: FetchedValueOrThrow<boolean | null> | undefined
  /** The access problems that are known from other sources than the ConfigurationStates. */
  accessReports?: readonly AccessReport[]
  /** The CRDs that the CLI has found to be missing. */
  missingCrds?: readonly string[]
  /** Present if the CLI has found a fleet controller. `leader` is the holder of its Lease, or null if there is none. */
  fleet?: Readonly<{
    workload: ComponentWorkload | undefined
    leader: FetchedValueOrThrow<Readonly<{ isActive: boolean; renewedAtMs: number }> | null>
  }>
}>

/** The evaluated results of the data path probes. `errors` says why results that should exist are missing. */
export type DataPathCheckInput = Readonly<{
  findings: readonly Finding[]
  notChecked: readonly string[]
  errors: readonly string[]
}>

/** Point-in-time view of the cluster that is the input of all doctor checks. */
export type ClusterSnapshot = InstallationState &
  Readonly<{
    nowMs: number
    namespace: string
    /** The rows that `metallb status` and the web UI display. */
    overview: ClusterOverview
    /** The configuration objects, as input for the lint rules. */
    lintContext: LintContext
    /** The ConfigurationState objects, or null if they could not be read. */
    states: readonly unknown[] | null
    /** The Pods and workloads of the speakers and controllers. Null or absent if the Pods could not be read. */
    rollout?: RolloutState | null
    /** Findings about Services that use a pool address that the controller did not allocate to them. */
    addressConflicts: readonly Finding[]
    /** Findings about Service annotations and labels that have no effect, usually because of a typo. */
    unknownAnnotations: readonly Finding[]
    /** The cached Services, without those of other load balancer classes. */
    serviceObjects?: readonly KubeObject[]
    /** The Services for which the leader has long seen neither an announcement nor a reason for its absence. */
    unconfirmedServices?: readonly string[]
    /** Why the default pool differs from the controller's --addresses. It is undefined without that flag. */
    defaultPoolWarnings?: readonly DefaultPoolWarning[] | undefined
    /** The Services (`namespace/name`) with externalTrafficPolicy Local. */
    localServices?: ReadonlySet<string>
    /** Whether only one of the nodes that announce a Service by BGP may report it. */
    mayBgpBeSampled?: boolean
    /** Backend Pods of a subset of the Services, keyed by `namespace/name`. */
    backends: ReadonlyMap<string, ServiceBackends>
    /** The VIPs of the API server, and the findings about Services that claim one. Absent without a VIP. */
    controlPlane?: Readonly<{ reports: readonly ControlPlaneReport[]; serviceFindings: readonly Finding[] }>
    /** The evaluated results of the speakers' data path probes. */
    dataPath?: DataPathCheckInput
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
    /** What cannot be verified by design, with the reason. It is listed but does not affect the exit status. */
    notChecked?: readonly string[]
  }>

/** One check of `metallb doctor`. */
export type DoctorCheck = Readonly<{
  /** Selects the section of `metallb status` that shows the findings. */
  group:
    | 'speakers'
    | 'cluster'
    | 'nodes'
    | 'bgp sessions'
    | 'configuration'
    | 'services'
    | 'data path'
    | 'control plane'
  /** What is checked, as a neutral noun phrase such as `BGP sessions`. It is unique among the checks. */
  subject: string
  /** While one of these inputs is unreadable, the result is unknown unless the check fails. */
  inputs?: readonly DiagnosticInput[]
  /** If this returns false, the check is not even listed, because its component is not installed. */
  isInstalled?(snapshot: ClusterSnapshot): boolean
  /** Runs the check. Throwing an OperationalError is equivalent to returning `unknown` with its message. */
  run(snapshot: ClusterSnapshot): CheckOutcome
}>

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
