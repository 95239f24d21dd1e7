// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../../../test/framework/fake/clock.ts'
import { DNS_HAPROXY_POD_ROLE_LABEL, DnsOrHaproxyPodCache } from './dns-haproxy-pod-cache.ts'
import { DnsOrHaproxySyncerManager } from './dns-haproxy-pod-syncers.ts'

const READY = { podIP: '10.0.0.1', conditions: [{ type: 'Ready', status: 'True' }] }
const UNREADY = { podIP: '10.0.0.1' }

type Pod = readonly [status: object, failure: string]

function createFixture(...initialPods: readonly Pod[]) {
  const [clock, pods] = [new SimClock(), new DnsOrHaproxyPodCache()]
  const set = (type: 'applied' | 'deleted', name: string, status: object) => {
    const metadata = {
      name,
      namespace: 'metallb-system',
      labels: { [DNS_HAPROXY_POD_ROLE_LABEL]: 'dns' },
      annotations: {},
    }
    pods.applyEvents([{ type, object: { apiVersion: 'v1', kind: 'Pod', metadata, status } }])
  }
  for (const [index, [status]] of initialPods.entries()) set('applied', `p${index}`, status)
  const state = { opened: 0, closed: 0, follows: false }
  const syncers = new DnsOrHaproxySyncerManager({
    servers: { pods: () => (state.follows ? null : pods.list('dns')), keyDirectory: '' },
    createSyncer: () => ({
      failure: initialPods[state.opened++]?.[1] ?? '',
      close: () => {
        state.closed++
      },
    }),
    clock,
    onChange: () => {},
  })
  return { clock, set, state, syncers }
}

const NONE = 'none of its Pods is running'
const CASES: readonly Readonly<{ name: string; failure: string; pods: Pod[] }>[] = [
  {
    name: 'reports no failure if all Pods work',
    failure: '',
    pods: [
      [READY, ''],
      [UNREADY, ''],
    ],
  },
  {
    name: 'reports the failure of a ready Pod',
    failure: 'Pod p1 (10.0.0.1): no',
    pods: [
      [READY, ''],
      [READY, 'no'],
    ],
  },
  {
    name: 'ignores the failure of an unready Pod while another Pod works',
    failure: '',
    pods: [
      [READY, ''],
      [UNREADY, 'no'],
    ],
  },
  {
    name: 'reports the failure of the only Pod even if it is unready',
    failure: 'Pod p0 (10.0.0.1): no',
    pods: [[UNREADY, 'no']],
  },
  { name: 'reports a failure if no Pod has an IP address', failure: NONE, pods: [[{}, '']] },
  {
    name: 'reports a failure if the only Pod has terminated',
    failure: NONE,
    pods: [[{ ...UNREADY, phase: 'Failed' }, '']],
  },
]
for (const { name, failure, pods } of CASES) {
  test(`the set of Pods that the fleet controller configures (DnsOrHaproxySyncerManager) ${name}`, async () => {
    const { clock, syncers } = createFixture(...pods)
    await clock.advance(2900)
    assert.equal(syncers.persistentFailure, '')
    await clock.advance(2000)
    assert.equal(syncers.persistentFailure, failure)
  })
}

test('the fleet controller creates and closes a syncer per Pod as Pods and their IPs change, and has none on a follower replica', async () => {
  const { clock, set, state, syncers } = createFixture([READY, ''], [READY, ''])
  const observeAfter = async (change: () => void) => {
    change()
    await clock.advance(5000)
    return [state.opened, state.closed, syncers.persistentFailure]
  }
  assert.deepEqual(await observeAfter(() => {}), [2, 0, ''])
  assert.deepEqual(await observeAfter(() => set('applied', 'p0', { podIP: '10.0.0.2' })), [3, 1, ''])
  assert.deepEqual(await observeAfter(() => set('deleted', 'p1', READY)), [3, 2, ''])
  assert.deepEqual(await observeAfter(() => (state.follows = true)), [3, 3, ''])
  assert.deepEqual(await observeAfter(() => (state.follows = false)), [4, 3, ''])
})
