// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { classifyProbeReplies, formatProxyArpWarning } from './classify-replies.ts'

const NO_REPLY = { node: 'b', link: 'eth0', owner: 'a', nodes: [], externalHosts: [], hasLocalKernelReply: false }
const CASES = [
  {
    name: 'is on another interface',
    interfaces: ['eth1'],
    expected:
      /\. It answers only on eth1, but b has the network .* on eth0\. Correct spec\.interfaces of the L2Advertisement\."/,
  },
  {
    name: 'is on this interface',
    interfaces: ['eth0'],
    expected: /"Node a should answer for the address, .*\. Check for ARP inspection .* promisc on\\"\."/,
  },
]
for (const { name, interfaces, expected } of CASES) {
  test(`classifyProbeReplies explains a missing reply if the advertisement ${name}`, () => {
    const outcome = classifyProbeReplies({ ...NO_REPLY, interfaces }, { port: 7946, getSpeakerState: () => 'native' })
    assert.match(JSON.stringify(outcome), expected)
  })
}

for (const { name, replies, expected } of [
  {
    name: 'the probing owner has too',
    replies: { node: 'a', hasLocalKernelReply: true, isHostAddress: true },
    expected: /^"unverified"$/,
  },
  {
    name: 'kube-proxy has put on kube-ipvs0 of the probing owner',
    replies: { node: 'a', hasLocalKernelReply: true },
    expected: /duplicateResponder.*Both a and c answer.*strictARP/,
  },
  {
    name: 'only the probing owner has on kube-ipvs0',
    replies: { node: 'a', nodes: [], hasLocalKernelReply: true },
    expected: /^"unverified"$/,
  },
  {
    name: 'the probing owner has yielded in a roll call',
    replies: { node: 'a', hasYielded: true },
    expected: /duplicateResponder.*Node c answers for the address in place of a\./,
  },
  { name: 'the probing owner lacks', replies: { node: 'a' }, expected: /duplicateResponder/ },
  { name: 'another node probes', replies: { hasLocalKernelReply: true }, expected: /duplicateResponder/ },
]) {
  test(`classifyProbeReplies judges the replies of other nodes for an address that ${name}`, () => {
    const all = { ...NO_REPLY, nodes: ['c'], interfaces: 'all', ...replies } as const
    assert.match(JSON.stringify(classifyProbeReplies(all, { port: 7946, getSpeakerState: () => 'native' })), expected)
  })
}

test('classifyProbeReplies suspects the switch port of an owner that does not reply at all', () => {
  const replies = { ...NO_REPLY, interfaces: 'all', isOwnerSilent: true } as const

  const outcome = classifyProbeReplies(replies, { port: 7946, getSpeakerState: () => 'native' })

  assert.deepEqual(outcome, {
    code: 'addressUnresponsive',
    message:
      'Node a should answer for the address, but b gets no ARP/NDP reply on interface eth0. Other hosts there reply. Check that the switch port of a carries this VLAN and is not isolated. Also check the uplink of any bridge in between.',
  })
})

const RENUMBER = 'take the address out of the pool, and give the Service another one.'
const MESSAGE_CASES = [
  {
    name: 'a speaker with another key',
    replies: { nodes: ['a', 'c'] },
    speaker: 'otherKey',
    code: 'duplicateResponder',
    message:
      'Both a and c answer for the address. The speaker on c is in a separate memberlist with a different key. Restart the speakers that have the old key.',
  },
  {
    name: 'an unreachable speaker',
    replies: { nodes: ['a', 'c'] },
    speaker: 'unreachable',
    code: 'duplicateResponder',
    message:
      'Both a and c answer for the address. The speaker on c is in a separate memberlist. Open port 7946 (TCP and UDP) between the nodes, and give all speakers the same key.',
  },
  {
    name: "a second reply from MetalLB's speaker",
    replies: { nodes: ['a', 'c'] },
    speaker: 'metallb',
    code: 'duplicateResponder',
    message: `Both a and c answer for the address. MetalLB's speaker runs on c, and elects by its own rule. Finish the switch to metallb-ts. If kube-proxy runs in IPVS mode, set strictARP: true. If the node uses the address itself, ${RENUMBER}`,
  },
  {
    name: "a missing reply from MetalLB's speaker",
    replies: {},
    speaker: 'metallb',
    code: 'addressUnresponsive',
    message:
      "Node a should answer for the address, but b gets no ARP/NDP reply on interface eth0. Node a itself is reachable there. MetalLB's speaker runs on a, and may elect another node. Read its log, or finish the switch to metallb-ts.",
  },
  {
    name: 'an external host',
    replies: { nodes: ['a'], externalHosts: ['02:00:00:00:00:09'] },
    speaker: 'native',
    code: 'addressConflict',
    message: `Host 02:00:00:00:00:09 answers for the address on interface eth0 of b. To end the conflict, ${RENUMBER}`,
  },
] as const
for (const { name, replies, speaker, code, message } of MESSAGE_CASES) {
  test(`classifyProbeReplies describes ${name}`, () => {
    const all = { ...NO_REPLY, interfaces: 'all', ...replies } as const
    assert.deepEqual(classifyProbeReplies(all, { port: 7946, getSpeakerState: () => speaker }), { code, message })
  })
}

test('formatProxyArpWarning names the host and the remedy', () => {
  assert.equal(
    formatProxyArpWarning([{ mac: '02:00:00:00:00:09', link: 'eth0' }]),
    'Host 02:00:00:00:00:09 on interface eth0 answers for many addresses. It is a router with proxy ARP, or an attacker. The speakers ignore its replies, but clients that accept them may not reach the Services. Turn proxy ARP off for the pools.',
  )
})
