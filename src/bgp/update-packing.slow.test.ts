// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildRoute, EGRESS, FakeRibPeer } from '../../test/framework/builders/bgp/rib-fixture.ts'
import { Rib } from './rib.ts'

const PREFIX_COUNT = 100_000
const ATTRIBUTE_SET_COUNT = 10

test('the BGP RIB packs 100,000 prefixes with 10 attribute sets into few UPDATEs without blocking the event loop', () => {
  const rib = new Rib()
  for (let at = 0; at < PREFIX_COUNT; at++) {
    const route = {
      ...buildRoute('0.0.0.0/0', { communities: [at % ATTRIBUTE_SET_COUNT] }),
      prefix: { family: 'ipv4', first: 0x0a00_0000n + BigInt(at), prefixBits: 32 } as const,
    }
    rib.set(`s${at}`, [{ peer: 'p', route }])
  }

  rib.establish('p', EGRESS)
  const messages: Uint8Array[] = []
  let steps = 0
  for (const bytes of rib.generateUpdates('p')) {
    steps++
    if (bytes) messages.push(bytes)
  }

  assert.ok(steps > PREFIX_COUNT / 256, 'scanning the prefixes must yield regularly')
  const bytes = messages.reduce((sum, { length }) => sum + length, 0)
  assert.ok(bytes <= PREFIX_COUNT * 5 * 1.2, `sent ${bytes} bytes for ${PREFIX_COUNT * 5} bytes of prefixes`)

  const peer = new FakeRibPeer()
  for (const message of messages) peer.apply(message)
  assert.deepEqual([peer.table.size, peer.redundant.length], [PREFIX_COUNT, 0])
})
