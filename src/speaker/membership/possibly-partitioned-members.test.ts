// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { MeshPeer } from '../../bfd/mesh-sessions.ts'
import type { MemberView } from '../../gossip/memberlist.ts'
import { selectBfdMeshPeers } from './bfd-mesh-peer-selection.ts'
import { PossiblyPartitionedMemberTracker } from './possibly-partitioned-members.ts'

const buildMember = (number: number, state: MemberView['state']): MemberView => {
  const at = { address: `10.0.0.${number}`, port: 7946 }
  return { name: `node${number}`, ...at, meta: new Uint8Array(0), state, incarnation: 1, sinceMs: 0 }
}

/** Builds the BFD endpoint of a member. Port 0 returns null, for a member without BFD. */
const buildMeshPeer = ({ name, address }: MemberView, port = 7947): MeshPeer | null =>
  port === 0 ? null : { name, address, port, instanceId: `start of ${name}` }

const updateMember = (lost: PossiblyPartitionedMemberTracker, view: MemberView, port?: number): void =>
  lost.update(view, buildMeshPeer(view, port))

const STATES: Readonly<{ name: string; states: MemberView['state'][]; port: number; expected: boolean }>[] = [
  {
    name: 'PossiblyPartitionedMemberTracker keeps a BFD session to a dead member',
    states: ['alive', 'dead'],
    port: 7947,
    expected: true,
  },
  {
    name: 'PossiblyPartitionedMemberTracker forgets a dead member that is alive again',
    states: ['dead', 'alive'],
    port: 7947,
    expected: false,
  },
  {
    name: 'PossiblyPartitionedMemberTracker does not track a suspected member',
    states: ['suspect'],
    port: 7947,
    expected: false,
  },
  {
    name: 'PossiblyPartitionedMemberTracker does not track a member that left gracefully',
    states: ['left'],
    port: 7947,
    expected: false,
  },
  {
    name: 'PossiblyPartitionedMemberTracker does not track a dead member without BFD',
    states: ['dead'],
    port: 0,
    expected: false,
  },
]
for (const { name, states, port, expected } of STATES) {
  test(name, () => {
    const lost = new PossiblyPartitionedMemberTracker()
    for (const state of states) updateMember(lost, buildMember(1, state), port)
    assert.deepEqual(lost.listMeshPeers('node0', new Map()), expected ? [buildMeshPeer(buildMember(1, 'dead'))] : [])
    assert.equal(lost.get('node1') !== undefined, expected)
  })
}

test('PossiblyPartitionedMemberTracker forgets a lost memberlist member once speaker discovery no longer returns its address', () => {
  const lost = new PossiblyPartitionedMemberTracker()
  updateMember(lost, buildMember(1, 'dead'))
  updateMember(lost, buildMember(2, 'dead'))
  lost.retainAddresses([{ address: '10.0.0.2', port: 7946 }])
  assert.deepEqual([lost.get('node1'), lost.get('node2')?.address], [undefined, '10.0.0.2'])
})

test('PossiblyPartitionedMemberTracker keeps only the latest lost memberlist member per address, and none at the address of a live member', () => {
  const lost = new PossiblyPartitionedMemberTracker()
  updateMember(lost, { ...buildMember(1, 'dead'), sinceMs: 5 })
  updateMember(lost, { ...buildMember(2, 'dead'), address: '10.0.0.1', sinceMs: 4 })
  lost.forgetReplaced(new Map())
  assert.deepEqual(
    lost.listMeshPeers('node0', new Map()).map(({ name }) => name),
    ['node1'],
  )
  lost.forgetReplaced(new Map([['node3', { address: '10.0.0.1' }]]))
  assert.deepEqual(lost.listMeshPeers('node0', new Map([['node3', { address: '10.0.0.1' }]])), [])
  assert.equal(lost.get('node1'), undefined)
})

test('PossiblyPartitionedMemberTracker keeps only the 1,024 most recently lost memberlist members when member names are forged', () => {
  const lost = new PossiblyPartitionedMemberTracker()
  for (let count = 0; count < 3_000; count++) {
    const fields = { address: `10.${count >> 8}.${count & 255}.1`, sinceMs: count }
    updateMember(lost, { ...buildMember(1, 'dead'), ...fields, name: `invented${count}` })
  }
  assert.deepEqual([lost.get('invented1975'), lost.get('invented1976')?.address], [undefined, '10.7.184.1'])
})

test('PossiblyPartitionedMemberTracker selects symmetric BFD peers across the two halves of a partitioned memberlist', () => {
  const names = Array.from({ length: 50 }, (_, number) => `node${number}`)
  const halves = [names.slice(0, 25), names.slice(25)] as const

  const meshPeersByNode = new Map<string, string[]>()
  for (const [localHalf, remoteHalf] of [halves, halves.toReversed()]) {
    for (const self of localHalf ?? []) {
      const lost = new PossiblyPartitionedMemberTracker()
      for (const name of remoteHalf ?? []) updateMember(lost, buildMember(Number(name.slice(4)), 'dead'))
      const live = new Map((localHalf ?? []).filter((name) => name !== self).map((name) => [name, { address: name }]))
      meshPeersByNode.set(
        self,
        lost.listMeshPeers(self, live).map(({ name }) => name),
      )
    }
  }

  const allMeshPeers = selectBfdMeshPeers('node3', names)
  assert.deepEqual(
    meshPeersByNode.get('node3'),
    allMeshPeers.filter((name) => halves[1].includes(name)),
  )

  for (const [self, others] of meshPeersByNode) {
    for (const other of others) assert.ok(meshPeersByNode.get(other)?.includes(self))
  }
})
