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
    assert.deepEqual([...buildSpeakerInventory(pods).running.keys()], nodes)
  })
}
