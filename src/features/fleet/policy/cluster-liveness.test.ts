// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  createClusterLiveness,
  explainClusterNotAlive,
  isApiServerResponding,
  isClusterAlive,
  type RemoteLeaderLeaseReadResult,
  updateClusterLiveness,
} from './cluster-liveness.ts'

/**
 * Each case has a name, one read per second, and the state after each read. Reads: `r` the Lease was renewed, `.` it
 * was not, `0` it does not exist, `x` no response, `!` access denied. States: `+` alive, `?` not known yet, `c`
 * clusterUnreachable, `r` credentialsRefused.
 */
const CASES: readonly Readonly<{ name: string; reads: string; expected: string }>[] = [
  { name: 'considers a cluster alive once its renewTime changes', reads: 'rrr', expected: '?++' },
  { name: 'tolerates one failed read', reads: 'rrxr', expected: '?+++' },
  { name: 'requires a new renewal after two failed reads', reads: 'rrxxrr', expected: '?++c?+' },
  { name: 'reports a missing Lease immediately', reads: '0', expected: 'c' },
  { name: 'reports a Lease that is never renewed after 15 s', reads: 'r...............', expected: '???????????????c' },
  {
    name: 'keeps a cluster alive while its controller is replaced within 15 s',
    reads: 'rr..............r',
    expected: '?++++++++++++++++',
  },
  { name: 'reports a cluster 15 s after its last renewal', reads: 'rr...............', expected: '?+++++++++++++++c' },
  { name: 'reports an API server that never responds', reads: 'xxx', expected: '?cc' },
  { name: 'reports rejected credentials after two denied reads', reads: 'rr!!', expected: '?++r' },
]
for (const { name, reads, expected } of CASES) {
  test(`when tracking a remote cluster's liveness by its Lease, the fleet controller ${name} (${reads})`, () => {
    let liveness = createClusterLiveness(0)
    let renewals = 0
    let observed = ''

    for (const [second, letter] of reads.split('').entries()) {
      const nowMs = second * 1000
      if (letter === 'r') renewals++
      const renewTime = letter === '0' ? '' : new Date(renewals * 1000).toISOString()
      const result: RemoteLeaderLeaseReadResult =
        letter === 'x' || letter === '!'
          ? { ok: false, isDenied: letter === '!', reason: 'no' }
          : { ok: true, renewTime, wallMs: renewals * 1000 }
      liveness = updateClusterLiveness(liveness, result, nowMs)

      const code = explainClusterNotAlive('b', liveness, nowMs)?.code
      observed += isClusterAlive(liveness, nowMs)
        ? '+'
        : code === undefined
          ? '?'
          : code === 'credentialsRefused'
            ? 'r'
            : 'c'
    }

    assert.equal(observed, expected)
  })
}

test('isApiServerResponding is true for an API server that denies access', () => {
  const denied = updateClusterLiveness(createClusterLiveness(0), { ok: false, isDenied: true, reason: '' }, 0)
  assert.equal(isApiServerResponding(denied), true)
  assert.equal(
    isApiServerResponding(
      updateClusterLiveness(createClusterLiveness(0), { ok: false, isDenied: false, reason: '' }, 0),
    ),
    false,
  )
})

const buildRenewal = (renewTime: string, wallMs: number): RemoteLeaderLeaseReadResult => ({
  ok: true,
  renewTime,
  wallMs,
})

test('updateClusterLiveness measures clock skew only from a newly observed renewal', () => {
  const old = updateClusterLiveness(createClusterLiveness(0), buildRenewal('1970-01-01T00:00:01Z', 100_000), 0)
  assert.equal(old.clockSkewMs, 0)
  assert.equal(updateClusterLiveness(old, buildRenewal('1970-01-01T01:00:00Z', 100_000), 0).clockSkewMs, 3_500_000)
})

test('explainClusterNotAlive says why the reads of an unreachable cluster fail', () => {
  const failure = { ok: false, isDenied: false, reason: 'connection refused' } as const
  const afterOneFailure = updateClusterLiveness(createClusterLiveness(0), failure, 0)
  const afterTwoFailures = updateClusterLiveness(afterOneFailure, failure, 1000)

  assert.deepEqual(explainClusterNotAlive('b', afterTwoFailures, 1000), {
    code: 'clusterUnreachable',
    message: 'Cluster b cannot be reached: connection refused',
  })
})
