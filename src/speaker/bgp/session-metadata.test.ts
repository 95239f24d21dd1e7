// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { mustParseIp } from '../../../test/framework/builders/must-parse-ip.ts'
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
    assert.deepEqual(
      buildSessionMetadata(sessions, () => undefined),
      { ...expected, bgpGateways: new Set() },
    )
  })
}

const findGatewayPeer = (session: string) => ({
  dynamicAddress: 'IPv4DefaultGateway' as const,
  address: mustParseIp(session === 'tor' ? '10.0.0.1' : '10.0.0.2'),
})

test('buildSessionMetadata publishes all gateways of dynamicAddress, and an ID for each that has a session', () => {
  assert.deepEqual(buildSessionMetadata([UP, { name: 'tor%2' }], findGatewayPeer), {
    noBgpSession: false,
    liveBgpSessions: new Set([...ONLY_TOR, computeSessionId('tor', 'ipv4', '10.0.0.1')]),
    bgpGateways: new Set(['10.0.0.1', '10.0.0.2']),
  })
})
