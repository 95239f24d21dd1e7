// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseIp } from '../../../net/ip.ts'
import {
  buildDelegationRecords,
  formatCoreDnsForwardBlock,
  formatNameServerHostname,
  mergeFlagAndRemoteNameServers,
} from './name-servers.ts'

const parseIps = (...texts: readonly string[]) => texts.flatMap((text) => parseIp(text) ?? [])
const DNS_CONFIG = {
  zones: ['lb.example.com'],
  nameServers: [
    { cluster: 'a', ips: parseIps('192.0.2.53', '2001:db8::53') },
    { cluster: 'b', ips: parseIps('198.51.100.53') },
  ],
}

test('buildDelegationRecords returns an NS record and glue records for each name server', () => {
  assert.deepEqual(buildDelegationRecords('lb.example.com', DNS_CONFIG), [
    'lb.example.com. 3600 IN NS ns-a.lb.example.com.',
    'lb.example.com. 3600 IN NS ns-b.lb.example.com.',
    'ns-a.lb.example.com. 3600 IN A 192.0.2.53',
    'ns-a.lb.example.com. 3600 IN AAAA 2001:db8::53',
    'ns-b.lb.example.com. 3600 IN A 198.51.100.53',
  ])
})

test("formatCoreDnsForwardBlock lists the local cluster's name server first", () => {
  assert.match(
    formatCoreDnsForwardBlock('lb.example.com', DNS_CONFIG, 'b'),
    /^lb\.example\.com:53 \{[^]* 198\.51\.100\.53 192\.0\.2\.53 2001:db8::53 \{/,
  )
})

test('mergeFlagAndRemoteNameServers adds one address per family for a joined cluster and keeps the configured servers unchanged', () => {
  const advertised = { b: '192.0.2.66', c: '203.0.113.53,2001:db8:c::53', d: '192.0.2.1,192.0.2.2,::1', e: '', f: "'x" }
  assert.deepEqual(
    mergeFlagAndRemoteNameServers(DNS_CONFIG.nameServers, new Map(Object.entries(advertised)), () => true),
    [
      ...DNS_CONFIG.nameServers,
      { cluster: 'c', ips: parseIps('203.0.113.53', '2001:db8:c::53') },
      { cluster: 'd', ips: parseIps('192.0.2.1') },
    ],
  )
})

test('formatNameServerHostname replaces invalid characters and truncates the label to 63 characters', () => {
  assert.equal(
    formatNameServerHostname({ cluster: 'Frankfurt_1.dc', ips: [] }, 'lb.example.com'),
    'ns-frankfurt-1-dc.lb.example.com',
  )
  assert.equal(formatNameServerHostname({ cluster: 'a'.repeat(63), ips: [] }, 'lb'), `ns-${'a'.repeat(60)}.lb`)
})
