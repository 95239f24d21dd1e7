// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type FrrRemovalStep, parseSpeakerPodMigrationState, planFrrRemovalStep } from './frr-removal-plan.ts'

const SPEAKERS = {
  old: { isMetallbTs: false, isReady: true },
  new: { isMetallbTs: true, isReady: false },
  ready: { isMetallbTs: true, isReady: true },
}
type TestCase = Readonly<{
  name: string
  /** Space-separated nodes that run FRR, and nodes that have been excluded. */
  frr: readonly [string, string]
  speakers: Readonly<Record<string, keyof typeof SPEAKERS>>
  sinceLastExclusionMs?: number
  step: string
}>

const CASES: readonly TestCase[] = [
  {
    name: 'waits until a metallb-ts speaker is running',
    frr: ['a b c', ''],
    speakers: { a: 'old', b: 'old', c: 'old' },
    step: "wait: the speaker of a is still MetalLB's",
  },
  {
    name: 'excludes the node of the first metallb-ts speaker',
    frr: ['a b c', ''],
    speakers: { a: 'old', b: 'old', c: 'new' },
    step: 'exclude c',
  },
  {
    name: 'waits while the FRR Pod of an excluded node is terminating',
    frr: ['a b c', 'c'],
    speakers: { a: 'old', b: 'old', c: 'new' },
    step: 'wait: the FRR Pod on c is terminating',
  },
  {
    name: 'waits while the speaker of an excluded node is not ready',
    frr: ['a b', 'c'],
    speakers: { a: 'old', b: 'old', c: 'new' },
    step: 'wait: the speaker of c is not ready',
  },
  {
    name: 'does not let a node that is down keep FRR on a node whose speaker was replaced',
    frr: ['a b c', 'c'],
    speakers: { a: 'old', b: 'ready', c: 'new' },
    sinceLastExclusionMs: 30_000,
    step: 'exclude b',
  },
  {
    name: 'does not let a speaker that stays unready keep FRR on another node',
    frr: ['a b', 'c'],
    speakers: { a: 'new', b: 'ready', c: 'new' },
    sinceLastExclusionMs: 30_000,
    step: 'exclude b',
  },
  {
    name: 'leaves FRR on the other nodes if no new speaker becomes ready',
    frr: ['a b', 'c'],
    speakers: { a: 'new', b: 'new', c: 'new' },
    sinceLastExclusionMs: 600_000,
    step: 'wait: the speaker of c is not ready',
  },
  {
    name: 'allows time for the sessions of a speaker that was already ready',
    frr: ['a b', 'c'],
    speakers: { a: 'ready', b: 'ready', c: 'ready' },
    sinceLastExclusionMs: 9_999,
    step: 'wait: the last node is establishing its sessions',
  },
  {
    name: 'prefers the node whose speaker blocks the rollout',
    frr: ['a b', 'c'],
    speakers: { a: 'ready', b: 'new', c: 'ready' },
    step: 'exclude b',
  },
  {
    name: 'ignores an excluded node that has left the cluster',
    frr: ['a b', 'c'],
    speakers: { a: 'ready', b: 'old' },
    step: 'exclude a',
  },
  {
    name: 'waits for an unready speaker while another node has none',
    frr: ['a', 'b c'],
    speakers: { b: 'ready', c: 'new' },
    step: 'wait: the speaker of c is not ready',
  },
  {
    name: 'excludes a node without a speaker last',
    frr: ['a', 'b c'],
    speakers: { b: 'ready', c: 'ready' },
    step: 'exclude a',
  },
  {
    name: 'deletes the DaemonSet when no FRR Pod is left',
    frr: ['', 'a b c'],
    speakers: { a: 'ready', b: 'ready', c: 'ready' },
    step: 'delete',
  },
]

const toSet = (text: string) => new Set(text.split(' ').filter((word) => word !== ''))

function formatStep(step: FrrRemovalStep): string {
  if (step.type === 'wait') return `wait: ${step.reason}`
  return step.type === 'exclude' ? `exclude ${step.node}` : step.type
}

for (const { name, frr, speakers, sinceLastExclusionMs = 10_000, step } of CASES) {
  test(`when planning the node-by-node removal of MetalLB's FRR Pods, planFrrRemovalStep ${name}`, () => {
    const [running, excluded] = frr.map(toSet)
    assert.ok(running && excluded)
    const pods = new Map(Object.entries(speakers).map(([node, kind]) => [node, SPEAKERS[kind]]))
    assert.equal(
      formatStep(
        planFrrRemovalStep({ running, excluded, speakers: pods, sinceLastExclusionMs, sessionSetupMs: 10_000 }),
      ),
      step,
    )
  })
}

for (const { source, labels, terminationGracePeriodSeconds, isMetallbTs } of [
  {
    source: "MetalLB's chart",
    labels: ['app.kubernetes.io/component'],
    terminationGracePeriodSeconds: 0,
    isMetallbTs: false,
  },
  { source: "MetalLB's manifests", labels: ['component'], terminationGracePeriodSeconds: 2, isMetallbTs: false },
  {
    source: 'metallb-ts',
    labels: ['component', 'app.kubernetes.io/component'],
    terminationGracePeriodSeconds: 0,
    isMetallbTs: true,
  },
]) {
  test(`parseSpeakerPodMigrationState recognizes a speaker of ${source} by its labels`, () => {
    const pod = {
      metadata: { labels: Object.fromEntries(labels.map((label) => [label, 'speaker'])) },
      spec: { containers: [], terminationGracePeriodSeconds },
      status: { conditions: [{ type: 'Ready', status: 'True' }] },
    }
    assert.deepEqual(parseSpeakerPodMigrationState(pod), { isMetallbTs, isReady: true })
  })
}
