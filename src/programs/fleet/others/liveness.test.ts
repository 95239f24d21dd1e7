// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { accessProblem, afterReading, isAlive, isAnswering, type LeaseReading, unread } from './liveness.ts'

/**
 * Each case has a name, one read per second, and the state after each read. Reads: `r` the Lease was renewed, `.` it
 * was not, `0` it does not exist, `x` no response, `!` access denied. States: `+` alive, `?` not known yet, `c`
 * clusterUnreachable, `r` credentialsRefused.
 */
const CASES: readonly (readonly [string, string, string])[] = [
  ['considers a cluster alive once its renewTime changes', 'rrr', '?++'],
  ['tolerates one failed read', 'rrxr', '?+++'],
  ['requires a new renewal after two failed reads', 'rrxxrr', '?++c?+'],
  ['reports a missing Lease immediately', '0', 'c'],
  ['reports a Lease that is never renewed after 15 s', 'r...............', '???????????????c'],
  ['keeps a cluster alive while its controller is replaced within 15 s', 'rr..............r', '?++++++++++++++++'],
  ['reports a cluster 15 s after its last renewal', 'rr...............', '?+++++++++++++++c'],
  ['reports an API server that never responds', 'xxx', '?cc'],
  ['reports rejected credentials after two denied reads', 'rr!!', '?++r'],
]
for (const [name, readings, expected] of CASES) {
  test(`updateClusterLiveness ${name} (${readings})`, () => {
    let liveness = unread(0)
    let renewals = 0
    let seen = ''
    for (const [second, letter] of readings.split('').entries()) {
      const nowMs = second * 1000
      if (letter === 'r') renewals++
      const renewTime = letter === '0' ? '' : new Date(renewals * 1000).toISOString()
      const reading: LeaseReading =
        letter === 'x' || letter === '!'
          ? { ok: false, refused: letter === '!', why: 'no' }
          : { ok: true, renewTime, wallMs: renewals * 1000 }
      liveness = afterReading(liveness, reading, nowMs)
      const code = accessProblem('b', liveness, nowMs)?.code
      seen += isAlive(liveness, nowMs) ? '+' : code === undefined ? '?' : code === 'credentialsRefused' ? 'r' : 'c'
    }
    assert.equal(seen, expected)
  })
}

test('isApiServerResponding is true for an API server that denies access', () => {
  const refused = afterReading(unread(0), { ok: false, refused: true, why: '' }, 0)
  assert.equal(isAnswering(refused), true)
  assert.equal(isAnswering(afterReading(unread(0), { ok: false, refused: false, why: '' }, 0)), false)
})

const at = (renewTime: string, wallMs: number): LeaseReading => ({ ok: true, renewTime, wallMs })

test('updateClusterLiveness measures clock skew only from a newly observed renewal', () => {
  const old = afterReading(unread(0), at('1970-01-01T00:00:01Z', 100_000), 0)
  assert.equal(old.clockMs, 0)
  assert.equal(afterReading(old, at('1970-01-01T01:00:00Z', 100_000), 0).clockMs, 3_500_000)
})
