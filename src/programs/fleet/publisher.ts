// SPDX-License-Identifier: Apache-2.0

import type { FleetOutcome } from '../../fleet/outcome-types.ts'
import type { RemoteHostnames } from '../../fleet/remote-spec.ts'
import type { ServiceProblem } from '../../fleet/service-problems.ts'

/**
 * Tells something outside of Kubernetes where to send clients: a DNS server, or a balancer. Every replica hands its decisions
 * to its publishers, whether it holds the Lease or not.
 */
export type Publisher = Readonly<{
  /** Takes what was decided about our own GlobalService `namespace/name`; null: we have no valid one. Returns at once. */
  take(key: string, outcome: FleetOutcome | null): void
  /**
   * Takes the hostnames in remote copies of a GlobalService. `outcome` may rest on a remote spec, so only the DNS server has this
   * method; null: we cannot tell where these hostnames lead.
   */
  takeRemote?(key: string, remote: RemoteHostnames, outcome: FleetOutcome | null): void
  /** All GlobalServices were taken, or there are none. Called after each round of decisions. */
  settled?(): void
  /** What is wrong with the publication of this GlobalService; null: nothing. */
  problemOf(key: string): ServiceProblem | null
  close(): void
}>
