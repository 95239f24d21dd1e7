// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ConnectionLimiter, getSourceKey } from './connection-limiter.ts'

const SOURCE_CASES: readonly (readonly [string, string, string])[] = [
  ['IPv4', '192.0.2.1', '192.0.2.1'],
  ['IPv4-mapped IPv6 from a dual-stack socket', '::ffff:192.0.2.1', '192.0.2.1'],
  ['global IPv6, reduced to its /64', '2001:db8:1:2:3:4:5:6', '2001:db8:1:2::'],
  ['link-local IPv6 with a zone', 'fe80::1%eth0', 'fe80::'],
  ['a Unix socket without an address', '', ''],
]
for (const [name, address, source] of SOURCE_CASES) {
  test(`getSourceKey derives the client key for ${name}`, () => assert.equal(getSourceKey(address), source))
}

/**
 * Space-separated connection events. `a1` is the first connection from source a. Each `+` raises its trust level, and
 * `:n` sets its size.
 */
type Step = string
const CASES: readonly (readonly [string, Step, string])[] = [
  ['evicts nothing within the limit', 'a1 b1 c1 d1', ''],
  ['evicts the oldest connection of the source that has the most', 'a1 b1 b2 c1 d1', 'b1'],
  ['counts a new connection toward its source', 'a1 b1 b2 a2 a3', 'a1'],
  ['evicts the oldest connection if every source has one', 'a1 b1 c1 d1 e1', 'a1'],
  ['keeps evicting from the largest source as connections arrive', 'a1 a2 a3 a4 b1 b2 c1', 'a1 a2 a3'],
  ['keeps trusted connections while untrusted ones exist', 'a1+ a2+ b1 c1 d1', 'b1'],
  ['evicts a trusted connection if all others have a higher trust level', 'a1+ a2+ b1++ c1++ d1', 'a1'],
  ['admits a new connection even if all others are trusted', 'a1+ a2+ b1+ c1+ d1', 'a1'],
  ['evicts an untrusted connection when the next one arrives', 'a1+ a2+ b1+ c1+ d1 e1', 'a1 d1'],
  ['honors a trust level that was raised later', 'a1 b1 c1 d1 a1+ e1', 'b1'],
  ['evicts the connection with the largest cost', 'a1 b1:2 c1 d1', 'b1'],
  ['evicts an idle connection before a recently active one', 'b1 b2 a1 c1 b1 d1', 'b2'],
  ['evicts a connection that grows beyond the remaining budget', 'a1 b1 c1 b1:3', 'b1'],
  ['evicts untrusted connections when a trusted one grows', 'a1 b1 c1+ c1+:3', 'a1'],
  ['evicts all others for a new connection that exceeds the whole budget', 'a1 b1 c1:5', 'a1 b1'],
]
for (const [name, steps, expected] of CASES) {
  test(`ConnectionLimiter with a limit of 4 ${name}`, () => {
    const limiter = new ConnectionLimiter<string>(4)
    const evicted = steps.split(' ').flatMap((step) => {
      const [, key = '', signs = '', size = '1'] = /^(\w+)(\+*)(?::(\d))?$/.exec(step) ?? []
      const connection = { source: key.charAt(0), size: Number(size), trustLevel: signs.length }
      return limiter.has(key) ? limiter.update(key, connection) : limiter.admit(key, connection)
    })
    assert.equal(evicted.join(' '), expected)
  })
}

test('ConnectionLimiter frees the capacity of a removed connection only once', () => {
  const limiter = new ConnectionLimiter<string>(2)
  const connection = { source: 'a', size: 1, trustLevel: 0 }
  limiter.admit('a1', connection)
  limiter.admit('a2', connection)
  limiter.remove('a1')
  limiter.remove('a1')
  assert.deepEqual(limiter.admit('a3', connection), [])
  assert.deepEqual(limiter.admit('a4', connection), ['a2'])
  assert.deepEqual([limiter.has('a2'), limiter.update('a2', { size: 9 })], [false, []])
})
