// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildClusterState,
  buildNode,
  buildReadyEndpoint,
  buildService,
} from '../../../../test/framework/builders/plan/cluster-state-fixture.ts'
import { formatIp, parseIp } from '../../../net/ip.ts'
import { decodeIpFromBytes } from '../../../net/ip-bytes.ts'
import type { Link } from '../../../net/links.ts'
import type { TableEntry } from '../../../nftables-agent/agent-protocol.ts'
import { PingFeature } from './ping-feature.ts'

function buildLink(name: string, addresses: readonly string[], fields: Partial<Link> = {}): Link {
  const flags = { up: true, carrier: true, broadcast: true, noArp: false, multicast: true, hasMaster: false }
  const common = { index: 2, mac: null, mtu: 1500, master: null, linkLocal: null, ...flags }
  return { ...common, name, addresses: addresses.map((address) => ({ address, prefixBits: 24 })), ...fields }
}

/** Creates the feature on a node with the InternalIP 192.168.1.2. */
function createFixture(initialLinks: readonly Link[]) {
  let links = initialLinks
  const listeners: (() => void)[] = []
  const entries = new Map<string, readonly TableEntry[]>()
  const overQuota = new Set<string>()
  const feature = new PingFeature({
    node: 'a',
    agent: {
      setEntries: (_, owner, list) => entries.set(owner, list),
      listOverQuota: () => overQuota,
      pingCounters: { accepted: 0, denied: 0, limited: 0 },
    },
    links: { list: () => links, onChange: (listener) => listeners.push(listener) },
    log: { warn: () => {} },
  })
  const clusterState = buildClusterState({
    nodes: [buildNode('a', { addresses: [parseIp('192.168.1.2') ?? assert.fail()] })],
  })
  const listEntries = () => [...entries.values()].flat()
  return {
    feature,
    entries,
    overQuota,
    announce: (fields: Parameters<typeof buildService>[0] = {}) => {
      const cached = { service: buildService(fields), uid: '', endpoints: [buildReadyEndpoint('a')] }
      feature.onServicePlanned(cached, { l2: { announce: true, claims: [] }, bgp: null }, { clusterState })
    },
    setLinks: (next: readonly Link[]) => {
      links = next
      for (const listener of listeners) listener()
    },
    listTargets: () =>
      listEntries().flatMap(({ ip, values = [] }) =>
        values.map((bytes) => formatIp(decodeIpFromBytes(bytes, ip.family))),
      ),
    /** Returns the admitted sources of all Services, where `any` stands for all clients. */
    listSources: () => {
      const sources = listEntries().flatMap(({ ip, values, match, prefixBits }) => {
        if (values) return []
        return match ? `${formatIp(decodeIpFromBytes(match, ip.family))}/${prefixBits}` : 'any'
      })
      return [...new Set(sources)].toSorted()
    },
    formatFindings: () =>
      feature
        .pollStatus()
        .findings.map(({ code, message }) => `${code}: ${message}`)
        .join('\n'),
  }
}

const ETH0 = buildLink('eth0', ['192.168.1.2'])
const TARGET_CASES = [
  { name: 'the InternalIP', links: [buildLink('cni0', ['10.244.0.1']), ETH0], expected: ['192.168.1.2'] },
  {
    name: 'another address if the InternalIP is not local',
    links: [buildLink('lo', ['127.0.0.1', '172.16.0.1'])],
    expected: ['172.16.0.1'],
  },
  { name: 'no address of kube-ipvs0', links: [buildLink('kube-ipvs0', ['10.96.0.1'])], expected: [] },
  { name: 'no address of a link that is down', links: [{ ...ETH0, up: false }], expected: [] },
  {
    name: 'no address in a VRF',
    links: [{ ...ETH0, master: 9 }, buildLink('red', ['172.16.0.1'], { index: 9, isVrf: true })],
    expected: [],
  },
  {
    name: 'no address that may float',
    links: [{ ...ETH0, addresses: [{ address: '192.168.1.9', prefixBits: 32, mayFloat: true }] }],
    expected: [],
  },
  { name: 'no address beside an eBPF data plane', links: [ETH0, buildLink('bpfin.cali', [])], expected: [] },
]

for (const { name, links, expected } of TARGET_CASES) {
  test(`PingFeature translates echo requests to ${name}`, () => {
    const { announce, listTargets, formatFindings } = createFixture(links)
    announce()
    assert.deepEqual(listTargets(), expected)
    assert.match(formatFindings(), expected.length > 0 ? /^$/ : /^pingDisabled: This node answers no ping .*\.$/)
  })
}

test('PingFeature names the eBPF data plane beside which it answers no ping', () => {
  const { announce, formatFindings } = createFixture([ETH0, buildLink('cilium_host', [])])
  announce()
  assert.equal(
    formatFindings(),
    'pingDisabled: This node answers no ping for Service addresses, because Cilium forwards with eBPF (there is an interface cilium_host). Set the Helm value speaker.ping=false.',
  )
})

test('PingFeature reports a family without a local address until the node gets one, and then keeps that target', () => {
  const { announce, setLinks, listTargets, formatFindings } = createFixture([ETH0])
  announce({ ips: ['10.0.0.1', '2001:db8::1'] })
  assert.deepEqual(listTargets(), ['192.168.1.2'])
  assert.match(formatFindings(), /no ping for IPv6 addresses such as 2001:db8::1/)
  setLinks([ETH0, buildLink('eth1', ['fd00::2'])])
  setLinks([buildLink('veth', ['fd00:9::1']), ETH0, buildLink('eth1', ['fd00::2'])])
  assert.deepEqual(listTargets(), ['192.168.1.2', 'fd00::2'])
  assert.equal(formatFindings(), '')
})

test('PingFeature reports a Service whose namespace has too many entries', () => {
  const { overQuota, formatFindings } = createFixture([ETH0])
  overQuota.add('tenant/web')
  assert.match(
    formatFindings(),
    /^pingDisabled: Service tenant\/web answers no ping\. Its namespace needs more than 60000/,
  )
})

const SHARING_CASES: readonly Readonly<{ name: string; ranges: Record<string, string[]>; expected: string[] }>[] = [
  {
    name: 'splits a range into aligned prefixes',
    ranges: { 'a/1': ['10.0.0.0/15'] },
    expected: ['10.0.0.0/16', '10.1.0.0/16'],
  },
  {
    name: 'adds up the ranges of one namespace',
    ranges: { 'a/1': ['10.0.0.0/8'], 'a/2': [] },
    expected: ['10.0.0.0/8', 'any'],
  },
  { name: 'admits all clients if no namespace has ranges', ranges: { 'a/1': [], 'b/1': [] }, expected: ['any'] },
  {
    name: 'lets no other namespace lift the ranges',
    ranges: { 'a/1': ['10.0.0.0/8'], 'b/1': [] },
    expected: ['10.0.0.0/8'],
  },
  {
    name: 'intersects the ranges of several namespaces',
    ranges: {
      'a/1': ['10.0.0.0/8'],
      'a/2': ['172.16.1.0/24', '192.0.2.0/24'],
      'b/1': ['10.1.0.0/16', '172.16.0.0/12', '198.51.100.0/24'],
      'c/1': [],
    },
    expected: ['10.1.0.0/16', '172.16.1.0/24'],
  },
]

for (const { name, ranges, expected } of SHARING_CASES) {
  test(`on one address, PingFeature ${name}, in either order of the Services`, () => {
    for (const services of [Object.entries(ranges), Object.entries(ranges).toReversed()]) {
      const { announce, listSources } = createFixture([ETH0])
      for (const [key, sourceRanges] of services) announce({ key, ...(sourceRanges.length > 0 && { sourceRanges }) })
      assert.deepEqual(listSources(), expected)
    }
  })
}

test('PingFeature lifts the restriction of another namespace when its Service moves or is deleted', () => {
  const { feature, announce, listSources } = createFixture([ETH0])
  announce({ key: 'a/1' })
  announce({ key: 'b/1', sourceRanges: ['10.0.0.0/8'] })
  announce({ key: 'b/1', sourceRanges: ['10.0.0.0/8'], ips: ['10.0.0.2'] })
  assert.deepEqual(listSources(), ['10.0.0.0/8', 'any'])
  announce({ key: 'b/1', sourceRanges: ['10.0.0.0/8'] })
  feature.onServiceDeleted('b/1')
  assert.deepEqual(listSources(), ['any'])
})

for (const sourceRanges of [undefined, ['10.0.0.0/8']]) {
  test(`PingFeature rewrites one changed Service of 50 namespaces on an address ${sourceRanges ? 'with' : 'without'} ranges`, () => {
    const { feature, announce, entries } = createFixture([ETH0])
    for (let at = 0; at < 50; at++) announce({ key: `tenant-${at}/db`, ...(sourceRanges && { sourceRanges }) })
    entries.clear()
    feature.onServiceDeleted('tenant-7/db')
    announce({ key: 'new/db' })
    assert.deepEqual([...entries.keys()], ['tenant-7/db', 'new/db'])
  })
}
