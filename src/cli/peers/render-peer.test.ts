// SPDX-License-Identifier: Apache-2.0
/** Tests how the details of a BGP peer are worded. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { renderPeerDetails } from './render-peer.ts'

test('renderPeerDetails says why a route has no next hop', () => {
  const suppressedRoutes = [{ peer: 'tor', prefix: '2001:db8::1/128', reason: 'noNextHop' }]

  const text = renderPeerDetails({ peers: [], bfd: [], routes: [], suppressedRoutes }, 0)

  assert.equal(
    /2001:db8::1\/128 +(.*)/.exec(text)?.[1],
    "the session's interface has no address of this family to use as the next hop (noNextHop)",
  )
})
