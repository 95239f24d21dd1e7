// SPDX-License-Identifier: Apache-2.0
/** Tests a real speaker end to end, from Kubernetes objects to admin API responses and metrics. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { core, l2, node, pool } from '../../../test/model/objects.ts'
import { buildLink } from '../../../test/sim/link-builder.ts'
import { MemoryObjects } from '../../../test/sim/memory-objects.ts'
import { SimReflex } from '../../../test/sim/neighbor-reflex.ts'
import { SimLinks } from '../../../test/sim/wire.ts'
import { Responder } from '../../l2/responder.ts'
import { systemClock } from '../../lib/clock.ts'
import { createLog } from '../../lib/log.ts'
import { Metrics } from '../../lib/metrics.ts'
import { registerClientMetrics } from '../daemon/client-metrics.ts'
import { jsonPieces } from '../listeners/documents.ts'
import { History } from '../listeners/history.ts'
import { speakerDocuments } from './documents.ts'
import { registerSpeakerMetrics } from './metrics.ts'
import { membersDocument } from './ring/members-document.ts'
import type { PeerReadings } from './routers/peers-readings.ts'
import { Speaker } from './speaker.ts'

const LINK = buildLink()

const service = (name: string, ip: string) => {
  const spec = { type: 'LoadBalancer', ports: [{ port: 80 }] }
  const status = { loadBalancer: { ingress: [{ ip }] } }
  return core('Service', name, { spec, status }, { namespace: 'default' })
}
const slice = (name: string) => {
  const meta = { namespace: 'default', labels: { 'kubernetes.io/service-name': name } }
  const endpoints = [{ addresses: ['10.0.0.1'], nodeName: 'iris1', conditions: { ready: true } }]
  const object = core('EndpointSlice', `${name}-1`, { addressType: 'IPv4', endpoints }, meta)
  return { ...object, apiVersion: 'discovery.k8s.io/v1' }
}

const NO_PEERS: PeerReadings = {
  node: 'iris1',
  peers: () => [],
  configured: () => undefined,
  sent: () => [],
  held: () => [],
  bfd: () => [],
}

test("the speaker's admin API and metrics show announced Services and skip reasons as objects change", async () => {
  const api = new MemoryObjects()
  // MetalLB's election assigns 10.20.30.1 to iris2 and 10.20.30.2 to iris1.
  const services = [service('web', '10.20.30.1'), slice('web'), service('api', '10.20.30.2'), slice('api')]
  api.apply(pool('a', ['10.20.30.0/24']), l2('a'), node('iris1'), node('iris2'), ...services)
  const directory = { usable: false, path: '/run', why: 'a test' } as const
  const history = new History({ program: 'speaker', directory, clock: systemClock })
  const log = history.recording(createLog('none'))
  const links = new SimLinks([LINK])
  const wire = { reflex: new SimReflex(), links, clock: systemClock, excludeInterfaces: [] }
  const speaker = new Speaker({
    source: api.open(),
    responder: new Responder({ ...wire, log }),
    log,
    namespace: 'metallb-system',
    node: 'iris2',
    classes: [],
    ignoreExcludeLabel: false,
    drainOnCordon: false,
  })
  const metrics = new Metrics()
  registerSpeakerMetrics(metrics, speaker.view)
  registerClientMetrics(metrics, speaker.view)
  const documents = speakerDocuments({
    view: speaker.view,
    history,
    members: () => membersDocument(speaker.view, null),
    peers: NO_PEERS,
  })
  const plan = () => JSON.parse([...jsonPieces(documents.plan())].join('')).services
  const announced = () => metrics.render().match(/^metallb_speaker_announced.*/gm)
  assert.deepEqual(plan(), [], 'the plan must be empty before the initial sync')
  await speaker.start()
  const web = { service: 'default/web', protocol: 'layer2', announce: true, ips: ['10.20.30.1'] }
  const why = { reason: 'notOwner', message: 'node iris1 answers for 10.20.30.2' }
  assert.deepEqual(plan(), [web, { service: 'default/api', protocol: 'layer2', announce: false, ...why }])
  const labels = 'service="default/web",protocol="layer2",node="iris2",ip="10.20.30.1"'
  assert.deepEqual(announced(), [`metallb_speaker_announced{${labels}} 1`])
  assert.match(metrics.render(), /^metallb_k8s_client_updates_total 8$/m)
  assert.match([...jsonPieces(documents.history())].join(''), /"event":"serviceAnnounced","service":"default\/web"/)
  api.delete('Service', 'default', 'web')
  await new Promise(setImmediate)
  await new Promise(setImmediate)
  assert.equal(announced(), null)
  assert.deepEqual(
    plan().map(({ service: name }: { service: string }) => name),
    ['default/api'],
  )
  await speaker.stop()
})
