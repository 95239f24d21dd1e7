// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ETH0 } from '../../../test/framework/fake/peering-fixture.ts'
import { formatCidr } from '../../net/prefix.ts'
import { buildLinkMetadata } from './interface-metadata.ts'

test('buildLinkMetadata reports the network of an on-link route, so that a node with a /128 is a Layer 2 candidate there', () => {
  const link = { ...ETH0, addresses: [{ address: 'fd00::11', prefixBits: 128 }], onLinkPrefixes: ['fd00::/64'] }
  const { networks } = buildLinkMetadata(
    new Map([['eth0', link]]),
    { interfaceNames: new Set(), pools: [] },
    { findUnusable: () => [], networks: [] },
  )
  assert.deepEqual(networks.map(formatCidr), ['fd00::/64'])
})
