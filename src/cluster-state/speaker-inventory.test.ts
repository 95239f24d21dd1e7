// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildSpeakerInventory } from './speaker-inventory.ts'

const MANIFEST_LABELS = { app: 'metallb', component: 'speaker' }
const CHART_LABELS = { 'app.kubernetes.io/name': 'metallb', 'app.kubernetes.io/component': 'speaker' }
const RUNS = { phase: 'Running' }
const withContainerState = (buildState: object) => ({
  ...RUNS,
  containerStatuses: [{ name: 'speaker', state: buildState }],
})
const buildPod = (nodeName: string, labels: Record<string, string>, status: object = RUNS) => ({
  metadata: { name: `pod-${nodeName}`, labels },
  spec: { nodeName, containers: [] },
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

for (const { name, pods, nodes } of CASES) {
  test(`buildSpeakerInventory ${name}`, () => {
    assert.deepEqual([...buildSpeakerInventory(pods, []).running.keys()], nodes)
  })
}

test('buildSpeakerInventory reads --drain-on-cordon from the arguments of the speaker Pods', () => {
  const ARGS: Record<string, string[]> = {
    a: ['--port=7472', '--drain-on-cordon'],
    b: ['--drain-on-cordon=true'],
    c: ['--drain-on-cordon=false'],
    d: [],
  }
  const pods = Object.entries(ARGS).map(([name, args]) => {
    const found = buildPod(name, MANIFEST_LABELS)
    return { ...found, spec: { ...found.spec, containers: [{ name: 'speaker', args }] } }
  })
  const { running } = buildSpeakerInventory([...pods, buildPod('e', MANIFEST_LABELS)], [])
  assert.deepEqual(
    [...running].map(([name, { drainsOnCordon }]) => `${name} ${drainsOnCordon}`),
    ['a true', 'b true', 'c false', 'd false', 'e false'],
  )
})

test('buildSpeakerInventory detects speakers that treat terminating endpoints as ready, as MetalLB does', () => {
  const buildSpeakerPod = (name: string, args: string[]) => ({
    ...buildPod(name, { ...MANIFEST_LABELS, ...CHART_LABELS }),
    spec: { nodeName: name, containers: [{ name: 'speaker', args }] },
  })
  const pods = [
    buildSpeakerPod('default', []),
    buildSpeakerPod('flag', ['--prefer-ready-endpoints=false']),
    buildPod('metallb', CHART_LABELS),
  ]
  const { running } = buildSpeakerInventory(pods, [])
  assert.deepEqual(
    [...running].flatMap(([name, one]) => (one.treatsTerminatingAsReady ? name : [])),
    ['flag', 'metallb'],
  )
})

test('buildSpeakerInventory returns the network interface problems that a speaker reports, truncated to 500 characters', () => {
  const conditions = ['noCarrier', 'mtuMismatch'].map((code) => ({
    type: `metallb.io/${code}`,
    status: 'True' as const,
    reason: code,
    lastTransitionTime: '',
    message: 'x'.repeat(600),
  }))
  const { running } = buildSpeakerInventory(
    [buildPod('a', MANIFEST_LABELS)],
    [{ ...buildState('speaker-a'), status: { conditions } }],
  )
  assert.deepEqual(running.get('a')?.links, { noCarrier: 'x'.repeat(500) })
})
