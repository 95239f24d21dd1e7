// SPDX-License-Identifier: Apache-2.0
/**
 * Tests redispatch and connection forwarding with chosen packets in the lab of the firewall search. A network card hands
 * the packets of a batch to the kernel at once.
 */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { runIpBatch } from '../../framework/netns/ip-batch.ts'
import { applyNftScript } from '../../framework/nftables/conn-forwarding-fixture.ts'
import { TCP_FLAGS } from '../../framework/nftables/conn-forwarding-forged-packets.ts'
import { buildHandshake } from './firewall-search/generators.ts'
import { COPY_TTLS, Lab, type Scenario } from './firewall-search/lab.ts'
import { type Batch, type Flow, type Packet, TRANSPORT_HEADER_BYTES } from './firewall-search/packets.ts'
import type { Firewall, FirewallRule } from './firewall-search/rulesets.ts'
import { FAMILIES, NODES, PRIVATE_PORT, SERVICE_PORT } from './firewall-search/topology.ts'

const FRAGMENT_BYTES = 24
const UPLINK = { node: 1, link: 'uplink' } as const
/** kube-proxy chooses the dead Pod for this flow, and pod-1 for its copies. */
const QUERY: Flow = {
  family: 'ipv4',
  protocol: 'udp',
  source: 'client',
  destination: 'loadBalancer',
  port: SERVICE_PORT,
  endpoints: ['deadPod', 'pod-1'],
}
/** No node knows this flow, so its ACK goes to node-2 and returns to node-1, where kube-proxy chooses pod-1. */
const STRAY_ACK: Packet = {
  flow: { ...QUERY, protocol: 'tcp', endpoints: ['pod-1', 'pod-1'] },
  ingress: UPLINK,
  tcpFlags: TCP_FLAGS.ack,
}

const DENY_UPLINK: readonly FirewallRule[] = [{ input: 'uplink', verdict: 'drop' }]
/** The interfaces of a node that expects no copies on `internal`. */
const ONLY_UPLINK = [{ name: 'uplink', role: 'ingress' }] as const

const lab = await Lab.start()
after(() => lab.stop())

/** Configures the lab with a firewall that accepts all packets, except those that `forwardRules` drop in FORWARD. */
async function configure(
  forwardingLink: Scenario['forwardingLink'],
  forwardRules: readonly FirewallRule[] = [],
  changes: Partial<Scenario> = {},
) {
  const open = { rules: [], policy: 'accept' } as const
  const firewall: Firewall = {
    chains: { raw: open, mangle: open, input: open, forward: { ...open, rules: forwardRules } },
    isStateful: false,
    reversePathFilter: 0,
  }

  await lab.configure({
    firewalls: { 1: firewall, 2: firewall },
    secondChoiceTtl: COPY_TTLS[0],
    avoided: ['deadPod'],
    forwardingLink,
    hasForwardingLoop: false,
    packetsPerSecond: 100_000,
    ...changes,
  })
}

/** Sends a batch, and returns the host of each delivery. */
async function listReceivingHosts(batch: Batch): Promise<readonly string[]> {
  const deliveries = await lab.send('tested', [[batch]])
  return deliveries.map(({ host }) => host)
}

/** The fragments have the same size, so the kernel splits a copy at the same place. */
function split(packet: Packet): readonly [first: Packet, last: Packet] {
  const dataBytes = 2 * FRAGMENT_BYTES - TRANSPORT_HEADER_BYTES[packet.flow.protocol]

  return [
    { ...packet, dataBytes, fragment: { id: 0, start: 0, end: FRAGMENT_BYTES } },
    { ...packet, dataBytes, fragment: { id: 0, start: FRAGMENT_BYTES } },
  ]
}

for (const family of FAMILIES) {
  test(`redispatch copies both ${family} queries of a resolver, although no copy has returned yet`, async () => {
    await configure('uplink')
    const query = { flow: { ...QUERY, family }, ingress: UPLINK }

    assert.deepEqual(await listReceivingHosts([query, query]), ['pod-1', 'pod-1'])
  })
}

test('redispatch delivers a fragmented datagram once', async () => {
  await configure('uplink')

  assert.deepEqual(await listReceivingHosts(split({ flow: QUERY, ingress: UPLINK })), ['pod-1'])
})

test("redispatch delivers no datagram to the node if a copy's fragment completes it", async () => {
  await configure('uplink')
  const [incomplete] = split({ flow: { ...QUERY, port: PRIVATE_PORT }, ingress: UPLINK })

  const hosts = await listReceivingHosts([...split({ flow: QUERY, ingress: UPLINK }), incomplete])

  assert.deepEqual(hosts, [])
})

test('redispatch delivers no such datagram either if a transparent proxy gives the copy a local route', async (t) => {
  await configure('uplink')
  await applyNftScript(
    'node-1',
    'table ip interception { chain output { type route hook output priority 0; meta mark set 1; }; }',
  )
  await runIpBatch('node-1', ['rule add fwmark 1 table 100', 'route add local default dev lo table 100'])
  t.after(() => runIpBatch('node-1', ['rule del fwmark 1 table 100']))
  const [incomplete] = split({ flow: { ...QUERY, port: PRIVATE_PORT }, ingress: UPLINK })

  const hosts = await listReceivingHosts([...split({ flow: QUERY, ingress: UPLINK }), incomplete])

  assert.deepEqual(hosts, [])
})

test('connection forwarding delivers a fragmented segment if it stays in its network', async () => {
  await configure('uplink')

  assert.deepEqual(await listReceivingHosts(split(STRAY_ACK)), ['pod-1'])
  assert.equal((await lab.countPackets(1))['forwarded ipv4'], 1)
})

for (const node of NODES) {
  for (const [role, links] of Object.entries({
    'a transit interface': {},
    'an interface without a role': { [node]: ONLY_UPLINK },
  })) {
    test(`connection forwarding lets no SYN bypass node-${node}'s firewall if a fragment on ${role} completes it`, async () => {
      await configure('internal', DENY_UPLINK, { links })
      const flow: Flow = { ...STRAY_ACK.flow, endpoints: ['pod-2', 'pod-2'] }
      const [incompleteSyn] = split({ flow, ingress: { node, link: 'uplink' } })

      assert.deepEqual(await listReceivingHosts([...split(STRAY_ACK), incompleteSyn]), [])
      assert.equal((await lab.countPackets(1))['forwarded ipv4'], 1)
    })
  }
}

type CrossingCase = Readonly<{ title: string; changes?: Partial<Scenario>; ttl?: number; blocksCopies?: boolean }>
const CROSSING_CASES: readonly CrossingCase[] = [
  { title: 'when it returns to its node' },
  { title: 'when it has used up its hops', changes: { hasForwardingLoop: true } },
  { title: 'on a node that does not expect it there', changes: { links: { 2: ONLY_UPLINK } } },
  { title: 'on a node whose firewall blocks the next copy', blocksCopies: true },
  {
    // This TTL makes node-2 the last stop.
    title: 'on a node that announces only in the network of the copies',
    changes: { links: { 2: [{ name: 'internal', role: 'asymmetric' }] } },
    ttl: 16,
  },
]
const BLOCK_COPIES =
  'table inet wall { chain output { type filter hook output priority 0; ct state untracked drop; }; }'

for (const { title, changes, ttl = 64, blocksCopies } of CROSSING_CASES) {
  test(`a copy that has changed networks starts no flow ${title}`, async () => {
    await configure('internal', [], changes)
    if (blocksCopies) await applyNftScript('node-2', BLOCK_COPIES)

    for (const family of FAMILIES) {
      for (const endpoint of ['pod-1', 'pod-2', 'node-1/uplink'] as const) {
        const flow: Flow = { ...STRAY_ACK.flow, family, endpoints: [endpoint, endpoint] }
        assert.deepEqual(await listReceivingHosts([{ ...STRAY_ACK, flow, ttl }]), [], `${family} to ${endpoint}`)
      }

      assert.ok((await lab.countPackets(1))[`forwarded ${family}`], `no ${family} copy was made`)
    }
  })
}

/** Returns the roles of an interface on which the address is announced, and in whose network the copies stay. */
const listCopyingRoles = (name: string) =>
  [
    { name, role: 'asymmetric' },
    { name, role: 'transit' },
  ] as const

for (const family of FAMILIES) {
  const flow: Flow = { ...STRAY_ACK.flow, family }

  test(`an ${family} copy starts a flow if its client is in the network of the copies`, async () => {
    const links = [...ONLY_UPLINK, ...listCopyingRoles('internal')]
    await configure('internal', DENY_UPLINK, { links: { 1: links, 2: links } })

    assert.deepEqual(await listReceivingHosts([{ ...STRAY_ACK, flow, ingress: { node: 1, link: 'internal' } }]), [
      'pod-1',
    ])
    assert.deepEqual(await listReceivingHosts([{ ...STRAY_ACK, flow }]), [])
  })

  test(`an ${family} copy starts a flow if it returns on a second card in the client's network`, async () => {
    const links = ['uplink', 'internal'].flatMap(listCopyingRoles)
    await configure('internal', [], { links: { 1: links, 2: links } })

    assert.deepEqual(await listReceivingHosts([{ ...STRAY_ACK, flow }]), ['pod-1'])
    assert.equal((await lab.countPackets(1))[`forwarded ${family}`], 1)
  })

  test(`an ${family} copy that has changed networks reaches a connection that the firewall has admitted`, async () => {
    await configure('internal')
    const moved: Flow = { ...flow, endpoints: ['pod-2', 'pod-2'] }
    const segment: Packet = { flow: moved, ingress: UPLINK, tcpFlags: TCP_FLAGS.ack }
    const handshake = buildHandshake(moved).map((packet) => [packet])

    const deliveries = await lab.send('tested', [[...handshake, [segment]]])

    assert.deepEqual(
      deliveries.map(({ host }) => host),
      ['pod-2', 'pod-2', 'pod-2'],
    )
  })
}
