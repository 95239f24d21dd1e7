// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { UNREAD_FACTS } from '../../../test/framework/builders/diagnostics/cluster-snapshot.ts'
import { buildStatusSources, startController } from '../../../test/framework/builders/diagnostics/controller.ts'
import { buildSpeakerFacts, buildStanding } from '../../../test/framework/builders/diagnostics/standings.ts'
import {
  buildBgpAdvertisement,
  buildCoreObject,
  buildNodeObject,
  buildPeerObject,
  buildPoolObject,
} from '../../../test/framework/builders/model/kube-objects.ts'
import { computeSessionId } from '../../plan/last-routes.ts'
import { explain } from './explain.ts'

test("explain shows the route that a drained node keeps because another node's session is down", async (context) => {
  const node = buildNodeObject('n1')
  const controller = await startController([
    buildPoolObject('public', ['192.0.2.1/32']),
    buildBgpAdvertisement('all'),
    buildPeerObject('inner', { myASN: 64_500, peerASN: 64_501, peerAddress: '10.0.0.1' }),
    buildPeerObject('outer', { myASN: 64_500, peerASN: 64_501, peerAddress: '10.0.0.2' }),
    { ...node, metadata: { ...node.metadata, annotations: { 'metallb.io/drain': 'reboot' } } },
    buildNodeObject('n2'),
    buildCoreObject('Service', 'a', { spec: { type: 'LoadBalancer', ports: [{ port: 80 }] } }, { namespace: 'shop' }),
  ])
  context.after(() => controller.stop())

  const n1 = buildStanding({ drained: true })
  const n2 = buildStanding({ liveBgpSessions: new Set([computeSessionId('inner', 'ipv4')]) })
  const cluster = { ...UNREAD_FACTS, ...buildSpeakerFacts(['n1', 'n2'], { n1, n2 }) }
  const sources = { ...(await buildStatusSources(controller, null)), cluster }
  const { steps } = await explain(sources, { kind: 'service', name: 'shop/a', nowMs: 0 })

  const facts = steps.find(({ title }) => title === 'BGP')?.facts ?? []
  assert.match(facts[0]?.text ?? '', /\bsends? 192\.0\.2\.1\/32 to outer\b/)
})
