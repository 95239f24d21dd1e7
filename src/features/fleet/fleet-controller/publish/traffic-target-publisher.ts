// SPDX-License-Identifier: Apache-2.0

import type { GlobalServiceEvaluation } from '../../policy/global-service-evaluation-types.ts'
import type { GlobalServiceProblem } from '../../policy/global-service-problems.ts'
import type { RemoteHostnames } from '../../policy/untrusted-remote-spec.ts'

/**
 * Pushes traffic targets to a system outside Kubernetes, such as a DNS server or a balancer. Every replica passes its
 * evaluations to its publishers, whether or not it is the leader.
 */
export type TrafficTargetPublisher = Readonly<{
  /**
   * Publishes the evaluation of the local GlobalService `namespace/name`, or null if there is no valid one. Does not
   * block.
   */
  publish(key: string, evaluation: GlobalServiceEvaluation | null): void
  /**
   * Publishes the hostnames in the remote copies of a GlobalService. `evaluation` is null if the targets of these
   * hostnames cannot be determined. Only the DNS server implements this method, because `evaluation` may be based on a
   * remote spec.
   */
  publishRemote?(key: string, remote: RemoteHostnames, evaluation: GlobalServiceEvaluation | null): void
  /** Called after each sync, once all GlobalServices have been published, even if there are none. */
  onSyncComplete?(): void
  /** Returns the problem with publishing a GlobalService, or null if there is none. */
  getProblem(key: string): GlobalServiceProblem | null
  close(): void
}>
