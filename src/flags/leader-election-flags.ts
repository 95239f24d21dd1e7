// SPDX-License-Identifier: Apache-2.0
/** Defines and validates the controller's --leader-elect-* flags, which have the names and defaults of Kubernetes. */
import type { LeaderElectionTiming } from '../kube/leader-election-fsm.ts'
import { defineDurationFlag } from './flag-types.ts'
import { createFlagError, type FlagValues } from './parse.ts'

/** Standby replicas wait at most a minute for a Lease, whatever duration it has. */
const RANGE = { min: '100ms', max: '1m' }

export const LEADER_ELECTION_FLAGS = {
  'leader-elect-lease-duration': defineDurationFlag({
    help: 'how long standby replicas wait after the last renewal of the Lease before they take over',
    defaultValue: '15s',
    ...RANGE,
  }),
  'leader-elect-renew-deadline': defineDurationFlag({
    help: 'how long the leader keeps leading without a successful renewal; a write to the Lease may take half of this',
    defaultValue: '10s',
    ...RANGE,
  }),
  'leader-elect-retry-period': defineDurationFlag({
    help: 'interval at which the leader renews the Lease',
    defaultValue: '2s',
    ...RANGE,
  }),
}

/**
 * Returns the values of the --leader-elect-* flags. Throws an OperationalError with code `badFlag` for a combination
 * that client-go's NewLeaderElector also rejects.
 */
export function readLeaderElectionTiming(flags: FlagValues<typeof LEADER_ELECTION_FLAGS>): LeaderElectionTiming {
  const leaseDurationMs = flags['leader-elect-lease-duration']
  const renewDeadlineMs = flags['leader-elect-renew-deadline']
  const retryPeriodMs = flags['leader-elect-retry-period']

  if (retryPeriodMs === 0) throw createFlagError('--leader-elect-retry-period must be greater than 0')
  if (renewDeadlineMs <= 1.2 * retryPeriodMs) {
    throw createFlagError(
      `--leader-elect-renew-deadline (${renewDeadlineMs / 1000}s) must be greater than 1.2 times --leader-elect-retry-period (${retryPeriodMs / 1000}s)`,
    )
  }
  if (leaseDurationMs <= renewDeadlineMs) {
    throw createFlagError(
      `--leader-elect-lease-duration (${leaseDurationMs / 1000}s) must be greater than --leader-elect-renew-deadline (${renewDeadlineMs / 1000}s)`,
    )
  }

  return { leaseDurationMs, renewDeadlineMs, retryPeriodMs }
}
