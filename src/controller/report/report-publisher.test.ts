// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { buildCoreObject, buildPeerObject, NAMESPACE } from '../../../test/framework/builders/model/kube-objects.ts'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import { MemoryApiServer } from '../../../test/framework/fake/memory-api-server.ts'
import {
  CONTROLLER_REPORT_KEY,
  MAX_LIST_ITEMS,
  parseControllerReport,
  REPORT_INTERVAL_MS,
} from '../../cluster-state/controller-report.ts'
import { checkStrictArp } from '../../findings/kube-proxy-strict-arp.ts'
import { KubeError, type KubeRequest } from '../../kube/api.ts'
import { createLog } from '../../lib/log.ts'
import { getNestedString } from '../../lib/unstructured.ts'
import { Controller } from '../controller.ts'
import { publishReports } from './report-publisher.ts'

async function startPublisher(t: TestContext, initial: Readonly<{ webhookError?: string; kubeProxy?: string }> = {}) {
  const [server, clock, term] = [new MemoryApiServer(), new SimClock(), new AbortController()]
  const client = server.createClient()
  const common = { namespace: NAMESPACE, classes: ['example.com/lb'], clock, log: createLog('none') }
  const controller = new Controller({ ...common, source: client, sink: client, fillDefaults: true })
  await controller.start()
  const state = { lookups: 0, mayWrite: true, isApiDown: false, webhookError: initial.webhookError ?? null }
  const texts: string[] = []
  const readInstallation = () => {
    state.lookups++
    const facts = { kubeProxy: { value: initial.kubeProxy ?? '' }, webhookError: { value: state.webhookError } }
    return Promise.resolve({
      ...facts,
      obsoleteKinds: { value: [] },
      speakerAccess: { value: [] },
    })
  }
  const request = ({ body }: KubeRequest) => {
    if (state.isApiDown) {
      return Promise.reject(new KubeError({ code: 'timeout', status: 0, retryAfterMs: null }, 'down'))
    }
    return Promise.resolve(texts.push(getNestedString(body, 'data', CONTROLLER_REPORT_KEY)))
  }
  const { view } = controller
  const options = {
    ...common,
    view,
    api: { request },
    readInstallation,
    probePods: () => Promise.resolve(new Map()),
    leader: () => 'controller-1',
    certificate: () => null,
    mayWrite: () => state.mayWrite,
    listRedactedPeersAndSecrets: () => view.configuration.objects.filter(({ kind }) => kind === 'BGPPeer'),
  }
  const running = publishReports(options, term.signal)
  t.after(async () => {
    term.abort()
    await Promise.all([running, controller.stop()])
  })
  await clock.advance(0)
  const apply: MemoryApiServer['apply'] = (...objects) => server.apply(...objects)
  return { clock, state, texts, apply, readLatest: () => parseControllerReport(JSON.parse(texts.at(-1) ?? 'null')) }
}

test('publishReports looks up and writes once per heartbeat at rest', async (t) => {
  const { clock, state, texts, readLatest } = await startPublisher(t)
  assert.deepEqual(readLatest()?.loadBalancerClasses, ['example.com/lb'])
  await clock.advance(REPORT_INTERVAL_MS - 1)
  assert.deepEqual([state.lookups, texts.length], [1, 1])
  await clock.advance(1)
  assert.deepEqual([state.lookups, texts.length], [2, 2])
})

test('publishReports writes a changed BGPPeer without new lookups, and ignores other changes', async (t) => {
  const { clock, state, texts, apply, readLatest } = await startPublisher(t)
  apply(buildPeerObject('tor'))
  await clock.advance(4000)
  assert.equal(readLatest()?.redactedObjects?.[0]?.metadata.name, 'tor')
  apply(buildCoreObject('Node', 'node-1', {}, { namespace: '' }))
  await clock.advance(4000)
  assert.deepEqual([state.lookups, texts.length], [1, 2])
})

function buildClusterIp(name: string, externalIPs: readonly string[]) {
  return buildCoreObject('Service', name, { spec: { ports: [{ port: 80 }], externalIPs } }, { namespace: 'shop' })
}

test('publishReports names a ClusterIP Service for as long as it has externalIPs', async (t) => {
  const { clock, texts, apply, readLatest } = await startPublisher(t)
  apply(buildClusterIp('plain', []))
  await clock.advance(2000)
  assert.deepEqual([readLatest()?.diagnosedOtherServices, texts.length], [[], 1])

  apply(buildClusterIp('web', ['192.0.2.1']))
  await clock.advance(2000)
  assert.deepEqual(readLatest()?.diagnosedOtherServices, ['shop/web'])

  apply(buildClusterIp('web', []))
  await clock.advance(2000)
  assert.deepEqual(readLatest()?.diagnosedOtherServices, [])
})

test('publishReports names no Service with externalIPs if it cannot name all', async (t) => {
  const { clock, apply, readLatest } = await startPublisher(t)

  apply(...Array.from({ length: MAX_LIST_ITEMS + 1 }, (_, index) => buildClusterIp(`web-${index}`, ['192.0.2.1'])))
  await clock.advance(2000)

  assert.equal(readLatest()?.diagnosedOtherServices, null)
})

test('publishReports soon corrects a failed webhook probe, and backs off while it keeps failing', async (t) => {
  const { clock, state, readLatest } = await startPublisher(t, { webhookError: 'no endpoints' })
  await clock.advance(60_000)
  assert.equal(state.lookups, 3)
  state.webhookError = null
  await clock.advance(10_000)
  assert.deepEqual(readLatest()?.webhookError, { value: null })
})

test('publishReports writes nothing without the Lease, and retries a failed write', async (t) => {
  const { clock, state, texts, apply } = await startPublisher(t)
  state.mayWrite = false
  apply(buildPeerObject('tor'))
  await clock.advance(4000)
  Object.assign(state, { mayWrite: true, isApiDown: true })
  await clock.advance(2000)
  assert.equal(texts.length, 1)
  state.isApiDown = false
  await clock.advance(10_000)
  assert.equal(texts.length, 2)
})

test('the report omits the content of bgpextras', async (t) => {
  const { clock, texts, apply } = await startPublisher(t)
  apply(buildCoreObject('ConfigMap', 'bgpextras', { data: { extras: 'neighbor 192.0.2.1 password hunter2' } }))
  await clock.advance(4000)
  assert.match(texts.at(-1) ?? '', /bgpextras/)
  assert.doesNotMatch(texts.at(-1) ?? '', /hunter2/)
})

test('the report omits the BGPPeers if they would not fit into a ConfigMap', async (t) => {
  const { clock, apply, readLatest } = await startPublisher(t)
  const labels = { large: 'x'.repeat(700_000) }
  const peer = buildPeerObject('tor')
  apply({ ...peer, metadata: { ...peer.metadata, labels } })
  await clock.advance(4000)
  assert.equal(readLatest()?.redactedObjects, null)
})

test('the report has no kube-proxy settings if the cluster has no kube-proxy ConfigMap', async (t) => {
  const { readLatest } = await startPublisher(t, { kubeProxy: '' })
  assert.deepEqual(readLatest()?.kubeProxy, { value: '' })
})

for (const kubeProxy of [
  'mode: ipvs\nipvs:\n  strictARP: false',
  'mode: "ipvs"',
  'mode: ipvs\nstrictARP: true',
  'mode: ""',
]) {
  test(`the report preserves the strictARP check of ${JSON.stringify(kubeProxy)}, and nothing else`, async (t) => {
    const { readLatest } = await startPublisher(t, { kubeProxy: `${kubeProxy}\nclusterCIDR: 10.244.0.0/16` })
    const reported = getNestedString(readLatest(), 'kubeProxy', 'value')
    assert.deepEqual(checkStrictArp(reported), checkStrictArp(kubeProxy))
    assert.doesNotMatch(reported, /clusterCIDR/)
  })
}
