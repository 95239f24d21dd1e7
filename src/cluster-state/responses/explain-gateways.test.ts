// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { UNREAD_FACTS } from '../../../test/framework/builders/diagnostics/cluster-snapshot.ts'
import { buildStatusSources, startController } from '../../../test/framework/builders/diagnostics/controller.ts'
import { buildSpeakerFacts } from '../../../test/framework/builders/diagnostics/standings.ts'
import { buildNodeObject, buildPeerObject } from '../../../test/framework/builders/model/kube-objects.ts'
import type { BgpSessionStatusRow } from '../../diagnostics/status-response.ts'
import { explain } from './explain.ts'

const NO_ROUTE = 'the node has no IPv4 default route'
const COMMON = { peer: 'rack', vrf: '', bfd: 'N/A' }
const SESSIONS: readonly BgpSessionStatusRow[] = [
  { ...COMMON, node: 'n1', router: '192.0.2.1', state: 'Established', message: '' },
  { ...COMMON, node: 'n1', router: '192.0.2.2', state: 'Active', message: 'connection refused' },
  { ...COMMON, node: 'n2', router: 'IPv4DefaultGateway', state: 'Idle', message: NO_ROUTE },
]

const controller = await startController([
  buildPeerObject('rack', { peerAddress: undefined, dynamicAddress: 'IPv4DefaultGateway' }),
  buildNodeObject('n1'),
  buildNodeObject('n2'),
])
after(() => controller.stop())

async function explainObject(kind: 'peer' | 'node', name: string, stepTitle: string) {
  const cluster = { ...UNREAD_FACTS, ...buildSpeakerFacts(['n1', 'n2'], {}), sessions: SESSIONS }
  const sources = { ...(await buildStatusSources(controller, null)), cluster }
  const { summary, steps } = await explain(sources, { kind, name, nowMs: 0 })

  const facts = steps.find(({ title }) => title === stepTitle)?.facts ?? []
  return { summary, facts: facts.map(({ subject, text }) => `${subject} ${text}`).toSorted() }
}

test('explain peer names the gateways that each node has found, or why it has none', async () => {
  assert.deepEqual(await explainObject('peer', 'rack', 'Sessions'), {
    summary: '1 of 3 sessions are established',
    facts: [
      'n1 default gateway 192.0.2.1: Established',
      'n1 default gateway 192.0.2.2: Active: connection refused',
      `n2 Idle: ${NO_ROUTE}`,
    ],
  })
})

test('explain node names the gateways that the node has found, or why it has none', async () => {
  const [n1, n2] = await Promise.all(['n1', 'n2'].map((name) => explainObject('node', name, 'Gateways')))

  assert.deepEqual(n1?.facts, [
    'BGPPeer rack default gateway 192.0.2.1: Established',
    'BGPPeer rack default gateway 192.0.2.2: Active: connection refused',
  ])
  assert.deepEqual(n2?.facts, [`BGPPeer rack Idle: ${NO_ROUTE}`])
})
