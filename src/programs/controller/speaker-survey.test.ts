// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../test/sim/clock.ts'
import type { KubeApi } from '../../kube/api.ts'
import { SpeakerSurvey } from './speaker-survey.ts'

const OURS = { app: 'metallb', component: 'speaker' }
const CHART = { 'app.kubernetes.io/name': 'metallb', 'app.kubernetes.io/component': 'speaker' }
const RUNS = { phase: 'Running' }
const container = (state: object) => ({ ...RUNS, containerStatuses: [{ name: 'speaker', state }] })
const pod = (nodeName: string, labels: object, status: object = RUNS) => ({
  metadata: { name: `pod-${nodeName}`, labels },
  spec: { nodeName },
  status,
})
const state = (name: string) => ({ metadata: { name } })

const ROWS: readonly (readonly [string, readonly object[], readonly string[]])[] = [
  ['finds speakers with the labels of the manifests', [pod('a', OURS), pod('b', OURS)], ['a', 'b']],
  ['finds speakers with the labels of the Helm chart', [pod('a', CHART)], ['a']],
  ['includes a speaker whose container is running', [pod('a', OURS, container({ running: {} }))], ['a']],
  ['skips a speaker in CrashLoopBackOff', [pod('a', OURS, container({ waiting: { reason: 'CrashLoopBackOff' } }))], []],
  ['skips a Pending speaker Pod', [pod('a', OURS, { phase: 'Pending' })], []],
  ['skips Pods of other components', [pod('a', { app: 'metallb', component: 'controller' })], []],
  ['returns no nodes if there are no Pods', [], []],
]

function survey(pods: readonly object[], states: readonly object[]) {
  const asked: string[] = []
  const api: KubeApi = {
    request: () => Promise.reject(new Error('only streaming list requests are expected')),
    async *stream({ path }) {
      asked.push(path)
      const items = path.endsWith('/pods') ? pods : states
      yield Buffer.from(JSON.stringify({ kind: 'List', metadata: { resourceVersion: '1' }, items }))
    },
    close: () => {},
  }
  const clock = new SimClock()
  const speakers = new SpeakerSurvey({ api, namespace: 'metallb-system', clock })
  return { speakers, asked, clock }
}

for (const [name, pods, nodes] of ROWS) {
  test(`SpeakerInventory ${name}`, async () => {
    assert.deepEqual([...(await survey(pods, []).speakers.running()).keys()], nodes)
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
    const found = pod(name, OURS)
    return { ...found, spec: { ...found.spec, containers: [{ name: 'speaker', args }] } }
  })
  const running = await survey([...pods, pod('e', OURS)], []).speakers.running()
  assert.deepEqual(
    [...running].map(([name, { drainsOnCordon }]) => `${name} ${drainsOnCordon}`),
    ['a true', 'b true', 'c false', 'd false', 'e false'],
  )
})

test('SpeakerInventory detects speakers that treat terminating endpoints as ready, as MetalLB does', async () => {
  const ours = (name: string, args: readonly string[]) => ({
    ...pod(name, { ...OURS, ...CHART }),
    spec: { nodeName: name, containers: [{ name: 'speaker', args }] },
  })
  const pods = [ours('default', []), ours('flag', ['--prefer-ready-endpoints=false']), pod('metallb', CHART)]
  const running = await survey(pods, []).speakers.running()
  assert.deepEqual(
    [...running].flatMap(([name, one]) => (one.treatsTerminatingAsReady ? name : [])),
    ['flag', 'metallb'],
  )
})

test("SpeakerInventory returns a speaker's interface findings, truncated to 500 characters", async () => {
  const conditions = ['noCarrier', 'mtuDiffers'].map((code) => ({
    type: `metallb.io/${code}`,
    message: 'x'.repeat(600),
  }))
  const running = await survey([pod('a', OURS)], [{ ...state('speaker-a'), status: { conditions } }]).speakers.running()
  assert.deepEqual(running.get('a')?.links, { noCarrier: 'x'.repeat(500) })
})

test('SpeakerInventory serves 1,000 concurrent callers with one list per resource', async () => {
  const { speakers, asked } = survey([pod('a', OURS)], [])
  await Promise.all(Array.from({ length: 1000 }, () => speakers.running()))
  assert.equal(asked.length, 2)
})

test('SpeakerInventory sends no request if the caller accepts an older result', async () => {
  const { speakers, asked, clock } = survey([pod('a', OURS)], [])
  await speakers.running()
  await clock.advance(60_000)
  await speakers.running(300_000)
  assert.equal(asked.length, 2)
  await speakers.running()
  assert.equal(asked.length, 4)
})
