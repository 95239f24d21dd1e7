// SPDX-License-Identifier: Apache-2.0
/** Tests a real speaker end to end, from Kubernetes objects to admin API responses and metrics. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildCoreObject,
  buildL2Advertisement,
  buildNodeObject,
  buildPoolObject,
} from '../../test/framework/builders/model/kube-objects.ts'
import { flushEventLoop } from '../../test/framework/fake/clock.ts'
import { buildLink } from '../../test/framework/fake/link-builder.ts'
import { MemoryApiServer } from '../../test/framework/fake/memory-api-server.ts'
import { SimNeighborFastPath } from '../../test/framework/fake/neighbor-fast-path.ts'
import { SimLinks } from '../../test/framework/fake/network-links.ts'
import { registerK8sClientMetrics } from '../daemon/k8s-client-metrics.ts'
import { L2Responder } from '../l2/responder.ts'
import { systemClock } from '../lib/clock.ts'
import { createLog } from '../lib/log.ts'
import { MetricRegistry } from '../lib/metric-registry.ts'
import { streamJsonObject } from '../server/admin-endpoints.ts'
import { RecentLogBuffer } from '../server/recent-log-buffer.ts'
import { createSpeakerEndpoints } from './admin-endpoints.ts'
import type { BgpPeerStats } from './bgp/peer-stats.ts'
import { buildMembersResponse } from './membership/members-response.ts'
import { registerSpeakerMetrics } from './metrics.ts'
import { Speaker } from './reconciler.ts'

const LINK = buildLink()

const buildService = (name: string, ip: string) => {
  const spec = { type: 'LoadBalancer', ports: [{ port: 80 }] }
  const status = { loadBalancer: { ingress: [{ ip }] } }
  return buildCoreObject('Service', name, { spec, status }, { namespace: 'default' })
}
const buildSlice = (name: string) => {
  const meta = { namespace: 'default', labels: { 'kubernetes.io/service-name': name } }
  const endpoints = [{ addresses: ['10.0.0.1'], nodeName: 'iris1', conditions: { ready: true } }]
  const object = buildCoreObject('EndpointSlice', `${name}-1`, { addressType: 'IPv4', endpoints }, meta)
  return { ...object, apiVersion: 'discovery.k8s.io/v1' }
}

const NO_PEERS: BgpPeerStats = {
  node: 'iris1',
  peers: () => [],
  configured: () => undefined,
  sent: () => [],
  suppressed: () => [],
  bfd: () => [],
}

test("the speaker's admin API and metrics show announced Services and skip reasons as objects change", async () => {
  const api = new MemoryApiServer()
  // MetalLB's election assigns 10.20.30.1 to iris2 and 10.20.30.2 to iris1.
  const services = [
    buildService('web', '10.20.30.1'),
    buildSlice('web'),
    buildService('api', '10.20.30.2'),
    buildSlice('api'),
  ]
  api.apply(
    buildPoolObject('a', ['10.20.30.0/24']),
    buildL2Advertisement('a'),
    buildNodeObject('iris1'),
    buildNodeObject('iris2'),
    ...services,
  )

  const directory = { usable: false, path: '/run', reason: 'a test' } as const
  const history = new RecentLogBuffer({ component: 'speaker', directory, clock: systemClock })
  const log = history.wrapLog(createLog('none'))
  const links = new SimLinks([LINK])
  const responderDeps = { fastPath: new SimNeighborFastPath(), links, clock: systemClock, excludeInterfaces: [] }
  const speaker = new Speaker({
    source: api.createClient(),
    responder: new L2Responder({ ...responderDeps, log }),
    log,
    namespace: 'metallb-system',
    node: 'iris2',
    classes: [],
    ignoreExcludeLabel: false,
    drainOnCordon: false,
  })

  const metrics = new MetricRegistry()
  registerSpeakerMetrics(metrics, speaker.view)
  registerK8sClientMetrics(metrics, speaker.view)
  const endpoints = createSpeakerEndpoints({
    view: speaker.view,
    history,
    members: () => buildMembersResponse(speaker.view, null),
    peers: NO_PEERS,
  })
  const getPlannedServices = () => JSON.parse([...streamJsonObject(endpoints.plan())].join('')).services
  const getAnnouncedSeries = async () => (await metrics.render()).match(/^metallb_speaker_announced.*/gm)

  assert.deepEqual(getPlannedServices(), [], 'the plan must be empty before the initial sync')

  await speaker.start()
  const web = { service: 'default/web', protocol: 'layer2', announce: true, ips: ['10.20.30.1'] }
  const skipReason = { reason: 'notOwner', message: 'node iris1 answers for 10.20.30.2' }
  assert.deepEqual(getPlannedServices(), [
    web,
    { service: 'default/api', protocol: 'layer2', announce: false, ...skipReason },
  ])
  const labels = 'service="default/web",protocol="layer2",node="iris2",ip="10.20.30.1"'
  assert.deepEqual(await getAnnouncedSeries(), [`metallb_speaker_announced{${labels}} 1`])
  assert.match(await metrics.render(), /^metallb_k8s_client_updates_total 8$/m)
  assert.match(
    [...streamJsonObject(endpoints.history())].join(''),
    /"event":"serviceAnnounced","service":"default\/web"/,
  )

  api.delete('Service', 'default', 'web')
  await flushEventLoop()
  assert.equal(await getAnnouncedSeries(), null)
  assert.deepEqual(
    getPlannedServices().map(({ service: name }: { service: string }) => name),
    ['default/api'],
  )
  await speaker.stop()
})
