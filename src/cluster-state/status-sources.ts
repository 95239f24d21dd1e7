// SPDX-License-Identifier: Apache-2.0
/** Defines the input of `status`, `doctor` and `explain`. */

import type { V1NetworkPolicy } from '@kubernetes/client-node'
import type { FullSnapshot } from '../diagnostics/checks/check.ts'
import type { ClusterFacts } from '../diagnostics/cluster-facts.ts'
import type { OnDemandDataPathProbes } from '../findings/data-path-result.ts'
import type { Json } from '../lib/kube-json.ts'
import type { ServiceL2StatusStatus } from '../model/resources.generated.ts'
import type { Endpoint } from '../model/service/endpoint-slice.ts'
import type { SpeakerCachedService } from '../model/service/service.ts'
import type { ClusterView } from './cluster-view.ts'

export type StatusSources = Readonly<{
  view: ClusterView
  cluster: ClusterFacts
  /** Returns the identity of the current leader, or null if there is none. */
  leader(): string | null
  /** Returns the expiry and Secret of the webhook certificate. Null without webhooks. */
  certificate(): FullSnapshot['certificate']
  nowMs: number
  /** Resolves to null if the policies are unknown. Called only for the namespaces in which a probe has failed. */
  listNetworkPolicies(namespace: string): Promise<readonly Json<V1NetworkPolicy>[] | null>
  /** Resolves to false if the cluster has no other kinds of network policies, such as Cilium's or Calico's. */
  mayHavePluginPolicies(): Promise<boolean>
  /** Resolves to the endpoints of each Service, in the same order, or to null if they cannot be read. */
  fetchEndpoints(services: readonly SpeakerCachedService[]): Promise<readonly (readonly Endpoint[])[] | null>
  /** The status of each ServiceL2Status. */
  l2Statuses?: readonly ServiceL2StatusStatus[]
  /** Overrides `mayBgpStatusesBeSampled`, whose result is wrong if only some of the Services have been read. */
  isBgpSampled?: boolean
  /** The results of `doctor --probe`, which replace those that the speakers have published. */
  onDemandProbes?: OnDemandDataPathProbes
}>
