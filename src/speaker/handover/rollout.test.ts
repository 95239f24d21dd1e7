// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assessRollout, type RolloutState } from './rollout.ts'

type Options = Readonly<{ isReady?: boolean; isRunning?: boolean; isDeleted?: boolean; owner?: string }>

/** Builds the speaker Pod `NODE-REVISION`. A higher revision is newer. */
function buildPod(node: string, revision: number, options: Options = {}) {
  const { isReady = true, isRunning = true, isDeleted = false, owner = 'speaker' } = options
  return {
    metadata: {
      name: `${node}-${revision}`,
      uid: `${node}-${revision}`,
      creationTimestamp: `2027-01-0${revision}T00:00:00Z`,
      ...(isDeleted && { deletionTimestamp: '2027-01-09T00:00:00Z' }),
      labels: { component: 'speaker', 'controller-revision-hash': String(revision) },
      ownerReferences: [{ apiVersion: 'apps/v1', kind: 'DaemonSet', name: owner, uid: owner }],
    },
    spec: { nodeName: node, containers: [] },
    status: {
      phase: 'Running',
      conditions: [{ type: 'Ready', status: isReady ? 'True' : 'False' }],
      containerStatuses: [
        {
          name: 'speaker',
          image: '',
          imageID: '',
          ready: isReady,
          restartCount: 0,
          state: isRunning ? { running: {} } : { terminated: { exitCode: 0 } },
        },
      ],
    },
  }
}

const OLD = buildPod('a', 1)
const UNREADY = { isReady: false }
const CASES: readonly (readonly [string, RolloutState, ReturnType<typeof buildPod>[], string[]?])[] = [
  ['without a predecessor, whatever other nodes do', 'alone', [buildPod('b', 2, UNREADY)]],
  ["once the predecessor's container has ended", 'alone', [buildPod('a', 1, { isRunning: false })]],
  ['beside a newer Pod', 'alone', [buildPod('a', 3)]],
  ['beside a Pod of another DaemonSet', 'alone', [buildPod('a', 1, { owner: 'other' })]],
  ['while the predecessor is stopping', 'working', [buildPod('a', 1, { isDeleted: true })]],
  ['on the first node', 'working', [OLD, buildPod('b', 1, UNREADY)]],
  ['beside the standby of another node', 'working', [OLD, buildPod('b', 1), buildPod('b', 2, UNREADY)]],
  ['after a replaced speaker has reported', 'working', [OLD, buildPod('b', 2)], ['b-2']],
  ['before a replaced speaker has reported', 'unverified', [OLD, buildPod('b', 2)], ['b-1']],
  ['while another node hands over', 'unverified', [OLD, buildPod('b', 1, { isDeleted: true }), buildPod('b', 2)]],
  ['if a replaced speaker is not ready', 'failing', [OLD, buildPod('b', 2, UNREADY)], ['b-2']],
]

for (const [title, expected, pods, verified] of CASES) {
  test(`assessRollout returns ${expected} ${title}`, () => {
    assert.equal(assessRollout('a-2', [buildPod('a', 2, UNREADY), ...pods], new Set(verified)), expected)
  })
}
