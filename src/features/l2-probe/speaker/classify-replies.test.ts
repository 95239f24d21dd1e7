// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { classifyProbeReplies } from './classify-replies.ts'

const NO_REPLY = { node: 'b', link: 'eth0', owner: 'a', nodes: [], externalHosts: [], hasLocalKernelReply: false }
const CASES = [
  { name: 'is on another interface', interfaces: ['eth1'], expected: /only on eth1, but b has the network .* on eth0/ },
  { name: 'is on this interface', interfaces: ['eth0'], expected: /ARP inspection .* promisc on/ },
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
  { name: 'the probing owner lacks', replies: { node: 'a' }, expected: /duplicateResponder/ },
  { name: 'another node probes', replies: { hasLocalKernelReply: true }, expected: /duplicateResponder/ },
]) {
  test(`classifyProbeReplies judges the replies of other nodes for an address that ${name}`, () => {
    const all = { ...NO_REPLY, nodes: ['c'], interfaces: 'all', ...replies } as const
    assert.match(JSON.stringify(classifyProbeReplies(all, { port: 7946, getSpeakerState: () => 'native' })), expected)
  })
}

test('classifyProbeReplies names an external host that answers for the address', () => {
  const replies = { ...NO_REPLY, interfaces: 'all', externalHosts: ['02:00:00:00:00:09'] } as const

  assert.deepEqual(classifyProbeReplies(replies, { port: 7946, getSpeakerState: () => 'native' }), {
    code: 'addressConflict',
    message:
      'Host 02:00:00:00:00:09 answers for the address on interface eth0 of b. To end the conflict, take the address out of the pool, and give the Service another one.',
  })
})

test('classifyProbeReplies suspects the switch port of an owner that does not reply at all', () => {
  const replies = { ...NO_REPLY, interfaces: 'all', isOwnerSilent: true } as const

  const outcome = classifyProbeReplies(replies, { port: 7946, getSpeakerState: () => 'native' })

  assert.deepEqual(outcome, {
    code: 'addressUnresponsive',
    message:
      'Node a should answer for the address, but b gets no ARP/NDP reply on interface eth0. Other hosts there reply. Check that the switch port of a carries this VLAN and is not isolated. Also check the uplink of any bridge in between.',
  })
})
