// SPDX-License-Identifier: Apache-2.0
/** Runs the node checks on a node with the default route on eth0, a second network on eth1 and no address on eth2. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ASYMMETRY_CODES } from '../../../src/features/return-path/codes.ts'
import { GATEWAY_PATCH_PATTERN } from '../../../src/features/return-path/gateway-patch.ts'
import { findAsymmetricPools } from '../../../src/features/return-path/speaker/asymmetric-pools.ts'
import { listAsymmetryFindings, readRouting } from '../../../src/features/return-path/speaker/node-check.ts'
import type { KubeObject } from '../../../src/lib/kube-object.ts'
import { startLinkMonitor } from '../../../src/os/link-monitor.ts'
import { runNodeChecks } from '../../../src/speaker/node-checks/checks.ts'
import {
  buildBgpAdvertisement,
  buildL2Advertisement,
  buildNodeObject,
  buildPeerObject,
  buildPoolObject,
  loadTestConfig,
  NAMESPACE,
} from '../../framework/builders/model/kube-objects.ts'
import { runLocalIpBatch } from '../../framework/netns/ip-batch.ts'
import { pollUntil } from '../../framework/netns/poll.ts'

const NAMES = ['eth0', 'eth1', 'eth2']
runLocalIpBatch(
  NAMES.flatMap((name) => [`link add ${name} type veth peer name far-${name}`, `link set far-${name} up`]),
)
runLocalIpBatch(NAMES.map((name) => `link set ${name} up`))
runLocalIpBatch(['link set lo up', 'address add 10.0.0.11/24 dev eth0', 'address add 10.1.0.11/24 dev eth1'])
runLocalIpBatch(['address add fd00::11/64 dev eth0 nodad', 'address add fd01::11/64 dev eth1 nodad'], '-6')

const [IPV4, IPV6] = ['10.1.0.16/28', 'fd01::100/120']
const buildL2 = (addresses: readonly string[], pool: object = {}, advertisement: object = {}) => [
  buildPoolObject('dmz', addresses, pool),
  buildL2Advertisement('all', advertisement),
]
const buildBgp = (...peers: readonly object[]) => [
  buildPoolObject('dmz', ['203.0.113.0/28']),
  buildBgpAdvertisement('all'),
  ...peers.map((spec, index) => buildPeerObject(`tor${index}`, spec)),
]
const NOTE = 'poolOnSecondaryInterface'
const WARNING = 'asymmetricReturnPath'
const POLICY_ROUTE = 'route add default via 10.1.0.1 table 1000'

type Case = Readonly<{
  name: string
  objects: readonly KubeObject[]
  ipv4?: readonly string[]
  ipv6?: readonly string[]
  /** The code and the suggested list of gateways, or '' for no finding. */
  expected: string
  message?: RegExp
}>
const CASES: readonly Case[] = [
  { name: "a pool in the default route's network", objects: buildL2(['10.0.0.16/28', 'fd00::100/120']), expected: '' },
  { name: 'a pool outside all networks', objects: buildL2(['203.0.113.0/28']), expected: '' },
  {
    name: 'a pool in the second network',
    objects: buildL2([IPV4, IPV6]),
    expected: `${NOTE} ["<IPv4-ROUTER>","<IPv6-ROUTER>"]`,
    message:
      /Requests for pool dmz arrive on eth1[.,] .* default route on eth0, .* speaker\.returnPath=true, .* replace <IPv4/,
  },
  { name: 'a pool with gateways', objects: buildL2([IPV4], { gateways: ['10.1.0.1'] }), expected: '' },
  {
    name: 'a pool with a gateway for one of two families',
    objects: buildL2([IPV4, IPV6], { gateways: ['10.1.0.1'] }),
    expected: `${NOTE} ["10.1.0.1","<IPv6-ROUTER>"]`,
  },
  {
    name: 'a pool that other nodes announce',
    objects: buildL2([IPV4], {}, { nodeSelectors: [{ matchLabels: { dmz: 'yes' } }] }),
    expected: '',
  },
  { name: 'a node without a default route', objects: buildL2([IPV4]), ipv4: ['route del default'], expected: '' },
  {
    name: 'second default routes with a higher metric',
    objects: buildL2([IPV4, IPV6]),
    ipv4: ['route add default via 10.1.0.254 metric 200'],
    ipv6: ['route add default via fd01::fe metric 2000'],
    expected: `${NOTE} ["10.1.0.254","fd01::fe"]`,
  },
  {
    name: 'a second default route through a link-local address',
    objects: buildL2([IPV6]),
    ipv6: ['route add default via fe80::1 dev eth1 metric 2000'],
    expected: `${NOTE} ["<IPv6-ROUTER>"]`,
  },
  {
    name: 'multipath default routes',
    objects: buildL2([IPV4, IPV6]),
    ipv4: ['route replace default nexthop via 10.0.0.1 nexthop via 10.1.0.1'],
    ipv6: ['route append default via fd01::1'],
    expected: '',
  },
  {
    name: 'policy routing by a packet mark',
    objects: buildL2([IPV4, IPV6]),
    ipv4: [POLICY_ROUTE, 'rule add pref 100 fwmark 7 table 1000'],
    ipv6: ['route add default via fd01::1 table 7', 'rule add pref 100 fwmark 7 table 7'],
    expected: '',
  },
  {
    name: 'policy routing for the Pod network',
    objects: buildL2([IPV4]),
    ipv4: [POLICY_ROUTE, 'rule add pref 100 from 10.244.1.0/24 table 1000'],
    expected: '',
  },
  {
    name: 'policy routing for the addresses of the pool',
    objects: buildL2([IPV4]),
    ipv4: [POLICY_ROUTE, 'rule add pref 100 from 10.1.0.0/24 table 1000'],
    expected: `${NOTE} ["10.1.0.1"]`,
    message: /ip rule for the source addresses does not help/,
  },
  {
    name: 'a routing table that no rule selects',
    objects: buildL2([IPV4]),
    ipv4: [POLICY_ROUTE],
    expected: `${NOTE} ["10.1.0.1"]`,
  },
  {
    name: "the agent's policy routing for another pool",
    objects: [...buildL2([IPV4]), buildPoolObject('other', ['10.1.0.32/28'], { gateways: ['10.1.0.1'] })],
    ipv4: [POLICY_ROUTE, 'rule add pref 100 fwmark 7 table 1000'],
    expected: `${NOTE} ["10.1.0.1"]`,
  },
  {
    name: 'a pool on an interface without an address',
    objects: buildL2(['10.2.0.16/28'], {}, { interfaces: ['eth2'] }),
    expected: `${WARNING} ["<IPv4-ROUTER>"]`,
    message: /arrive on eth2, which has no address\. Replies leave by the default route on eth0/,
  },
  {
    name: "an interface without an address in the default route's network",
    objects: buildL2(['10.0.0.16/28'], {}, { interfaces: ['eth2'] }),
    expected: '',
  },
  {
    name: "a pool on both an interface without an address and the default route's",
    objects: buildL2(['10.2.0.16/28'], {}, { interfaces: ['eth0', 'eth2'] }),
    expected: '',
  },
  { name: "a BGP peer on the default route's interface", objects: buildBgp({ peerAddress: '10.0.0.1' }), expected: '' },
  {
    name: 'a BGP peer on the second interface',
    objects: buildBgp({ peerAddress: '10.1.0.1' }),
    expected: `${WARNING} ["10.1.0.1"]`,
    message: /arrive on eth1 from BGPPeer tor0\. Replies leave/,
  },
  {
    name: 'two BGP peers on the second interface',
    objects: buildBgp({ peerAddress: '10.1.0.2' }, { peerAddress: '10.1.0.3' }),
    expected: `${WARNING} ["<IPv4-ROUTER>"]`,
  },
  {
    name: 'a BGP peer on each interface',
    objects: buildBgp({ peerAddress: '10.1.0.1' }, { peerAddress: '10.0.0.1' }),
    expected: '',
  },
  {
    name: 'a BGP peer with a static route to the clients',
    objects: buildBgp({ peerAddress: '10.1.0.1' }),
    ipv4: ['route add 172.16.0.0/12 via 10.1.0.1'],
    expected: `${NOTE} ["10.1.0.1"]`,
  },
  {
    name: 'a multihop BGP peer',
    objects: buildBgp({ peerAddress: '172.16.0.1', ebgpMultiHop: true }),
    ipv4: ['route add 172.16.0.1 via 10.1.0.1'],
    expected: `${NOTE} ["<IPv4-ROUTER>"]`,
  },
  {
    name: 'a BGP peer that is the IPv6 default gateway on the second interface, and gets IPv4 routes',
    objects: buildBgp({ peerAddress: undefined, dynamicAddress: 'IPv6DefaultGateway', dualStackAddressFamily: true }),
    ipv6: ['route replace default via fd01::1'],
    expected: `${WARNING} ["<IPv4-ROUTER>"]`,
    message: /arrive on eth1 from BGPPeer tor0\./,
  },
  { name: 'a BGP peer in a VRF', objects: buildBgp({ peerAddress: '10.1.0.1', vrf: 'eth1' }), expected: '' },
  { name: 'a BGP peer on the node itself', objects: buildBgp({ peerAddress: '10.1.0.11' }), expected: '' },
]

function resetRoutes(): void {
  runLocalIpBatch(['route flush table all proto boot', 'route add default via 10.0.0.1', 'rule flush pref 100'], '-4')
  runLocalIpBatch(['route flush table all proto boot', 'route add default via fd00::1', 'rule flush pref 100'], '-6')
}

const monitor = startLinkMonitor()
test.after(() => monitor.close())
const listLinks = () => monitor.list().filter(({ name }) => NAMES.includes(name))
await pollUntil(
  async () => (listLinks().filter(({ carrier }) => carrier).length === NAMES.length ? true : undefined),
  () => 'the links have no carrier',
  10_000,
)

function checkNode(objects: readonly KubeObject[]) {
  const { model, problems } = loadTestConfig(buildNodeObject('n1'), ...objects)
  assert.ok(model, JSON.stringify(problems))
  const node = { node: 'n1', model, links: listLinks() }
  const findings = runNodeChecks({
    ...node,
    memberlist: null,
    kernel: { strictLinks: new Set(), defaultLink: 'eth0' },
    bgpConflicts: new Map(),
    bgpConflictCheckFailure: null,
  })
  return [
    ...listAsymmetryFindings(findAsymmetricPools({ ...node, routing: readRouting(monitor) }), NAMESPACE),
    ...findings,
  ]
}

for (const { name, objects, ipv4 = [], ipv6 = [], expected, message } of CASES) {
  test(`the check of the return path reports ${expected || 'nothing'} for ${name}`, () => {
    resetRoutes()
    runLocalIpBatch(ipv4, '-4')
    runLocalIpBatch(ipv6, '-6')
    const findings = checkNode(objects).filter(({ code }) => ASYMMETRY_CODES.some((one) => one === code))
    assert.equal(findings.map(({ code, fix }) => `${code} ${/\[.*\]/.exec(fix)?.[0]}`).join(), expected)
    for (const { fix } of findings) assert.match(fix, GATEWAY_PATCH_PATTERN)
    if (message) assert.match(findings[0]?.message ?? '', message)
  })
}
