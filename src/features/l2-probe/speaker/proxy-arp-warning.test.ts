// SPDX-License-Identifier: Apache-2.0
/** Tests the wording of the warning about hosts that answer for many addresses. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatProxyArpWarning } from './classify-replies.ts'

const ROUTER = { mac: '02:00:00:00:00:01', link: 'eth0' }
const CASES = [
  {
    name: 'one host',
    proxies: [ROUTER],
    expected:
      'Host 02:00:00:00:00:01 on interface eth0 answers for many addresses. It is a router with proxy ARP, or an attacker. The speakers ignore its replies, but clients that accept them may not reach the Services. Turn proxy ARP off for the pools.',
  },
  {
    name: 'two hosts',
    proxies: [ROUTER, { mac: '02:00:00:00:00:02', link: 'eth1' }],
    expected:
      'Hosts 02:00:00:00:00:01 on interface eth0 and 02:00:00:00:00:02 on interface eth1 answer for many addresses. Each is a router with proxy ARP, or an attacker. The speakers ignore these replies, but clients that accept them may not reach the Services. Turn proxy ARP off for the pools.',
  },
]
for (const { name, proxies, expected } of CASES) {
  test(`formatProxyArpWarning names ${name}`, () => {
    assert.equal(formatProxyArpWarning(proxies), expected)
  })
}
