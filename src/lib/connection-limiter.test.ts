// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ConnectionLimiter, getClientRateLimitKey } from './connection-limiter.ts'

const SOURCE_CASES: readonly Readonly<{ name: string; address: string; source: string }>[] = [
  { name: 'IPv4', address: '192.0.2.1', source: '192.0.2.1' },
  { name: 'IPv4-mapped IPv6 from a dual-stack socket', address: '::ffff:192.0.2.1', source: '192.0.2.1' },
  { name: 'global IPv6, reduced to its /64', address: '2001:db8:1:2:3:4:5:6', source: '2001:db8:1:2::' },
  { name: 'link-local IPv6 with a zone', address: 'fe80::1%eth0', source: 'fe80::' },
  { name: 'a Unix socket without an address', address: '', source: '' },
]
for (const { name, address, source } of SOURCE_CASES) {
  test(`the connection limiter derives the key that identifies a client for ${name}`, () =>
    assert.equal(getClientRateLimitKey(address), source))
}

/**
 * Space-separated connection events. `a1` is the first connection from source a. Each `+` raises its trust level, and
 * `:n` sets its size.
 */
type Step = string
const CASES: readonly Readonly<{ name: string; steps: Step; expected: string }>[] = [
  { name: 'evicts nothing within the limit', steps: 'a1 b1 c1 d1', expected: '' },
  { name: 'evicts the oldest connection of the source that has the most', steps: 'a1 b1 b2 c1 d1', expected: 'b1' },
  { name: 'counts a new connection toward its source', steps: 'a1 b1 b2 a2 a3', expected: 'a1' },
  { name: 'evicts the oldest connection if every source has one', steps: 'a1 b1 c1 d1 e1', expected: 'a1' },
  {
    name: 'keeps evicting from the largest source as connections arrive',
    steps: 'a1 a2 a3 a4 b1 b2 c1',
    expected: 'a1 a2 a3',
  },
  { name: 'keeps trusted connections while untrusted ones exist', steps: 'a1+ a2+ b1 c1 d1', expected: 'b1' },
  {
    name: 'evicts a trusted connection if all others have a higher trust level',
    steps: 'a1+ a2+ b1++ c1++ d1',
    expected: 'a1',
  },
  { name: 'admits a new connection even if all others are trusted', steps: 'a1+ a2+ b1+ c1+ d1', expected: 'a1' },
  {
    name: 'evicts an untrusted connection when the next one arrives',
    steps: 'a1+ a2+ b1+ c1+ d1 e1',
    expected: 'a1 d1',
  },
  { name: 'honors a trust level that was raised later', steps: 'a1 b1 c1 d1 a1+ e1', expected: 'b1' },
  { name: 'evicts the connection with the largest cost', steps: 'a1 b1:2 c1 d1', expected: 'b1' },
  { name: 'evicts an idle connection before a recently active one', steps: 'b1 b2 a1 c1 b1 d1', expected: 'b2' },
  { name: 'evicts a connection that grows beyond the remaining budget', steps: 'a1 b1 c1 b1:3', expected: 'b1' },
  { name: 'evicts untrusted connections when a trusted one grows', steps: 'a1 b1 c1+ c1+:3', expected: 'a1' },
  {
    name: 'evicts all others for a new connection that exceeds the whole budget',
    steps: 'a1 b1 c1:5',
    expected: 'a1 b1',
  },
]
for (const { name, steps, expected } of CASES) {
  test(`ConnectionLimiter with a limit of 4 connections ${name}`, () => {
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
