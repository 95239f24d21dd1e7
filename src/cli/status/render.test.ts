// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildNodeRow } from '../../../test/framework/builders/diagnostics/cluster-snapshot.ts'
import { buildServiceFinding } from '../../diagnostics/status-findings.ts'
import type { BgpSessionStatusRow, ServiceStatusRow, StatusResponse } from '../../diagnostics/status-response.ts'
import { renderClusterStatus } from './render.ts'

const NODE = buildNodeRow('node-1', { announces: { layer2: 1, bgp: 0 } })
const WEB: ServiceStatusRow = {
  service: 'default/web',
  state: 'Announced',
  addresses: ['192.0.2.1'],
  pool: 'lan',
  code: null,
  message: '',
  since: '2026-12-21T11:00:00Z',
  announcers: [{ node: 'node-1', protocol: 'layer2' }],
}
const TOR: BgpSessionStatusRow = {
  node: 'node-1',
  peer: 'tor',
  router: '192.0.2.254',
  vrf: '',
  state: 'Established',
  bfd: 'up',
  message: '',
}
const HEALTHY_STATUS: StatusResponse = {
  at: '2026-12-21T12:00:00.000Z',
  version: '1.0.0',
  isLeader: true,
  leader: 'controller-a',
  configured: true,
  staleConfig: [],
  warnings: [],
  nodes: [NODE],
  pools: [{ name: 'lan', addresses: [], autoAssign: true, ipv4: { used: 1, total: 40 }, ipv6: null }],
  services: [WEB],
  sessions: [TOR],
  conflicts: [],
  globalServices: [],
  findings: [],
  unchecked: [],
}
const DB: ServiceStatusRow = {
  ...WEB,
  service: 'default/db',
  state: 'Pending',
  addresses: [],
  code: 'poolExhausted',
  message: 'no available IPs',
}

test('renderClusterStatus names an unannounced Service under SERVICES if its cause is in another section', () => {
  const cause = { code: 'unadvertisedPool', severity: 'error', message: 'nothing advertises it', fix: '' } as const
  const { text } = renderClusterStatus(
    {
      ...HEALTHY_STATUS,
      services: [{ ...WEB, state: 'NotAnnounced', since: null }],
      findings: [{ ...cause, group: 'configuration', concerns: ['IPAddressPool lan', 'Service default/web'] }],
    },
    { width: 80, paint: (_, line) => line },
  )
  assert.match(
    text,
    /1 NotAnnounced\n {2}Service default\/web \(192\.0\.2\.1, NotAnnounced\): see unadvertisedPool under\s+CONFIGURATION\n/,
  )
})

const CASES: Readonly<{ name: string; changes: Partial<StatusResponse>; expected: string }>[] = [
  {
    name: 'renderClusterStatus prints one summary line per section for a healthy cluster',
    changes: {},
    expected: `No problems found; the only Service is announced.

metallb-ts 1.0.0, leader controller-a, 2026-12-21 12:00:00 UTC

SERVICES       1 Announced
BGP SESSIONS   1 of 1 established
NODES          1 of 1 can announce
POOLS
  lan  [#...................]  1 of 40 IPv4 addresses in use
`,
  },
  {
    name: 'renderClusterStatus lists sections with problems first',
    changes: {
      services: [DB, WEB],
      staleConfig: [{ part: 'pools', nodes: null, message: 'the last valid pools stay in use', errors: [] }],
      sessions: [{ ...TOR, state: 'Active' }],
      findings: [
        { ...buildServiceFinding(DB), group: 'services' },
        {
          code: 'noSession',
          severity: 'error',
          message: 'it is down',
          fix: '',
          group: 'bgp sessions',
          concerns: ['Node node-1', 'BGPPeer tor', 'Service a/b', 'Service a/c'],
        },
        {
          code: 'obsoleteKind',
          severity: 'warning',
          message: 'a kind is left',
          fix: 'kubectl delete crd x',
          group: 'cluster',
        },
      ],
    },
    expected: `Found 2 errors and 1 warning; 1 of 2 Services is announced.

metallb-ts 1.0.0, leader controller-a, 2026-12-21 12:00:00 UTC

CLUSTER        1 warning
  a kind is left (obsoleteKind)
      Run:
        kubectl delete crd x
SERVICES       1 Pending, 1 Announced
  no available IPs (poolExhausted)
      Affects: Service default/db (Pending for 60 min)
BGP SESSIONS   0 of 1 established
  it is down (noSession)
      Affects: Node node-1, BGPPeer tor, 2 Services (a/b, a/c)
CONFIGURATION  not applied because of errors
  the last valid pools stay in use
NODES          1 of 1 can announce
POOLS
  lan  [#...................]  1 of 40 IPv4 addresses in use
`,
  },
  {
    name: 'renderClusterStatus shows which clusters serve each GlobalService',
    changes: {
      services: [{ ...WEB, state: 'Standby' }],
      globalServices: [
        { service: 'default/web', address: '192.0.2.1', traffic: 'b,c', message: 'a is drained' },
        { service: 'default/x', address: '', traffic: '', message: '' },
      ],
    },
    expected: `No problems found; the only Service is served by other clusters.

metallb-ts 1.0.0, leader controller-a, 2026-12-21 12:00:00 UTC

SERVICES       1 Standby
CLUSTERS       share 2 Services
  default/web 192.0.2.1 served by b,c: a is drained
  default/x no cluster is known to serve it
BGP SESSIONS   1 of 1 established
NODES          1 of 1 can announce
POOLS
  lan  [#...................]  1 of 40 IPv4 addresses in use
`,
  },
  {
    name: 'renderClusterStatus lists the checks that could not run',
    changes: { unchecked: ['the events of the cluster could not be read'], sessions: [] },
    expected: `Some checks could not run; the only Service is announced.

metallb-ts 1.0.0, leader controller-a, 2026-12-21 12:00:00 UTC

SERVICES       1 Announced
NODES          1 of 1 can announce
POOLS
  lan  [#...................]  1 of 40 IPv4 addresses in use
UNKNOWN
  the events of the cluster could not be read
`,
  },
  {
    name: 'renderClusterStatus shows setup hints for an unconfigured cluster',
    changes: { leader: null, nodes: [], pools: [], services: [], sessions: null, conflicts: null },
    expected: `No problems found; there are no Services to announce.

metallb-ts 1.0.0, 2026-12-21 12:00:00 UTC

SERVICES       none that this load balancer handles
NODES          0 of 0 can announce
POOLS          none: create an IPAddressPool
`,
  },
]
const plain = { width: 80, paint: (_: unknown, text: string) => text }
for (const { name, changes, expected } of CASES) {
  test(name, () => assert.equal(renderClusterStatus({ ...HEALTHY_STATUS, ...changes }, plain).text, expected))
}

test('renderClusterStatus escapes terminal control characters in object names', () => {
  const row = { ...DB, service: 'a/\u001B[2Jb' }
  const { text } = renderClusterStatus(
    { ...HEALTHY_STATUS, services: [row], findings: [buildServiceFinding(row)] },
    plain,
  )
  assert.match(text, /a\/\uFFFD\[2Jb \(Pending/)
})

test('renderClusterStatus omits the total for an IPv6 pool that is too large to count', () => {
  const pool = {
    name: 'lan',
    addresses: [],
    autoAssign: true,
    ipv4: null,
    ipv6: { used: 5, total: null },
  }
  assert.match(renderClusterStatus({ ...HEALTHY_STATUS, pools: [pool] }, plain).text, /  5 IPv6 addresses in use$/m)
})

const USAGE_BAR_CASES: Readonly<{ used: number; total: number | null; bar: string }>[] = [
  { used: 0, total: 10, bar: '[....................]' },
  { used: 1, total: 1000, bar: '[#...................]' },
  { used: 999, total: 1000, bar: '[###################.]' },
  { used: 10, total: 10, bar: '[####################]' },
  { used: 5, total: null, bar: '[#...................]' },
]
for (const { used, total, bar } of USAGE_BAR_CASES) {
  test(`renderClusterStatus draws the usage bar for ${used} of ${total ?? 'unlimited'} addresses`, () => {
    const pool = {
      name: 'lan',
      addresses: [],
      autoAssign: true,
      ipv4: { used, total },
      ipv6: null,
    }
    assert.ok(renderClusterStatus({ ...HEALTHY_STATUS, pools: [pool] }, plain).text.includes(bar))
  })
}

test('renderClusterStatus moves the leader to a second line if the headline is too long', () => {
  const response = { ...HEALTHY_STATUS, leader: 'metallb-controller-77c658c4b8-7pbpz' }
  const output = JSON.stringify(renderClusterStatus(response, { width: 80, paint: (_, text) => text }))
  assert.match(output, /, 2026-12-21 12:00:00 UTC\\nleader \S+7pbpz\\n/)
})

test('renderClusterStatus says that the configuration is in use despite an error that blocks nothing', () => {
  const finding = {
    code: 'unknownBfdProfile',
    severity: 'error',
    message: 'x',
    fix: '',
    group: 'configuration',
  } as const

  const { text } = renderClusterStatus(
    { ...HEALTHY_STATUS, findings: [finding] },
    { width: 80, paint: (_, one) => one },
  )

  assert.match(text, /^CONFIGURATION +in use, with 1 error$/m)
})

test('renderClusterStatus counts the results of the ARP/NDP probes', () => {
  const l2Probe = { ok: 2, failed: 1, pending: 0, unverified: 0, warnings: [] }

  const { text } = renderClusterStatus({ ...HEALTHY_STATUS, l2Probe }, { width: 80, paint: (_, one) => one })

  assert.match(text, /^LAYER 2 +2 verified by ARP\/NDP, 1 failed$/m)
})
