// SPDX-License-Identifier: Apache-2.0

import type { FleetOutcome } from '../../fleet/outcome-types.ts'
import type { RemoteHostnames } from '../../fleet/remote-spec.ts'
import type { ServiceProblem } from '../../fleet/service-problems.ts'

/**
 * Pushes traffic targets to a system outside Kubernetes, such as a DNS server or a balancer. Every replica passes its
 * evaluations to its publishers, whether or not it is the leader.
 */
export type Publisher = Readonly<{
  /**
   * Publishes the evaluation of the local GlobalService `namespace/name`, or null if there is no valid one. Does not
   * block.
   */
  take(key: string, outcome: FleetOutcome | null): void
  /**
   * Publishes the hostnames in the remote copies of a GlobalService. `evaluation` may be based on a remote spec, so
   * only the DNS server implements this method. It is null if the targets of these hostnames cannot be determined.
   */
  takeRemote?(key: string, remote: RemoteHostnames, outcome: FleetOutcome | null): void
  /** Called after each sync, once all GlobalServices have been published, even if there are none. */
  settled?(): void
  /** Returns the problem with publishing a GlobalService, or null if there is none. */
  problemOf(key: string): ServiceProblem | null
  close(): void
}>
