// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { computeSessionId } from '../../plan/last-routes.ts'
import { buildSessionMetadata } from './session-metadata.ts'

const UP = { name: 'tor', canSend: { ipv4: true } }
const DOWN = { name: 'spine' }
const ONLY_TOR = new Set([computeSessionId('tor', 'ipv4')])

const CASES = [
  { name: 'an empty list without peers', sessions: [], noBgpSession: false, liveBgpSessions: new Set() },
  { name: 'its sessions even if all of them work', sessions: [UP], noBgpSession: false, liveBgpSessions: ONLY_TOR },
  { name: 'only a flag if no session works', sessions: [DOWN], noBgpSession: true, liveBgpSessions: undefined },
  {
    name: 'nothing if all sessions work and are too many to list',
    sessions: Array.from({ length: 33 }, (_, index) => ({ ...UP, name: `tor-${index}` })),
    noBgpSession: false,
    liveBgpSessions: undefined,
  },
  {
    name: 'the session that works if another is down',
    sessions: [UP, DOWN],
    noBgpSession: false,
    liveBgpSessions: ONLY_TOR,
  },
  {
    name: 'the IP family that works if a session cannot send the other',
    sessions: [{ name: 'tor', canSend: { ipv4: true, ipv6: false } }],
    noBgpSession: false,
    liveBgpSessions: ONLY_TOR,
  },
]
for (const { name, sessions, ...expected } of CASES) {
  test(`buildSessionMetadata publishes ${name}`, () => {
    assert.deepEqual(buildSessionMetadata(sessions), expected)
  })
}
