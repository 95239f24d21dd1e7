// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildPeer } from '../../test/framework/builders/plan/cluster-state-fixture.ts'
import type { Peer } from '../model/peer/peer.ts'
import { explainBgpFailoverTime } from './bgp-failover-time.ts'

const SESSION = { bfd: 'N/A', holdTime: '9s' }
const RESTARTING = { holdMs: 30_000, gracefulRestart: { restartMs: 120_000 } }
const BFD = { bfdProfile: 'fast' }

const CASES: readonly Readonly<{
  name: string
  peer?: Partial<Peer>
  sessions?: Parameters<typeof explainBgpFailoverTime>[1]
  expected: string | null
}>[] = [
  {
    name: 'uses the default while the session is down',
    sessions: [{ bfd: 'N/A' }],
    expected: 'for up to 90 s (the hold time)',
  },
  {
    name: 'adds the configured restart time',
    peer: RESTARTING,
    expected: 'for up to 150 s (the hold time plus 120 s of graceful restart)',
  },
  {
    name: 'prefers the negotiated timers',
    peer: RESTARTING,
    sessions: [SESSION, SESSION],
    expected: 'for up to 9 s (the hold time)',
  },
  {
    name: 'adds the negotiated restart time',
    sessions: [{ ...SESSION, gracefulRestartTime: '60s' }],
    expected: 'for up to 69 s (the hold time plus 60 s of graceful restart)',
  },
  {
    name: 'knows that a hold time of 0 never expires',
    sessions: [{ ...SESSION, holdTime: '0s' }],
    expected: 'indefinitely (the hold time is 0)',
  },
  {
    name: 'covers a router that does not answer BFD',
    peer: BFD,
    sessions: [{ ...SESSION, bfd: 'down' }],
    expected: 'for up to 9 s (the hold time)',
  },
  { name: 'says nothing with BFD', peer: BFD, sessions: [{ ...SESSION, bfd: 'up' }], expected: null },
  { name: 'says nothing about a daemon on the node', sessions: [{ ...SESSION, isLocal: true }], expected: null },
]

for (const { name, peer, sessions = [], expected } of CASES) {
  test(`explainBgpFailoverTime ${name}`, () => {
    const text = `without BFD, peer tor may keep sending traffic to a dead node ${expected}`
    assert.deepEqual(
      explainBgpFailoverTime(buildPeer('tor', [], peer), sessions),
      expected === null ? [] : [{ ok: null, subject: '', text }],
    )
  })
}
