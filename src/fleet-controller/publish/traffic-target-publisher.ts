// SPDX-License-Identifier: Apache-2.0

import type { GlobalServiceEvaluation } from '../../fleet/global-service-evaluation-types.ts'
import type { GlobalServiceProblem } from '../../fleet/global-service-problems.ts'
import type { RemoteHostnames } from '../../fleet/untrusted-remote-spec.ts'

/**
 * Pushes traffic targets to a system outside Kubernetes, such as a DNS server or a balancer. Every replica passes its
 * evaluations to its publishers, whether or not it is the leader.
 */
export type TrafficTargetPublisher = Readonly<{
  /**
   * Publishes the traffic targets of the local GlobalService `namespace/name` to DNS or HAProxy. The evaluation is null
   * if there is no valid one. Does not block.
   */
  publish(key: string, evaluation: GlobalServiceEvaluation | null): void
  /**
   * Publishes the hostnames that a GlobalService has in remote clusters. `evaluation` is null if the targets of these
   * hostnames cannot be determined. It may be based on a remote spec, so only the DNS server implements this method.
   */
  publishRemote?(key: string, remote: RemoteHostnames, evaluation: GlobalServiceEvaluation | null): void
  /**
   * Called after each reconcile pass, once all GlobalServices have been passed to this DNS or HAProxy publisher, even
   * if there are none.
   */
  onSyncComplete?(): void
  /** Returns the problem that prevents publishing a GlobalService through DNS or HAProxy, or null if there is none. */
  getProblem(key: string): GlobalServiceProblem | null
  close(): void
}>
