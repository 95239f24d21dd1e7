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
import {
  formatAssignedServiceYaml,
  formatBgpAdYaml,
  formatEndpointSliceYaml,
  formatL2AdYaml,
  formatNodeYaml,
  formatPeerYaml,
  formatPoolYaml,
  formatServiceYaml,
} from '../framework/builders/manifest-builders.ts'
import { parseJsonLossless, runSimulate } from '../framework/run-simulate.ts'
import { pickExpectedKeys } from './golden-case-runner.ts'
import { GUARANTEES_TESTED_ELSEWHERE, SIMULATE_GUARANTEES } from './simulate-guarantees.ts'

const directory = mkdtempSync(join(tmpdir(), 'metallb-by-hand-'))
after(() => rmSync(directory, { recursive: true }))

/**
 * IDs of the covered guarantees, arguments (one that starts with `---` and a newline is written to a file), the exit
 * status, and a subset of the expected JSON.
 */
type HandDerivedCase = Readonly<{ guaranteeIds: string; args: readonly string[]; status: 0 | 1; expected: object }>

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
  {
    guaranteeIds: 'metallb-namespace',
    args: [POOL + SERVICE, '--namespace', 'lb'],
    status: 0,
    expected: { pools: [{ name: 'a' }], services: [{ namespace: 'default' }] },
  },
  {
    guaranteeIds: 'ignored',
    args: [POOL + '---\napiVersion: apps/v1\nkind: Deployment\nmetadata: { name: x }\n'],
    status: 0,
    expected: { ignored: { 'apps/v1 Deployment': 1 } },
  },
  {
    guaranteeIds: 'live-state',
    args: [POOL + formatAssignedServiceYaml('s', ['192.0.2.3'])],
    status: 0,
    expected: expectServices({ ips: ['192.0.2.3'], pool: 'a', events: [] }),
  },
  {
    guaranteeIds: 'replaces',
    args: [POOL, '--then', formatPoolYaml('a', '198.51.100.0/32')],
    status: 0,
    expected: { pools: [{ name: 'a', availableIPv4: 1 }] },
  },
  {
    guaranteeIds: 'carries-over',
    args: [POOL + formatServiceYaml('s', ', loadBalancerIP: 192.0.2.2'), '--then', SERVICE],
    status: 0,
    expected: { ...expectServices({ ips: ['192.0.2.2'] }), changes: [] },
  },
  {
    guaranteeIds: 'own-status',
    args: [
      POOL + formatServiceYaml('s', ', loadBalancerIP: 192.0.2.2'),
      '--then',
      formatAssignedServiceYaml('s', ['192.0.2.3']),
    ],
    status: 0,
    expected: expectServices({ ips: ['192.0.2.3'] }),
  },
  {
    guaranteeIds: 'own-status',
    args: [
      POOL + formatServiceYaml('s', ', loadBalancerIP: 192.0.2.2'),
      '--then',
      `${SERVICE}status: { loadBalancer: {} }\n`,
    ],
    status: 0,
    expected: expectServices({ ips: ['192.0.2.0'] }),
  },
  {
    guaranteeIds: 'deletes-node',
    args: [
      POOL + formatL2AdYaml() + formatNodeYaml('n1') + formatNodeYaml('n2') + SERVICE_WITH_ENDPOINT,
      '--then',
      '--delete',
      'Node/n2',
    ],
    status: 0,
    expected: expectServices({ l2: [{ node: 'n1' }] }),
  },
  {
    guaranteeIds: 'changes-against',
    args: [POOL + SERVICE, '--then', formatServiceYaml('t'), '--then', formatServiceYaml('u')],
    status: 0,
    expected: { changes: [{ name: 'u', before: null, after: ['192.0.2.2'] }] },
  },
  {
    guaranteeIds: 'speakers-all not-announced',
    args: [POOL + formatL2AdYaml() + formatNodeYaml('n1') + formatNodeYaml('n2') + SERVICE],
    status: 0,
    expected: expectServices({
      notAnnounced: [
        expectNotAnnounced('n1', 'bgp', 'notOwner'),
        expectNotAnnounced('n1', 'layer2', 'notOwner'),
        expectNotAnnounced('n2', 'bgp', 'notOwner'),
        expectNotAnnounced('n2', 'layer2', 'notOwner'),
      ],
    }),
  },
  {
    guaranteeIds: 'speakers-named',
    args: [
      POOL + formatL2AdYaml() + formatNodeYaml('n1') + formatNodeYaml('n2') + SERVICE_WITH_ENDPOINT,
      '--speakers',
      'n2',
    ],
    status: 0,
    expected: expectServices({ l2: [{ node: 'n2' }], notAnnounced: [expectNotAnnounced('n2', 'bgp', 'notOwner')] }),
  },
  {
    guaranteeIds: 'node-1',
    args: [POOL + formatL2AdYaml() + SERVICE_WITH_ENDPOINT],
    status: 0,
    expected: expectServices({ l2: [{ ip: '192.0.2.0', node: 'node-1', interfaces: 'all' }] }),
  },
  {
    guaranteeIds: 'configuration-first',
    args: [POOL + SERVICE + formatServiceYaml('t'), '--then', SINGLE_ADDRESS_POOL, '--delete', 'Service/default/s'],
    status: 0,
    expected: expectServices({ name: 't', ips: ['192.0.2.0'] }),
  },
  {
    guaranteeIds: 'older-first error-exits-1',
    args: [SINGLE_ADDRESS_POOL + formatServiceCreatedIn('a', 2021) + formatServiceCreatedIn('b', 2020)],
    status: 1,
    expected: expectServices({ ips: [], error: { code: 'poolExhausted' } }, { ips: ['192.0.2.0'] }),
  },
  {
    guaranteeIds: 'older-first',
    args: [SINGLE_ADDRESS_POOL + formatServiceCreatedIn('a', 2020) + formatServiceYaml('b')],
    status: 1,
    expected: expectServices({ ips: [] }, { ips: ['192.0.2.0'] }),
  },
  {
    guaranteeIds: 'families-given',
    args: [DUAL_STACK_POOL + formatServiceYaml('s', ', ipFamilies: [IPv6]')],
    status: 0,
    expected: expectServices({ ips: ['2001:db8::1'] }),
  },
  {
    guaranteeIds: 'families-given',
    args: [DUAL_STACK_POOL + formatServiceYaml('s', ', clusterIPs: ["fd00::1"]')],
    status: 0,
    expected: expectServices({ ips: ['2001:db8::1'] }),
  },
  {
    guaranteeIds: 'families-given',
    args: [DUAL_STACK_POOL + SERVICE],
    status: 0,
    expected: expectServices({ ips: ['192.0.2.10'] }),
  },
  {
    guaranteeIds: 'families-both l2-by-ip',
    args: [
      DUAL_STACK_POOL +
        formatL2AdYaml() +
        formatServiceYaml('s', ', ipFamilyPolicy: RequireDualStack') +
        formatEndpointSliceYaml('s', 'node-1'),
    ],
    status: 0,
    expected: expectServices({ ips: ['192.0.2.10', '2001:db8::1'], l2: [{ ip: '192.0.2.10' }, { ip: '2001:db8::1' }] }),
  },
  {
    guaranteeIds: 'headless pool-null',
    args: [POOL + formatServiceYaml('s', ', clusterIP: None')],
    status: 1,
    expected: expectServices({ ips: [], pool: null, events: [{ reason: 'AllocationFailed' }] }),
  },
  {
    guaranteeIds: 'schema-refuses configured-false gives-nothing',
    args: [POOL + formatPoolYaml('b', '198.51.100.0/24', ', autoAssign: 5') + SERVICE],
    status: 1,
    expected: {
      problems: [{ code: 'schema', field: 'spec.autoAssign' }],
      configured: false,
      ...expectServices({ ips: [], error: { code: 'notConfigured' }, events: [{ reason: 'AllocationFailed' }] }),
      pools: [],
    },
  },
  {
    guaranteeIds: 'schema-refuses',
    args: [POOL + formatBgpAdYaml('serviceSelectors: [{ matchLabels: { a: b } }], aggregationLength: 31')],
    status: 1,
    expected: { problems: [expectError('schema')], configured: false },
  },
  {
    guaranteeIds: 'schema-refuses',
    args: [POOL + formatPeerYaml('p', 'peerAddress: 10.0.0.1, connectTime: 0s')],
    status: 1,
    expected: { problems: [expectError('schema')], configured: false },
  },
  {
    guaranteeIds: 'wrong-namespace configured-false',
    args: [POOL + SERVICE + formatPoolYaml('b', '198.51.100.0/24').replace('name: b', 'name: b, namespace: x')],
    status: 1,
    expected: { problems: [expectError('wrongNamespace')], configured: false },
  },
  {
    guaranteeIds: 'object-twice configured-false',
    args: [POOL + SINGLE_ADDRESS_POOL + SERVICE],
    status: 1,
    expected: { problems: [expectError('duplicateObject')], configured: false },
  },
  {
    guaranteeIds: 'object-twice',
    args: [
      POOL +
        formatServiceYaml('s', ', loadBalancerIP: 192.0.2.1') +
        formatServiceYaml('s', ', loadBalancerIP: 192.0.2.2'),
    ],
    status: 1,
    expected: {
      problems: [expectError('duplicateObject')],
      configured: true,
      ...expectServices({ ips: ['192.0.2.2'] }),
    },
  },
  {
    guaranteeIds: 'references',
    args: [POOL + formatPeerYaml('p', 'peerAddress: 10.0.0.1, passwordSecret: { name: x }')],
    status: 0,
    expected: { problems: [], configured: true },
  },
  {
    guaranteeIds: 'references configured-false',
    args: [
      `${POOL}${formatPeerYaml('p', 'peerAddress: 10.0.0.1, passwordSecret: { name: x }')}---\n{ apiVersion: v1, kind: Secret, metadata: { name: x, namespace: metallb-system }, stringData: { password: a } }\n`,
      '--then --delete Secret/metallb-system/x',
    ],
    status: 1,
    expected: { problems: [expectError('unknownSecret')], configured: false },
  },
  {
    guaranteeIds: 'references',
    args: [POOL + formatPeerYaml('p', 'peerAddress: 10.0.0.1, bfdProfile: x')],
    status: 1,
    expected: { problems: [expectError('unknownBfdProfile')], configured: false },
  },
  {
    guaranteeIds: 'references',
    args: [POOL + formatBgpAdYaml('communities: [gold]')],
    status: 1,
    expected: { problems: [expectError('unknownCommunity')], configured: false },
  },
  {
    guaranteeIds: 'keeps-held not-announced',
    args: [
      INVALID_POOL +
        formatL2AdYaml() +
        formatBgpAdYaml() +
        formatPeerYaml() +
        formatAssignedServiceYaml('s', ['192.0.2.9']) +
        formatEndpointSliceYaml('s', 'node-1'),
    ],
    status: 1,
    expected: expectServices({
      ips: ['192.0.2.9'],
      pool: null,
      error: null,
      l2: [],
      bgp: [],
      notAnnounced: [{ protocol: 'bgp' }, { protocol: 'layer2' }],
    }),
  },
  {
    guaranteeIds: 'last-valid',
    args: [
      POOL + formatL2AdYaml() + formatEndpointSliceYaml('t', 'node-1'),
      '--then',
      formatPoolYaml('b', '1.2') + formatServiceYaml('t'),
    ],
    status: 1,
    expected: { configured: false, ...expectServices({ ips: ['192.0.2.0'], l2: [{ ip: '192.0.2.0' }] }) },
  },
  {
    guaranteeIds: 'reach-pools',
    args: [
      POOL + formatL2AdYaml() + SERVICE_WITH_ENDPOINT,
      '--then',
      formatPoolYaml('b', '1.2') + BGP_CONFIG + formatPoolYaml('c', '198.51.100.0/32') + formatServiceYaml('t'),
    ],
    status: 1,
    expected: {
      configured: false,
      pools: [{ name: 'a' }],
      ...expectServices({ ips: ['192.0.2.0'], bgp: [{ peer: 'p', prefix: '192.0.2.0/32' }] }, { ips: ['192.0.2.1'] }),
    },
  },
  {
    guaranteeIds: 'reach-layer2 last-valid',
    args: [
      L2_AND_BGP_CLUSTER,
      '--then',
      formatL2AdYaml('nodeSelectors: [{ matchExpressions: [{ key: a, operator: Equals }] }]') + SECOND_POOL_AND_SERVICE,
    ],
    status: 1,
    expected: {
      configured: false,
      ...expectServices(
        { l2: [{ ip: '192.0.2.0' }], bgp: [{ node: 'n1' }, { node: 'n2' }] },
        { ips: ['198.51.100.0'], l2: [{ ip: '198.51.100.0' }], bgp: [{ node: 'n1' }, { node: 'n2' }] },
      ),
    },
  },
  ...['bfdProfile: x', 'password: a, passwordSecret: { name: x }', 'holdTime: 1s', 'holdTime: 5'].map(
    (invalidField): HandDerivedCase => ({
      guaranteeIds: 'reach-bgp reach-nodes last-valid',
      args: [
        L2_AND_BGP_CLUSTER,
        '--then',
        formatPeerForNode('n1', 'p1', `, ${invalidField}`) +
          formatPeerForNode('n1', 'p3', ', peerPort: 1179') +
          formatPeerForNode('n2', 'p4', ', peerPort: 9') +
          SECOND_POOL_AND_SERVICE,
      ],
      status: 1,
      expected: {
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
    }),
  ),
  {
    guaranteeIds: 'reach-bgp last-valid',
    args: [
      L2_AND_BGP_CLUSTER,
      '--then',
      formatBgpAdYaml('communities: [gold]') + formatPeerForNode('n2', 'p4', ', peerPort: 9') + SECOND_POOL_AND_SERVICE,
    ],
    status: 1,
    expected: expectServices(
      { bgp: [{ peer: 'p1' }, { peer: 'p2' }] },
      { l2: [{}], bgp: [{ peer: 'p1' }, { peer: 'p2' }] },
    ),
  },
  {
    guaranteeIds: 'reach-nodes last-valid',
    args: [
      L2_AND_BGP_CLUSTER,
      '--then',
      formatPeerForNode('n1', 'p1', ', bfdProfile: x'),
      '--then',
      formatPeerForNode('n2', 'p4', ', peerPort: 9'),
      '--then',
      formatPeerForNode('n2', 'p2', ', bfdProfile: x') + formatPeerForNode('n2', 'p5', ', peerPort: 5'),
    ],
    status: 1,
    expected: { ...expectServices({ bgp: [{ peer: 'p1' }, { peer: 'p2' }, { peer: 'p4' }] }), changes: [] },
  },
  {
    guaranteeIds: 'reach-first reach-nodes',
    args: [L2_AND_BGP_CLUSTER + formatPeerForNode('n1', 'p3', ', bfdProfile: x, peerPort: 9')],
    status: 1,
    expected: expectServices({ ips: ['192.0.2.0'], l2: [{ ip: '192.0.2.0' }], bgp: [{ node: 'n2', peer: 'p2' }] }),
  },
  {
    guaranteeIds: 'reach-first reach-layer2',
    args: [
      POOL +
        BGP_CONFIG +
        formatL2AdYaml('serviceSelectors: [{ matchExpressions: [{ key: a, operator: Equals }] }]') +
        SERVICE_WITH_ENDPOINT,
    ],
    status: 1,
    expected: expectServices({
      ips: ['192.0.2.0'],
      l2: [],
      bgp: [{ peer: 'p' }],
      notAnnounced: [{ reason: 'noMatchingAdvertisement' }],
    }),
  },
  {
    guaranteeIds: 'handled other-class-counted',
    args: [POOL + formatAssignedServiceYaml('o', ['192.0.2.0'], OTHER_CLASS) + SERVICE],
    status: 0,
    expected: {
      ...expectServices(
        { handled: false, ips: ['192.0.2.0'], error: null, events: [], notAnnounced: [] },
        { handled: true, ips: ['192.0.2.1'] },
      ),
      pools: [{ assignedIPv4: 2, availableIPv4: 2 }],
    },
  },
  {
    guaranteeIds: 'lb-class',
    args: [POOL + formatServiceYaml('o', OTHER_CLASS) + SERVICE, '--lb-class', 'example.com/other'],
    status: 0,
    expected: expectServices({ handled: true, ips: ['192.0.2.0'] }, { handled: false, ips: [] }),
  },
  {
    guaranteeIds: 'pool-null',
    args: [POOL + formatAssignedServiceYaml('o', ['203.0.113.1'], OTHER_CLASS)],
    status: 0,
    expected: expectServices({ ips: ['203.0.113.1'], pool: null }),
  },
  {
    guaranteeIds: 'error-invalid error-exits-1',
    args: [POOL + formatAssignedServiceYaml('s', ['192.0.2.1'], ', loadBalancerIP: nope')],
    status: 1,
    expected: expectServices({
      ips: ['192.0.2.1'],
      error: { code: 'invalidRequest' },
      events: [{ type: 'Warning', reason: 'LoadBalancerFailed' }],
    }),
  },
  {
    guaranteeIds: 'events-last-step changes-none',
    args: [POOL + SERVICE],
    status: 0,
    expected: { ...expectServices({ events: [{ type: 'Normal', reason: 'IPAllocated' }] }), changes: [] },
  },
  {
    guaranteeIds: 'events-last-step',
    args: [POOL + SERVICE, '--then', formatServiceYaml('t')],
    status: 0,
    expected: expectServices({ events: [] }, { events: [{ reason: 'IPAllocated' }] }),
  },
  {
    guaranteeIds: 'events-once',
    args: [
      POOL +
        formatServiceYaml(
          's',
          '',
          ', annotations: { metallb.universe.tf/address-pool: a, metallb.universe.tf/allow-shared-ip: k }',
        ),
    ],
    status: 0,
    expected: expectServices({ events: [{ reason: 'IPAllocated' }, { reason: 'deprecatedAnnotation' }] }),
  },
  {
    guaranteeIds: 'bgp-sorted',
    args: [
      POOL +
        formatBgpAdYaml() +
        formatBgpAdYaml('aggregationLength: 30', 'c') +
        formatPeerYaml('q') +
        formatPeerYaml('p', 'peerAddress: 10.0.0.2') +
        formatNodeYaml('n2') +
        formatNodeYaml('n1') +
        SERVICE_WITH_ENDPOINT,
    ],
    status: 0,
    expected: expectServices({
      bgp: ['n1', 'n2'].flatMap((at) =>
        ['p', 'q'].flatMap((to) => [30, 32].map((bits) => ({ node: at, peer: to, prefix: `192.0.2.0/${bits}` }))),
      ),
    }),
  },
  {
    guaranteeIds: 'no-peer',
    args: [POOL + formatBgpAdYaml() + SERVICE_WITH_ENDPOINT],
    status: 0,
    expected: expectServices({
      bgp: [],
      notAnnounced: [
        expectNotAnnounced('node-1', 'bgp', 'noPeer'),
        expectNotAnnounced('node-1', 'layer2', 'noMatchingAdvertisement'),
      ],
    }),
  },
  {
    guaranteeIds: 'no-peer',
    args: [POOL + formatBgpAdYaml('peers: [q]') + formatPeerYaml() + SERVICE_WITH_ENDPOINT],
    status: 0,
    expected: expectServices({ notAnnounced: [{ reason: 'noPeer' }, {}] }),
  },
  {
    guaranteeIds: 'no-peer',
    args: [
      IPV6_POOL + BGP_CONFIG + formatServiceYaml('s', ', ipFamilies: [IPv6]') + formatEndpointSliceYaml('s', 'node-1'),
    ],
    status: 0,
    expected: expectServices({ notAnnounced: [{ reason: 'noPeer' }, {}] }),
  },
  {
    guaranteeIds: 'not-announced',
    args: [POOL + BGP_CONFIG + formatL2AdYaml() + SERVICE],
    status: 0,
    expected: expectServices({
      notAnnounced: [
        expectNotAnnounced('node-1', 'bgp', 'noEndpoints'),
        expectNotAnnounced('node-1', 'layer2', 'notOwner'),
      ],
    }),
  },
  {
    guaranteeIds: 'communities',
    args: [
      POOL +
        formatBgpAdYaml('communities: ["65000:10", "65000:9", "large:3:2:1", "large:1:2:30", "large:1:2:4"]') +
        formatPeerYaml() +
        SERVICE_WITH_ENDPOINT,
    ],
    status: 0,
    expected: expectServices({
      bgp: [{ communities: ['65000:9', '65000:10'], largeCommunities: ['1:2:4', '1:2:30', '3:2:1'] }],
    }),
  },
  {
    guaranteeIds: 'prepend local-pref',
    args: [POOL + formatBgpAdYaml('asPrepend: { count: 2 }, med: 5') + formatPeerYaml() + SERVICE_WITH_ENDPOINT],
    status: 0,
    expected: expectServices({ bgp: [{ localPref: null, med: 5, prepend: [64500, 64500] }] }),
  },
  {
    guaranteeIds: 'changes-null',
    args: [SINGLE_ADDRESS_POOL + SERVICE + formatServiceYaml('t'), '--then', '--delete', 'Service/default/s'],
    status: 0,
    expected: {
      changes: [
        { name: 's', what: 'address', before: ['192.0.2.0'], after: null },
        { name: 't', what: 'address', before: [], after: ['192.0.2.0'] },
      ],
    },
  },
  {
    guaranteeIds: 'changes-null',
    args: [POOL + SERVICE, '--then', SERVICE.replace('LoadBalancer', 'ClusterIP')],
    status: 0,
    expected: { services: [], changes: [{ what: 'address', after: null }], pools: [{ assignedIPv4: 0 }] },
  },
  {
    guaranteeIds: 'changes-attributes',
    args: [POOL + BGP_CONFIG + SERVICE_WITH_ENDPOINT, '--then', formatBgpAdYaml('localPref: 7')],
    status: 0,
    expected: { changes: [{ what: 'routes', before: [{ localPref: null }], after: [{ localPref: 7 }] }] },
  },
  {
    guaranteeIds: 'changes-beside',
    args: [POOL + BGP_CONFIG + formatL2AdYaml(), '--then', SERVICE_WITH_ENDPOINT],
    status: 0,
    expected: {
      changes: [
        { what: 'address', before: null },
        { what: 'l2Node', before: null, after: [{ ip: '192.0.2.0', node: 'node-1' }] },
        { what: 'routes', before: null },
      ],
    },
  },
  {
    guaranteeIds: 'interfaces',
    args: [
      POOL + formatL2AdYaml('interfaces: [eth1]') + formatNodeYaml('n1') + formatNodeYaml('n2') + SERVICE_WITH_ENDPOINT,
      '--interfaces',
      'n1=eth0,eth1',
      '--interfaces',
      'n2=eth0',
    ],
    status: 0,
    expected: expectServices({ l2: [{ node: 'n1', interfaces: ['eth1'] }] }),
  },
  {
    guaranteeIds: 'unbounded',
    args: [formatPoolYaml('a', '"2001:db8::/64"') + formatServiceYaml('s', ', ipFamilies: [IPv6]')],
    status: 0,
    expected: { pools: [{ assignedIPv6: 1, availableIPv6: JSON.stringify({ source: '9223372036854775806' }) }] },
  },
  {
    guaranteeIds: 'ignore-exclude',
    args: [POOL + EXCLUDED + formatL2AdYaml() + BGP_CONFIG + SERVICE_WITH_ENDPOINT],
    status: 0,
    expected: expectServices({
      l2: [],
      bgp: [],
      notAnnounced: [{ reason: 'nodeLabeledExcludeBalancers' }, { reason: 'notOwner' }],
    }),
  },
  {
    guaranteeIds: 'ignore-exclude',
    args: [POOL + EXCLUDED + formatL2AdYaml() + BGP_CONFIG + SERVICE_WITH_ENDPOINT, '--ignore-exclude-lb'],
    status: 0,
    expected: expectServices({ l2: [{ node: 'n1' }], bgp: [{ node: 'n1' }], notAnnounced: [] }),
  },
  {
    guaranteeIds: 'line',
    args: [
      `${POOL}${formatPeerYaml('p', 'peerAddress: 10.0.0.1')}  holdTime: 1\n`
        .replace(
          'spec: { myASN: 64500, peerASN: 64501, peerAddress: 10.0.0.1 }\n',
          'spec:\n  myASN: 1\n  peerASN: 2\n  peerAddress: nowhere\n',
        )
        .replace('  holdTime: 1\n', ''),
    ],
    status: 1,
    expected: { problems: [{ field: 'spec.peerAddress', line: 13 }] },
  },
]

for (const [index, { guaranteeIds, args, status, expected }] of CASES.entries()) {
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
  const covered = new Set(CASES.flatMap(({ guaranteeIds }) => guaranteeIds.split(' ')))
  assert.deepEqual([...covered].toSorted(), Object.keys(SIMULATE_GUARANTEES).toSorted())
})

for (const [guarantee, [file, tokens]] of Object.entries(GUARANTEES_TESTED_ELSEWHERE)) {
  test(`the hand-derived test case ${file} covers the following guarantee of metallb simulate: ${guarantee}`, () => {
    assert.ok(readFileSync(join(import.meta.dirname, '../..', file), 'utf8').includes(tokens))
  })
}
