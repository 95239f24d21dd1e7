// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ServiceStatusRow } from '../diagnostics/status-response.ts'
import { filterServices, formatCodeTitle } from './service-labels.ts'

for (const [code, expected] of Object.entries({
  poolExhausted: 'Pool exhausted',
  noSession: 'No BGP session',
  bfdDown: 'BFD down',
  noIPAllocated: 'No IP allocated',
  noClusterIPs: 'No cluster IPs',
  echoWithIpv6: 'Echo with IPv6',
  largeL2Pool: 'Large L2 pool',
})) {
  test(`formatCodeTitle turns ${code} into a headline`, () => assert.equal(formatCodeTitle(code), expected))
}

const ANNOUNCED = {
  state: 'Announced',
  pool: 'lan',
  code: null,
  message: '',
  since: null,
  announcers: [{ node: 'n1', protocol: 'layer2' }],
} as const
const SERVICES: readonly ServiceStatusRow[] = [
  {
    ...ANNOUNCED,
    service: 'a/late',
    addresses: [],
    state: 'Pending',
    pool: null,
    announcers: [],
    awaitedPools: ['lan'],
  },
  { ...ANNOUNCED, service: 'a/api-web', addresses: ['192.0.2.10'] },
  { ...ANNOUNCED, service: 'a/web-2', addresses: ['192.0.2.2'], pool: 'edge' },
  { ...ANNOUNCED, service: 'a/web', addresses: ['192.0.2.1'], pool: 'edge' },
]

for (const [search, expected] of Object.entries({
  web: ['a/web', 'a/api-web', 'a/web-2'],
  'a/web': ['a/web', 'a/web-2'],
  '192.0.2.1': ['a/web', 'a/api-web'],
  'not announced': ['a/late'],
  'announced lan': ['a/api-web'],
  lan: ['a/late', 'a/api-web'],
})) {
  test(`filterServices finds ${expected.join(', ')} for "${search}"`, () => {
    const found = filterServices(SERVICES, search).map(({ service }) => service)
    assert.deepEqual(found, expected)
  })
}
