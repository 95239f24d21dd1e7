// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../../test/framework/fake/clock.ts'
import { buildLink } from '../../../../test/framework/fake/link-builder.ts'
import type { SynResult } from '../../../daemon/tcp-probe/syn-sender.ts'
import { parseIp } from '../../../net/ip.ts'
import type { LocalPods } from '../plan.ts'
import { type DataPathAttemptOutcome, DataPathTransport } from './transport.ts'

const TARGET = { address: '10.0.0.1', port: 80, node: 'a', nextHop: '192.168.1.1' }
const NODE_BY_MAC: Readonly<Record<string, string>> = { 'mac-a': 'a', 'mac-c': 'c' }
const synAckFrom = (senderMac: string): SynResult => ({ type: 'synAck', senderMac })
const TIMEOUT: SynResult = { type: 'timeout' }
/** A SYN without a reply, and the burst that follows it. */
const repeatSyn = (syn: string) => Array.from({ length: 25 }, () => syn)

function createTransport(replies: readonly SynResult[], arpReplies: string[], isEbpf = false) {
  const clock = new SimClock()
  const sent: string[] = []
  const probeQueue = {
    links: [buildLink({ addresses: [{ address: '192.168.1.2', prefixBits: 24 }] })],
    probe: () => Promise.resolve(new Set(arpReplies)),
    waitForSlot: () => Promise.resolve(),
  }
  const transport = new DataPathTransport({
    probeQueue,
    sender: {
      send: ({ mac, ttl = 64, bypassesTc }) =>
        Promise.resolve(replies[sent.push(`${mac} ${ttl}${bypassesTc ? ' past tc' : ''}`) - 1] ?? { type: 'timeout' }),
    },
    selectSource: () => parseIp('192.168.1.2') ?? null,
    findNode: (mac) => NODE_BY_MAC[mac] ?? null,
    isEbpf: () => isEbpf,
    clock,
  })
  return { transport, probeQueue, sent, clock }
}

const CASES: readonly Readonly<{
  name: string
  replies: readonly SynResult[]
  arpReplies?: string[]
  nextHop?: string
  isEbpf?: boolean
  localPods?: LocalPods
  expected: DataPathAttemptOutcome
  /** The destination MAC address and the TTL of each SYN. */
  expectedSyns: readonly string[]
}>[] = [
  { name: 'the node replies', replies: [synAckFrom('mac-a')], expected: 'ok', expectedSyns: ['mac-a 64'] },
  {
    name: 'the reply comes through a router',
    replies: [synAckFrom('router')],
    expected: 'ok',
    expectedSyns: ['mac-a 64'],
  },
  {
    name: 'another node replies with direct server return',
    replies: [synAckFrom('mac-c'), synAckFrom('mac-c')],
    expected: 'ok',
    expectedSyns: ['mac-a 64', 'mac-a 3'],
  },
  {
    name: 'another node replies only because a router passed the SYN on',
    replies: [synAckFrom('mac-c')],
    expected: 'timeout',
    expectedSyns: ['mac-a 64', 'mac-a 3'],
  },
  {
    name: 'another host also answers ARP',
    replies: [synAckFrom('mac-a')],
    arpReplies: ['other', 'mac-a'],
    expected: 'ok',
    expectedSyns: ['mac-a 64'],
  },
  {
    name: 'only another host answers ARP',
    replies: [],
    arpReplies: ['other'],
    expected: 'noPeerOnLink',
    expectedSyns: [],
  },
  {
    name: 'the next hop is on no link',
    replies: [],
    nextHop: '172.16.0.1',
    expected: 'noPeerOnLink',
    expectedSyns: [],
  },
  { name: 'the reply has no link-layer header', replies: [synAckFrom('')], expected: 'ok', expectedSyns: ['mac-a 64'] },
  {
    name: 'an eBPF node replies',
    replies: [synAckFrom('mac-a')],
    isEbpf: true,
    expected: 'ok',
    expectedSyns: ['mac-a 64 past tc'],
  },
  {
    name: 'an eBPF node does not reply for Pods on other nodes',
    replies: [],
    isEbpf: true,
    expected: 'timeout',
    expectedSyns: ['mac-a 64 past tc'],
  },
  ...(['all', 'sticky'] as const).map((localPods) => ({
    name: `an eBPF node does not reply, and the Pods on this node are ${localPods}`,
    replies: [],
    isEbpf: true,
    localPods,
    expected: 'noReplyWithEbpf' as const,
    expectedSyns: ['mac-a 64 past tc'],
  })),
  {
    name: 'an eBPF node does not reply for Pods here and elsewhere',
    replies: [],
    isEbpf: true,
    localPods: 'some',
    expected: 'timeout',
    expectedSyns: repeatSyn('mac-a 64 past tc'),
  },
  {
    name: 'direct server return hides the replies to the first SYNs',
    replies: [TIMEOUT, TIMEOUT, synAckFrom('mac-a')],
    isEbpf: true,
    localPods: 'some',
    expected: 'ok',
    expectedSyns: repeatSyn('mac-a 64 past tc'),
  },
  {
    name: 'direct server return hides the reply to the SYN with the small TTL',
    replies: [synAckFrom('mac-c'), TIMEOUT, synAckFrom('mac-c')],
    isEbpf: true,
    localPods: 'some',
    expected: 'ok',
    expectedSyns: ['mac-a 64 past tc', ...repeatSyn('mac-a 3 past tc')],
  },
  {
    name: 'an eBPF data plane replies only to the SYN with the large TTL',
    replies: [synAckFrom('mac-c')],
    isEbpf: true,
    expected: 'noReplyWithEbpf',
    expectedSyns: ['mac-a 64 past tc', 'mac-a 3 past tc'],
  },
  {
    name: 'kube-proxy does not reply for a Pod on this node',
    replies: [],
    localPods: 'all',
    expected: 'timeout',
    expectedSyns: ['mac-a 64'],
  },
  {
    name: 'an eBPF node refuses',
    replies: [{ type: 'reset', senderMac: 'mac-a' }],
    isEbpf: true,
    expected: 'reset',
    expectedSyns: ['mac-a 64 past tc'],
  },
  {
    name: 'no socket can be opened',
    replies: [{ type: 'notSent' }],
    expected: 'pending',
    expectedSyns: ['mac-a 64'],
  },
]
for (const {
  name,
  replies,
  arpReplies = ['mac-a'],
  nextHop = TARGET.nextHop,
  isEbpf,
  localPods,
  expected,
  expectedSyns,
} of CASES) {
  test(`DataPathTransport returns ${expected} if ${name}`, async () => {
    const { transport, sent } = createTransport(replies, arpReplies, isEbpf)
    assert.equal(await transport.probe({ ...TARGET, nextHop, localPods }), expected)
    assert.deepEqual(sent, expectedSyns)
  })
}

for (const { name, earlier, expected } of [
  { name: 'such a Pod has replied', earlier: [['all', ['mac-a']]], expected: 'timeout' },
  { name: 'only a Pod of the announcer has replied', earlier: [[undefined, ['mac-a']]], expected: 'noReplyWithEbpf' },
  {
    name: 'another Service uses direct server return',
    earlier: [
      ['all', ['mac-a']],
      [undefined, ['mac-c', 'mac-c']],
    ],
    expected: 'noReplyWithEbpf',
  },
] as const) {
  test(`DataPathTransport returns ${expected} for a silent Pod on its own eBPF node if ${name}`, async () => {
    const replies = earlier.flatMap(([, macs]) => macs.map(synAckFrom))
    const { transport } = createTransport(replies, ['mac-a'], true)
    for (const [localPods] of earlier) assert.equal(await transport.probe({ ...TARGET, localPods }), 'ok')

    assert.equal(await transport.probe({ ...TARGET, localPods: 'all' }), expected)
  })
}

test('DataPathTransport does not confirm a failure if the node no longer answers ARP', async () => {
  const arpReplies = ['mac-a']
  const { transport, clock } = createTransport([synAckFrom('mac-a')], arpReplies)
  assert.equal(await transport.probe(TARGET), 'ok')
  arpReplies.length = 0
  await clock.advance(10_000)
  assert.equal(await transport.probe(TARGET), 'timeout')
  assert.equal(await transport.probe(TARGET, { verifiesLink: true }), 'noPeerOnLink')
})

test('DataPathTransport resolves a successor whose first reply to ARP is lost', async () => {
  const { transport, probeQueue } = createTransport([synAckFrom('mac-a')], [])
  const arpReplies = [[], ['mac-a']]
  probeQueue.probe = () => Promise.resolve(new Set(arpReplies.shift()))
  assert.equal(await transport.probe({ ...TARGET, nodeAddress: TARGET.nextHop }, { verifiesLink: true }), 'ok')
})

for (const senderMac of ['mac-c', 'router']) {
  test(`DataPathTransport does not accept a SYN-ACK from ${senderMac} if the node no longer answers ARP`, async () => {
    const arpReplies = ['mac-a']
    const { transport, clock } = createTransport(['mac-a', senderMac, senderMac].map(synAckFrom), arpReplies)
    assert.equal(await transport.probe(TARGET), 'ok')
    arpReplies.length = 0
    await clock.advance(10_000)
    assert.equal(await transport.probe(TARGET), 'noPeerOnLink')
  })
}

test('DataPathTransport probes a balanced address with a TTL of 3', async () => {
  const { transport, sent } = createTransport([synAckFrom('mac-a')], ['mac-a'])
  assert.equal(await transport.probe({ ...TARGET, isBalanced: true }), 'ok')
  assert.deepEqual(sent, ['mac-a 3'])
})
