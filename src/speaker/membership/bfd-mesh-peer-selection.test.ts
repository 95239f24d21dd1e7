// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { selectBfdMeshPeers } from './bfd-mesh-peer-selection.ts'

const buildNodeNames = (count: number): string[] => Array.from({ length: count }, (_, i) => `node${i}`)

const hashName = (name: string): string => hash('sha256', name)

const SIZES: Readonly<{ name: string; members: number; expected: number }>[] = [
  { name: 'selectBfdMeshPeers returns no peer for a single member', members: 1, expected: 0 },
  { name: 'selectBfdMeshPeers pairs two members with each other', members: 2, expected: 1 },
  { name: 'selectBfdMeshPeers builds a full mesh for up to 32 members', members: 32, expected: 31 },
  { name: 'selectBfdMeshPeers returns 3 neighbors on each side for 33 members', members: 33, expected: 6 },
  { name: 'selectBfdMeshPeers returns only 6 neighbors for 1,000 members', members: 1000, expected: 6 },
]
for (const { name, members, expected } of SIZES) {
  test(name, () => {
    const peers = selectBfdMeshPeers('node0', buildNodeNames(members))
    assert.equal(peers.length, expected)
    assert.equal(new Set(peers).size, expected)
    assert.ok(!peers.includes('node0'))
  })
}

test('selectBfdMeshPeers orders peers by the SHA-256 of their names', () => {
  // printf %s NAME | sha256sum: n2 0480…, n1 676b…, n3 8721…, n4 8845…
  const members = ['n1', 'n2', 'n3', 'n4']
  assert.deepEqual(selectBfdMeshPeers('n1', members), ['n3', 'n4', 'n2'])
})

test('selectBfdMeshPeers returns the 3 successors and 3 predecessors on the hash ring of 33 members', () => {
  const members = buildNodeNames(33)
  const hashRing = members.toSorted((a, b) => (hashName(a) < hashName(b) ? -1 : 1))
  const at = hashRing.indexOf('node5')
  const neighbors = [1, 2, 3, -3, -2, -1].map((offset) => hashRing.at((at + offset) % 33))
  assert.deepEqual(selectBfdMeshPeers('node5', members), neighbors)
})

test('selectBfdMeshPeers gives the same result with duplicate members or without the local node', () => {
  const members = buildNodeNames(40)
  const expected = selectBfdMeshPeers('node7', members)
  assert.deepEqual(selectBfdMeshPeers('node7', [...members, ...members]), expected)
  assert.deepEqual(
    selectBfdMeshPeers(
      'node7',
      members.filter((name) => name !== 'node7'),
    ),
    expected,
  )
})

test('selectBfdMeshPeers is symmetric, regardless of the order of the members', async () => {
  const names = fc.uniqueArray(fc.string({ minLength: 1, maxLength: 12, unit: 'grapheme' }), {
    minLength: 2,
    maxLength: 60,
  })
  await fc.assert(
    fc.property(names, fc.integer(), (members, rotation) => {
      const rotated = [...members.slice(rotation % members.length), ...members.slice(0, rotation % members.length)]
      const [self = ''] = members
      for (const peer of selectBfdMeshPeers(self, members)) assert.ok(selectBfdMeshPeers(peer, rotated).includes(self))
      for (const other of members) {
        if (other === self) continue
        assert.equal(
          selectBfdMeshPeers(self, members).includes(other),
          selectBfdMeshPeers(other, rotated).includes(self),
        )
      }
    }),
    { numRuns: 30 },
  )
})
