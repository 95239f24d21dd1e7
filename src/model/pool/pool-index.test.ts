// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildPoolObject, loadTestConfig } from '../../../test/framework/builders/model/kube-objects.ts'
import { parseIp } from '../../net/ip.ts'

const { model } = loadTestConfig(
  buildPoolObject('low', ['192.0.2.0/28', '192.0.2.32-192.0.2.40', '::1/128']),
  buildPoolObject('high', ['192.0.2.16/28', '198.51.100.0/24', '2001:db8::/64']),
)

const CASES: readonly Readonly<{ text: string; expected: string | undefined }>[] = [
  { text: '192.0.1.255', expected: undefined },
  { text: '192.0.2.0', expected: 'low' },
  { text: '192.0.2.15', expected: 'low' },
  { text: '192.0.2.16', expected: 'high' },
  { text: '192.0.2.31', expected: 'high' },
  { text: '192.0.2.40', expected: 'low' },
  { text: '192.0.2.41', expected: undefined },
  { text: '198.51.100.255', expected: 'high' },
  { text: '255.255.255.255', expected: undefined },
  { text: '0.0.0.1', expected: undefined },
  { text: '::1', expected: 'low' },
  { text: '2001:db8::ffff:ffff:ffff:ffff', expected: 'high' },
  { text: '2001:db8:0:1::', expected: undefined },
]
for (const { text, expected } of CASES) {
  test(`PoolIndex.find looks up the pool that contains ${text} and finds ${expected ?? 'no pool'}`, () => {
    const ip = parseIp(text)
    assert.ok(ip)
    assert.equal(model?.poolIndex.find(ip)?.name, expected)
  })
}

const GROUPS: readonly Readonly<{ texts: readonly string[]; expected: string | undefined }>[] = [
  { texts: ['192.0.2.1', '::1'], expected: 'low' },
  { texts: ['192.0.2.1', '2001:db8::1'], expected: undefined },
  { texts: ['192.0.2.1', '10.0.0.1'], expected: undefined },
  { texts: [], expected: undefined },
]
for (const { texts, expected } of GROUPS) {
  test(`PoolIndex.findAll looks up the pool that contains ${texts.join(' and ') || 'nothing'} and finds ${expected ?? 'no common pool'}`, () => {
    assert.equal(model?.poolIndex.findAll(texts.flatMap((text) => parseIp(text) ?? []))?.name, expected)
  })
}
