// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../test/framework/fake/clock.ts'
import type { KubeApi } from '../kube/api.ts'
import { SpeakerInventory } from './speaker-inventory.ts'

const MANIFEST_LABELS = { app: 'metallb', component: 'speaker' }
const CHART_LABELS = { 'app.kubernetes.io/name': 'metallb', 'app.kubernetes.io/component': 'speaker' }
const RUNS = { phase: 'Running' }
const withContainerState = (buildState: object) => ({
  ...RUNS,
  containerStatuses: [{ name: 'speaker', state: buildState }],
})
const buildPod = (nodeName: string, labels: object, status: object = RUNS) => ({
  metadata: { name: `pod-${nodeName}`, labels },
  spec: { nodeName },
  status,
})
const buildState = (name: string) => ({ metadata: { name } })

const CASES: readonly Readonly<{ name: string; pods: readonly object[]; nodes: readonly string[] }>[] = [
  {
    name: 'finds speakers with the labels of the manifests',
    pods: [buildPod('a', MANIFEST_LABELS), buildPod('b', MANIFEST_LABELS)],
    nodes: ['a', 'b'],
  },
  { name: 'finds speakers with the labels of the Helm chart', pods: [buildPod('a', CHART_LABELS)], nodes: ['a'] },
  {
    name: 'includes a speaker whose container is running',
    pods: [buildPod('a', MANIFEST_LABELS, withContainerState({ running: {} }))],
    nodes: ['a'],
  },
  {
    name: 'skips a speaker in CrashLoopBackOff',
    pods: [buildPod('a', MANIFEST_LABELS, withContainerState({ waiting: { reason: 'CrashLoopBackOff' } }))],
    nodes: [],
  },
  { name: 'skips a Pending speaker Pod', pods: [buildPod('a', MANIFEST_LABELS, { phase: 'Pending' })], nodes: [] },
  {
    name: 'skips Pods of other components',
    pods: [buildPod('a', { app: 'metallb', component: 'controller' })],
    nodes: [],
  },
  { name: 'returns no nodes if there are no Pods', pods: [], nodes: [] },
]

function createInventory(pods: readonly object[], states: readonly object[]) {
  const requests: string[] = []
  const api: KubeApi = {
    request: () => Promise.reject(new Error('only streaming list requests are expected')),
    async *stream({ path }) {
      requests.push(path)
      const items = path.endsWith('/pods') ? pods : states
      yield Buffer.from(JSON.stringify({ kind: 'List', metadata: { resourceVersion: '1' }, items }))
    },
    close: () => {},
  }
  const clock = new SimClock()
  const speakers = new SpeakerInventory({ api, namespace: 'metallb-system', clock })
  return { speakers, requests, clock }
}

for (const { name, pods, nodes } of CASES) {
  test(`when listing the running speaker Pods, SpeakerInventory ${name}`, async () => {
    assert.deepEqual([...(await createInventory(pods, []).speakers.listRunning()).keys()], nodes)
  })
}

test('SpeakerInventory reads --drain-on-cordon from the arguments of the speaker Pods', async () => {
  const ARGS: Record<string, readonly string[]> = {
    a: ['--port=7472', '--drain-on-cordon'],
    b: ['--drain-on-cordon=true'],
    c: ['--drain-on-cordon=false'],
    d: [],
  }
  const pods = Object.entries(ARGS).map(([name, args]) => {
    const found = buildPod(name, MANIFEST_LABELS)
    return { ...found, spec: { ...found.spec, containers: [{ name: 'speaker', args }] } }
  })
  const running = await createInventory([...pods, buildPod('e', MANIFEST_LABELS)], []).speakers.listRunning()
  assert.deepEqual(
    [...running].map(([name, { drainsOnCordon }]) => `${name} ${drainsOnCordon}`),
    ['a true', 'b true', 'c false', 'd false', 'e false'],
  )
})

test('SpeakerInventory detects speakers that treat terminating endpoints as ready, as MetalLB does', async () => {
  const buildSpeakerPod = (name: string, args: readonly string[]) => ({
    ...buildPod(name, { ...MANIFEST_LABELS, ...CHART_LABELS }),
    spec: { nodeName: name, containers: [{ name: 'speaker', args }] },
  })
  const pods = [
    buildSpeakerPod('default', []),
    buildSpeakerPod('flag', ['--prefer-ready-endpoints=false']),
    buildPod('metallb', CHART_LABELS),
  ]
  const running = await createInventory(pods, []).speakers.listRunning()
  assert.deepEqual(
    [...running].flatMap(([name, one]) => (one.treatsTerminatingAsReady ? name : [])),
    ['flag', 'metallb'],
  )
})

test('SpeakerInventory returns the network interface problems that a speaker reports, truncated to 500 characters', async () => {
  const conditions = ['noCarrier', 'mtuMismatch'].map((code) => ({
    type: `metallb.io/${code}`,
    message: 'x'.repeat(600),
  }))
  const running = await createInventory(
    [buildPod('a', MANIFEST_LABELS)],
    [{ ...buildState('speaker-a'), status: { conditions } }],
  ).speakers.listRunning()
  assert.deepEqual(running.get('a')?.links, { noCarrier: 'x'.repeat(500) })
})

test('SpeakerInventory serves 1,000 concurrent callers with one list per resource', async () => {
  const { speakers, requests } = createInventory([buildPod('a', MANIFEST_LABELS)], [])
  await Promise.all(Array.from({ length: 1000 }, () => speakers.listRunning()))
  assert.equal(requests.length, 2)
})

test('SpeakerInventory sends no API request if the caller accepts an older cached list of speakers', async () => {
  const { speakers, requests, clock } = createInventory([buildPod('a', MANIFEST_LABELS)], [])
  await speakers.listRunning()
  await clock.advance(60_000)
  await speakers.listRunning(300_000)
  assert.equal(requests.length, 2)
  await speakers.listRunning()
  assert.equal(requests.length, 4)
})
