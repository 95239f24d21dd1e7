// SPDX-License-Identifier: Apache-2.0
/**
 * Small golden cases whose expected results were derived by hand from the guarantees of `metallb simulate`, not copied
 * from its output.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { pickExpectedKeys } from './golden-case-runner.ts'
import {
  formatAssignedServiceYaml,
  formatBgpAdYaml,
  formatEndpointSliceYaml,
  formatL2AdYaml,
  formatNodeYaml,
  formatPeerYaml,
  formatPoolYaml,
  formatServiceYaml,
} from './manifest-builders.ts'
import { parseJsonLossless, runSimulate } from './run-simulate.ts'
import { GUARANTEES_TESTED_ELSEWHERE, SIMULATE_GUARANTEES } from './simulate-guarantees.ts'

const directory = mkdtempSync(join(tmpdir(), 'metallb-by-hand-'))
after(() => rmSync(directory, { recursive: true }))

/**
 * IDs of the covered guarantees, arguments (one that starts with `---` and a newline is written to a file), the exit
 * status, and a subset of the expected JSON.
 */
type HandDerivedCase = readonly [shows: string, args: readonly string[], status: 0 | 1, expected: object]

const POOL = formatPoolYaml('a', '192.0.2.0/30')
const SINGLE_ADDRESS_POOL = formatPoolYaml('a', '192.0.2.0/32')
const INVALID_POOL = formatPoolYaml('a', '1.2.3')
const IPV6_POOL = formatPoolYaml('a', '"2001:db8::/126"')
const DUAL_STACK_POOL = formatPoolYaml('a', '192.0.2.10/32, "2001:DB8:0::0001/128"')
const BGP_CONFIG = formatBgpAdYaml() + formatPeerYaml()
const SERVICE = formatServiceYaml('s')
const SERVICE_WITH_ENDPOINT = SERVICE + formatEndpointSliceYaml('s', 'node-1')
const expectServices = (...services: object[]) => ({ services })
const expectError = (code: string) => ({ severity: 'error', code })
const formatServiceCreatedIn = (name: string, year: number) =>
  formatServiceYaml(name, '', `, creationTimestamp: "${year}-01-01T00:00:00Z"`)
const expectNotAnnounced = (at: string, protocol: string, reason: string) => ({ node: at, protocol, reason })
const EXCLUDED = formatNodeYaml('n1', 'node.kubernetes.io/exclude-from-external-load-balancers: ""')
const OTHER_CLASS = ', loadBalancerClass: example.com/other'
const NODES = formatNodeYaml('n1', 'host: n1') + formatNodeYaml('n2', 'host: n2')
const formatNodeSelector = (at: string) => `nodeSelectors: [{ matchLabels: { host: ${at} } }]`
const formatPeerForNode = (at: string, name: string, more = '') =>
  formatPeerYaml(name, `peerAddress: 10.0.0.1, ${formatNodeSelector(at)}${more}`)
const L2_AND_BGP_CLUSTER =
  POOL +
  formatL2AdYaml() +
  formatBgpAdYaml() +
  NODES +
  formatPeerForNode('n1', 'p1') +
  formatPeerForNode('n2', 'p2') +
  SERVICE +
  formatEndpointSliceYaml('s', 'n1')
/** A second pool, and a Service that requests its address from that pool. */
const SECOND_POOL_AND_SERVICE =
  formatPoolYaml('more', '198.51.100.0/32') +
  formatServiceYaml('t', ', loadBalancerIP: 198.51.100.0') +
  formatEndpointSliceYaml('t', 'n1')

const CASES: readonly HandDerivedCase[] = [
  [
    'metallb-namespace',
    [POOL + SERVICE, '--namespace', 'lb'],
    0,
    { pools: [{ name: 'a' }], services: [{ namespace: 'default' }] },
  ],
  [
    'ignored',
    [POOL + '---\napiVersion: apps/v1\nkind: Deployment\nmetadata: { name: x }\n'],
    0,
    { ignored: { 'apps/v1 Deployment': 1 } },
  ],
  [
    'live-state',
    [POOL + formatAssignedServiceYaml('s', ['192.0.2.3'])],
    0,
    expectServices({ ips: ['192.0.2.3'], pool: 'a', events: [] }),
  ],
  [
    'replaces',
    [POOL, '--then', formatPoolYaml('a', '198.51.100.0/32')],
    0,
    { pools: [{ name: 'a', availableIPv4: 1 }] },
  ],
  [
    'carries-over',
    [POOL + formatServiceYaml('s', ', loadBalancerIP: 192.0.2.2'), '--then', SERVICE],
    0,
    { ...expectServices({ ips: ['192.0.2.2'] }), changes: [] },
  ],
  [
    'own-status',
    [
      POOL + formatServiceYaml('s', ', loadBalancerIP: 192.0.2.2'),
      '--then',
      formatAssignedServiceYaml('s', ['192.0.2.3']),
    ],
    0,
    expectServices({ ips: ['192.0.2.3'] }),
  ],
  [
    'own-status',
    [
      POOL + formatServiceYaml('s', ', loadBalancerIP: 192.0.2.2'),
      '--then',
      `${SERVICE}status: { loadBalancer: {} }\n`,
    ],
    0,
    expectServices({ ips: ['192.0.2.0'] }),
  ],
  [
    'deletes-node',
    [
      POOL + formatL2AdYaml() + formatNodeYaml('n1') + formatNodeYaml('n2') + SERVICE_WITH_ENDPOINT,
      '--then',
      '--delete',
      'Node/n2',
    ],
    0,
    expectServices({ l2: [{ node: 'n1' }] }),
  ],
  [
    'changes-against',
    [POOL + SERVICE, '--then', formatServiceYaml('t'), '--then', formatServiceYaml('u')],
    0,
    { changes: [{ name: 'u', before: null, after: ['192.0.2.2'] }] },
  ],
  [
    'speakers-all not-announced',
    [POOL + formatL2AdYaml() + formatNodeYaml('n1') + formatNodeYaml('n2') + SERVICE],
    0,
    expectServices({
      notAnnounced: [
        expectNotAnnounced('n1', 'bgp', 'notOwner'),
        expectNotAnnounced('n1', 'layer2', 'notOwner'),
        expectNotAnnounced('n2', 'bgp', 'notOwner'),
        expectNotAnnounced('n2', 'layer2', 'notOwner'),
      ],
    }),
  ],
  [
    'speakers-named',
    [POOL + formatL2AdYaml() + formatNodeYaml('n1') + formatNodeYaml('n2') + SERVICE_WITH_ENDPOINT, '--speakers', 'n2'],
    0,
    expectServices({ l2: [{ node: 'n2' }], notAnnounced: [expectNotAnnounced('n2', 'bgp', 'notOwner')] }),
  ],
  [
    'node-1',
    [POOL + formatL2AdYaml() + SERVICE_WITH_ENDPOINT],
    0,
    expectServices({ l2: [{ ip: '192.0.2.0', node: 'node-1', interfaces: 'all' }] }),
  ],
  [
    'configuration-first',
    [POOL + SERVICE + formatServiceYaml('t'), '--then', SINGLE_ADDRESS_POOL, '--delete', 'Service/default/s'],
    0,
    expectServices({ name: 't', ips: ['192.0.2.0'] }),
  ],
  [
    'older-first error-exits-1',
    [SINGLE_ADDRESS_POOL + formatServiceCreatedIn('a', 2021) + formatServiceCreatedIn('b', 2020)],
    1,
    expectServices({ ips: [], error: { code: 'poolExhausted' } }, { ips: ['192.0.2.0'] }),
  ],
  [
    'older-first',
    [SINGLE_ADDRESS_POOL + formatServiceCreatedIn('a', 2020) + formatServiceYaml('b')],
    1,
    expectServices({ ips: [] }, { ips: ['192.0.2.0'] }),
  ],
  [
    'families-given',
    [DUAL_STACK_POOL + formatServiceYaml('s', ', ipFamilies: [IPv6]')],
    0,
    expectServices({ ips: ['2001:db8::1'] }),
  ],
  [
    'families-given',
    [DUAL_STACK_POOL + formatServiceYaml('s', ', clusterIPs: ["fd00::1"]')],
    0,
    expectServices({ ips: ['2001:db8::1'] }),
  ],
  ['families-given', [DUAL_STACK_POOL + SERVICE], 0, expectServices({ ips: ['192.0.2.10'] })],
  [
    'families-both l2-by-ip',
    [
      DUAL_STACK_POOL +
        formatL2AdYaml() +
        formatServiceYaml('s', ', ipFamilyPolicy: RequireDualStack') +
        formatEndpointSliceYaml('s', 'node-1'),
    ],
    0,
    expectServices({ ips: ['192.0.2.10', '2001:db8::1'], l2: [{ ip: '192.0.2.10' }, { ip: '2001:db8::1' }] }),
  ],
  [
    'headless pool-null',
    [POOL + formatServiceYaml('s', ', clusterIP: None')],
    1,
    expectServices({ ips: [], pool: null, events: [{ reason: 'AllocationFailed' }] }),
  ],
  [
    'schema-refuses configured-false gives-nothing',
    [POOL + formatPoolYaml('b', '198.51.100.0/24', ', autoAssign: 5') + SERVICE],
    1,
    {
      problems: [{ code: 'schema', field: 'spec.autoAssign' }],
      configured: false,
      ...expectServices({ ips: [], error: { code: 'notConfigured' }, events: [{ reason: 'AllocationFailed' }] }),
      pools: [],
    },
  ],
  [
    'schema-refuses',
    [POOL + formatBgpAdYaml('serviceSelectors: [{ matchLabels: { a: b } }], aggregationLength: 31')],
    1,
    { problems: [expectError('schema')], configured: false },
  ],
  [
    'schema-refuses',
    [POOL + formatPeerYaml('p', 'peerAddress: 10.0.0.1, connectTime: 0s')],
    1,
    { problems: [expectError('schema')], configured: false },
  ],
  [
    'wrong-namespace configured-false',
    [POOL + SERVICE + formatPoolYaml('b', '198.51.100.0/24').replace('name: b', 'name: b, namespace: x')],
    1,
    { problems: [expectError('wrongNamespace')], configured: false },
  ],
  [
    'object-twice configured-false',
    [POOL + SINGLE_ADDRESS_POOL + SERVICE],
    1,
    { problems: [expectError('duplicateObject')], configured: false },
  ],
  [
    'object-twice',
    [
      POOL +
        formatServiceYaml('s', ', loadBalancerIP: 192.0.2.1') +
        formatServiceYaml('s', ', loadBalancerIP: 192.0.2.2'),
    ],
    1,
    { problems: [expectError('duplicateObject')], configured: true, ...expectServices({ ips: ['192.0.2.2'] }) },
  ],
  [
    'references configured-false',
    [POOL + formatPeerYaml('p', 'peerAddress: 10.0.0.1, passwordSecret: { name: x }')],
    1,
    { problems: [expectError('unknownSecret')], configured: false },
  ],
  [
    'references',
    [POOL + formatPeerYaml('p', 'peerAddress: 10.0.0.1, bfdProfile: x')],
    1,
    { problems: [expectError('unknownBfdProfile')], configured: false },
  ],
  [
    'references',
    [POOL + formatBgpAdYaml('communities: [gold]')],
    1,
    { problems: [expectError('unknownCommunity')], configured: false },
  ],
  [
    'keeps-held not-announced',
    [
      INVALID_POOL +
        formatL2AdYaml() +
        formatBgpAdYaml() +
        formatPeerYaml() +
        formatAssignedServiceYaml('s', ['192.0.2.9']) +
        formatEndpointSliceYaml('s', 'node-1'),
    ],
    1,
    expectServices({
      ips: ['192.0.2.9'],
      pool: null,
      error: null,
      l2: [],
      bgp: [],
      notAnnounced: [{ protocol: 'bgp' }, { protocol: 'layer2' }],
    }),
  ],
  [
    'last-valid',
    [
      POOL + formatL2AdYaml() + formatEndpointSliceYaml('t', 'node-1'),
      '--then',
      formatPoolYaml('b', '1.2') + formatServiceYaml('t'),
    ],
    1,
    { configured: false, ...expectServices({ ips: ['192.0.2.0'], l2: [{ ip: '192.0.2.0' }] }) },
  ],
  [
    'reach-pools',
    [
      POOL + formatL2AdYaml() + SERVICE_WITH_ENDPOINT,
      '--then',
      formatPoolYaml('b', '1.2') + BGP_CONFIG + formatPoolYaml('c', '198.51.100.0/32') + formatServiceYaml('t'),
    ],
    1,
    {
      configured: false,
      pools: [{ name: 'a' }],
      ...expectServices({ ips: ['192.0.2.0'], bgp: [{ peer: 'p', prefix: '192.0.2.0/32' }] }, { ips: ['192.0.2.1'] }),
    },
  ],
  [
    'reach-layer2 last-valid',
    [
      L2_AND_BGP_CLUSTER,
      '--then',
      formatL2AdYaml('nodeSelectors: [{ matchExpressions: [{ key: a, operator: Equals }] }]') + SECOND_POOL_AND_SERVICE,
    ],
    1,
    {
      configured: false,
      ...expectServices(
        { l2: [{ ip: '192.0.2.0' }], bgp: [{ node: 'n1' }, { node: 'n2' }] },
        { ips: ['198.51.100.0'], l2: [{ ip: '198.51.100.0' }], bgp: [{ node: 'n1' }, { node: 'n2' }] },
      ),
    },
  ],
  ...['bfdProfile: x', 'passwordSecret: { name: x }', 'holdTime: 1s', 'holdTime: 5'].map(
    (invalidField): HandDerivedCase => [
      'reach-bgp reach-nodes last-valid',
      [
        L2_AND_BGP_CLUSTER,
        '--then',
        formatPeerForNode('n1', 'p1', `, ${invalidField}`) +
          formatPeerForNode('n1', 'p3', ', peerPort: 1179') +
          formatPeerForNode('n2', 'p4', ', peerPort: 9') +
          SECOND_POOL_AND_SERVICE,
      ],
      1,
      {
        configured: false,
        ...expectServices(
          {
            ips: ['192.0.2.0'],
            bgp: [
              { node: 'n1', peer: 'p1' },
              { node: 'n2', peer: 'p2' },
              { node: 'n2', peer: 'p4' },
            ],
          },
          {
            ips: ['198.51.100.0'],
            l2: [{ ip: '198.51.100.0' }],
            bgp: [
              { node: 'n1', peer: 'p1' },
              { node: 'n2', peer: 'p2' },
              { node: 'n2', peer: 'p4' },
            ],
          },
        ),
      },
    ],
  ),
  [
    'reach-bgp last-valid',
    [
      L2_AND_BGP_CLUSTER,
      '--then',
      formatBgpAdYaml('communities: [gold]') + formatPeerForNode('n2', 'p4', ', peerPort: 9') + SECOND_POOL_AND_SERVICE,
    ],
    1,
    expectServices({ bgp: [{ peer: 'p1' }, { peer: 'p2' }] }, { l2: [{}], bgp: [{ peer: 'p1' }, { peer: 'p2' }] }),
  ],
  [
    'reach-nodes last-valid',
    [
      L2_AND_BGP_CLUSTER,
      '--then',
      formatPeerForNode('n1', 'p1', ', bfdProfile: x'),
      '--then',
      formatPeerForNode('n2', 'p4', ', peerPort: 9'),
      '--then',
      formatPeerForNode('n2', 'p2', ', bfdProfile: x') + formatPeerForNode('n2', 'p5', ', peerPort: 5'),
    ],
    1,
    { ...expectServices({ bgp: [{ peer: 'p1' }, { peer: 'p2' }, { peer: 'p4' }] }), changes: [] },
  ],
  [
    'reach-first reach-nodes',
    [L2_AND_BGP_CLUSTER + formatPeerForNode('n1', 'p3', ', bfdProfile: x, peerPort: 9')],
    1,
    expectServices({ ips: ['192.0.2.0'], l2: [{ ip: '192.0.2.0' }], bgp: [{ node: 'n2', peer: 'p2' }] }),
  ],
  [
    'reach-first reach-layer2',
    [
      POOL +
        BGP_CONFIG +
        formatL2AdYaml('serviceSelectors: [{ matchExpressions: [{ key: a, operator: Equals }] }]') +
        SERVICE_WITH_ENDPOINT,
    ],
    1,
    expectServices({
      ips: ['192.0.2.0'],
      l2: [],
      bgp: [{ peer: 'p' }],
      notAnnounced: [{ reason: 'noMatchingAdvertisement' }],
    }),
  ],
  [
    'handled other-class-counted',
    [POOL + formatAssignedServiceYaml('o', ['192.0.2.0'], OTHER_CLASS) + SERVICE],
    0,
    {
      ...expectServices(
        { handled: false, ips: ['192.0.2.0'], error: null, events: [], notAnnounced: [] },
        { handled: true, ips: ['192.0.2.1'] },
      ),
      pools: [{ assignedIPv4: 2, availableIPv4: 2 }],
    },
  ],
  [
    'lb-class',
    [POOL + formatServiceYaml('o', OTHER_CLASS) + SERVICE, '--lb-class', 'example.com/other'],
    0,
    expectServices({ handled: true, ips: ['192.0.2.0'] }, { handled: false, ips: [] }),
  ],
  [
    'pool-null',
    [POOL + formatAssignedServiceYaml('o', ['203.0.113.1'], OTHER_CLASS)],
    0,
    expectServices({ ips: ['203.0.113.1'], pool: null }),
  ],
  [
    'error-invalid error-exits-1',
    [POOL + formatAssignedServiceYaml('s', ['192.0.2.1'], ', loadBalancerIP: nope')],
    1,
    expectServices({
      ips: ['192.0.2.1'],
      error: { code: 'invalidRequest' },
      events: [{ type: 'Warning', reason: 'LoadBalancerFailed' }],
    }),
  ],
  [
    'events-last-step changes-none',
    [POOL + SERVICE],
    0,
    { ...expectServices({ events: [{ type: 'Normal', reason: 'IPAllocated' }] }), changes: [] },
  ],
  [
    'events-last-step',
    [POOL + SERVICE, '--then', formatServiceYaml('t')],
    0,
    expectServices({ events: [] }, { events: [{ reason: 'IPAllocated' }] }),
  ],
  [
    'events-once',
    [
      POOL +
        formatServiceYaml(
          's',
          '',
          ', annotations: { metallb.universe.tf/address-pool: a, metallb.universe.tf/allow-shared-ip: k }',
        ),
    ],
    0,
    expectServices({ events: [{ reason: 'IPAllocated' }, { reason: 'deprecatedAnnotation' }] }),
  ],
  [
    'bgp-sorted',
    [
      POOL +
        formatBgpAdYaml() +
        formatBgpAdYaml('aggregationLength: 30', 'c') +
        formatPeerYaml('q') +
        formatPeerYaml('p', 'peerAddress: 10.0.0.2') +
        formatNodeYaml('n2') +
        formatNodeYaml('n1') +
        SERVICE_WITH_ENDPOINT,
    ],
    0,
    expectServices({
      bgp: ['n1', 'n2'].flatMap((at) =>
        ['p', 'q'].flatMap((to) => [30, 32].map((bits) => ({ node: at, peer: to, prefix: `192.0.2.0/${bits}` }))),
      ),
    }),
  ],
  [
    'no-peer',
    [POOL + formatBgpAdYaml() + SERVICE_WITH_ENDPOINT],
    0,
    expectServices({
      bgp: [],
      notAnnounced: [
        expectNotAnnounced('node-1', 'bgp', 'noPeer'),
        expectNotAnnounced('node-1', 'layer2', 'noMatchingAdvertisement'),
      ],
    }),
  ],
  [
    'no-peer',
    [POOL + formatBgpAdYaml('peers: [q]') + formatPeerYaml() + SERVICE_WITH_ENDPOINT],
    0,
    expectServices({ notAnnounced: [{ reason: 'noPeer' }, {}] }),
  ],
  [
    'no-peer',
    [IPV6_POOL + BGP_CONFIG + formatServiceYaml('s', ', ipFamilies: [IPv6]') + formatEndpointSliceYaml('s', 'node-1')],
    0,
    expectServices({ notAnnounced: [{ reason: 'noPeer' }, {}] }),
  ],
  [
    'not-announced',
    [POOL + BGP_CONFIG + formatL2AdYaml() + SERVICE],
    0,
    expectServices({
      notAnnounced: [
        expectNotAnnounced('node-1', 'bgp', 'noEndpoints'),
        expectNotAnnounced('node-1', 'layer2', 'notOwner'),
      ],
    }),
  ],
  [
    'communities',
    [
      POOL +
        formatBgpAdYaml('communities: ["65000:10", "65000:9", "large:3:2:1", "large:1:2:30", "large:1:2:4"]') +
        formatPeerYaml() +
        SERVICE_WITH_ENDPOINT,
    ],
    0,
    expectServices({ bgp: [{ communities: ['65000:9', '65000:10'], largeCommunities: ['1:2:4', '1:2:30', '3:2:1'] }] }),
  ],
  [
    'prepend local-pref',
    [POOL + formatBgpAdYaml('asPrepend: { count: 2 }, med: 5') + formatPeerYaml() + SERVICE_WITH_ENDPOINT],
    0,
    expectServices({ bgp: [{ localPref: null, med: 5, prepend: [64500, 64500] }] }),
  ],
  [
    'changes-null',
    [SINGLE_ADDRESS_POOL + SERVICE + formatServiceYaml('t'), '--then', '--delete', 'Service/default/s'],
    0,
    {
      changes: [
        { name: 's', what: 'address', before: ['192.0.2.0'], after: null },
        { name: 't', what: 'address', before: [], after: ['192.0.2.0'] },
      ],
    },
  ],
  [
    'changes-null',
    [POOL + SERVICE, '--then', SERVICE.replace('LoadBalancer', 'ClusterIP')],
    0,
    { services: [], changes: [{ what: 'address', after: null }], pools: [{ assignedIPv4: 0 }] },
  ],
  [
    'changes-attributes',
    [POOL + BGP_CONFIG + SERVICE_WITH_ENDPOINT, '--then', formatBgpAdYaml('localPref: 7')],
    0,
    { changes: [{ what: 'routes', before: [{ localPref: null }], after: [{ localPref: 7 }] }] },
  ],
  [
    'changes-beside',
    [POOL + BGP_CONFIG + formatL2AdYaml(), '--then', SERVICE_WITH_ENDPOINT],
    0,
    {
      changes: [
        { what: 'address', before: null },
        { what: 'l2Node', before: null, after: [{ ip: '192.0.2.0', node: 'node-1' }] },
        { what: 'routes', before: null },
      ],
    },
  ],
  [
    'interfaces',
    [
      POOL + formatL2AdYaml('interfaces: [eth1]') + formatNodeYaml('n1') + formatNodeYaml('n2') + SERVICE_WITH_ENDPOINT,
      '--interfaces',
      'n1=eth0,eth1',
      '--interfaces',
      'n2=eth0',
    ],
    0,
    expectServices({ l2: [{ node: 'n1', interfaces: ['eth1'] }] }),
  ],
  [
    'unbounded',
    [formatPoolYaml('a', '"2001:db8::/64"') + formatServiceYaml('s', ', ipFamilies: [IPv6]')],
    0,
    { pools: [{ assignedIPv6: 1, availableIPv6: JSON.stringify({ source: '9223372036854775806' }) }] },
  ],
  [
    'ignore-exclude',
    [POOL + EXCLUDED + formatL2AdYaml() + BGP_CONFIG + SERVICE_WITH_ENDPOINT],
    0,
    expectServices({
      l2: [],
      bgp: [],
      notAnnounced: [{ reason: 'nodeLabeledExcludeBalancers' }, { reason: 'notOwner' }],
    }),
  ],
  [
    'ignore-exclude',
    [POOL + EXCLUDED + formatL2AdYaml() + BGP_CONFIG + SERVICE_WITH_ENDPOINT, '--ignore-exclude-lb'],
    0,
    expectServices({ l2: [{ node: 'n1' }], bgp: [{ node: 'n1' }], notAnnounced: [] }),
  ],
  [
    'line',
    [
      `${POOL}${formatPeerYaml('p', 'peerAddress: 10.0.0.1')}  holdTime: 1\n`
        .replace(
          'spec: { myASN: 64500, peerASN: 64501, peerAddress: 10.0.0.1 }\n',
          'spec:\n  myASN: 1\n  peerASN: 2\n  peerAddress: nowhere\n',
        )
        .replace('  holdTime: 1\n', ''),
    ],
    1,
    { problems: [{ field: 'spec.peerAddress', line: 13 }] },
  ],
]

for (const [index, [guaranteeIds, args, status, expected]] of CASES.entries()) {
  test(`simulate case ${index}: ${guaranteeIds
    .split(' ')
    .map((id) => SIMULATE_GUARANTEES[id])
    .join('; ')}`, async () => {
    const tokens = args.map((text, at) => {
      if (!text.startsWith('---\n')) return text
      const file = join(directory, `${index}-${at}.yaml`)
      writeFileSync(file, text)
      return file
    })
    const found = await runSimulate(tokens.join(' '))
    assert.deepEqual(pickExpectedKeys(parseJsonLossless(found.text), expected), expected)
    assert.equal(found.status, status)
  })
}

test('every guarantee of simulate has a hand-derived case, and every case refers to existing guarantees', () => {
  const covered = new Set(CASES.flatMap(([guaranteeIds]) => guaranteeIds.split(' ')))
  assert.deepEqual([...covered].toSorted(), Object.keys(SIMULATE_GUARANTEES).toSorted())
})

for (const [guarantee, [file, tokens]] of Object.entries(GUARANTEES_TESTED_ELSEWHERE)) {
  test(`${file} covers this guarantee of simulate: ${guarantee}`, () => {
    assert.ok(readFileSync(join(import.meta.dirname, '../..', file), 'utf8').includes(tokens))
  })
}
