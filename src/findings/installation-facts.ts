// SPDX-License-Identifier: Apache-2.0
import type { AccessProblem } from './access-problems.ts'
import type { Remediation } from './finding.ts'

/** A value, or the reason why it is unreadable. */
export type Lookup<T> = Readonly<{ value: T } | { error: string }>

/** The facts about the installation in the controller's report. Each one costs it a request or a dry run. */
export type InstallationFacts = Readonly<{
  /** The kube-proxy configuration (YAML), or '' if the cluster does not store it. */
  kubeProxy: Lookup<string>
  /** Remediations for obsolete resource kinds that earlier installations left behind. */
  obsoleteKinds: Lookup<readonly Remediation[]>
  /** Error that the API server gets when it calls the admission webhooks, or null if the call succeeds. */
  webhookError: Lookup<string | null>
  /**
   * The missing permission that keeps the speakers from writing their ConfigurationStates, as the controller sees it.
   */
  speakerAccess: Lookup<readonly AccessProblem[]>
  /** Whether the policy against stolen tokens applies; null before Kubernetes 1.30. Absent if none was installed. */
  isGuardEnforced?: Lookup<boolean | null>
}>
