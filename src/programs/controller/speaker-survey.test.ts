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
  ['installed by our manifest', [pod('a', OURS), pod('b', OURS)], ['a', 'b']],
  ['installed by the chart', [pod('a', CHART)], ['a']],
  ['its process runs', [pod('a', OURS, container({ running: {} }))], ['a']],
  ['its process does not start', [pod('a', OURS, container({ waiting: { reason: 'CrashLoopBackOff' } }))], []],
  ['its image is not there', [pod('a', OURS, { phase: 'Pending' })], []],
  ['a Pod of another kind', [pod('a', { app: 'metallb', component: 'controller' })], []],
  ['no speaker at all', [], []],
]

function survey(pods: readonly object[], states: readonly object[]) {
  const asked: string[] = []
  const api: KubeApi = {
    request: () => Promise.reject(new Error('nothing is asked for in one piece')),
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
  test(`nodes with a running speaker: ${name}`, async () => {
    assert.deepEqual([...(await survey(pods, []).speakers.running()).keys()], nodes)
  })
}

test('which speakers drain a cordoned node is read from the arguments of their Pods', async () => {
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

test("SpeakerSurvey finds the speakers that have MetalLB's rule for terminating endpoints", async () => {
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

test('what a speaker reports about its interfaces is kept with it, up to a length', async () => {
  const conditions = ['noCarrier', 'mtuDiffers'].map((code) => ({
    type: `metallb.io/${code}`,
    message: 'x'.repeat(600),
  }))
  const running = await survey([pod('a', OURS)], [{ ...state('speaker-a'), status: { conditions } }]).speakers.running()
  assert.deepEqual(running.get('a')?.links, { noCarrier: 'x'.repeat(500) })
})

test('a thousand who ask at once are served by one look', async () => {
  const { speakers, asked } = survey([pod('a', OURS)], [])
  await Promise.all(Array.from({ length: 1000 }, () => speakers.running()))
  assert.equal(asked.length, 2)
})

test('a caller may accept an older answer, which costs no request', async () => {
  const { speakers, asked, clock } = survey([pod('a', OURS)], [])
  await speakers.running()
  await clock.advance(60_000)
  await speakers.running(300_000)
  assert.equal(asked.length, 2)
  await speakers.running()
  assert.equal(asked.length, 4)
})
