// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../../test/sim/clock.ts'
import { Fillers } from './fillers.ts'
import { SERVER_LABEL, ServerPods } from './server-pods.ts'

const READY = { podIP: '10.0.0.1', conditions: [{ type: 'Ready', status: 'True' }] }
const UNREADY = { podIP: '10.0.0.1' }

type Pod = readonly [status: object, failure: string]

function scene(...given: readonly Pod[]) {
  const [clock, pods] = [new SimClock(), new ServerPods()]
  const set = (type: 'applied' | 'deleted', name: string, status: object) => {
    const metadata = { name, namespace: 'metallb-system', labels: { [SERVER_LABEL]: 'dns' }, annotations: {} }
    pods.take([{ type, object: { apiVersion: 'v1', kind: 'Pod', metadata, status } }])
  }
  for (const [index, [status]] of given.entries()) set('applied', `p${index}`, status)
  const state = { opened: 0, closed: 0, follows: false }
  const fillers = new Fillers({
    servers: { pods: () => (state.follows ? null : pods.of('dns')), keyDirectory: '' },
    open: () => ({ failure: given[state.opened++]?.[1] ?? '', close: () => void state.closed++ }),
    clock,
    onChange: () => {},
  })
  return { clock, set, state, fillers }
}

const NONE = 'none of its Pods runs'
const CASES: readonly (readonly [name: string, complaint: string, ...pods: Pod[]])[] = [
  ['all Pods work', '', [READY, ''], [UNREADY, '']],
  ['a Pod with clients fails', 'Pod p1 (10.0.0.1): no', [READY, ''], [READY, 'no']],
  ['a Pod without clients fails', '', [READY, ''], [UNREADY, 'no']],
  ['the only Pod fails, and is not ready', 'Pod p0 (10.0.0.1): no', [UNREADY, 'no']],
  ['no Pod has an address', NONE, [{}, '']],
  ['the only Pod has ended', NONE, [{ ...UNREADY, phase: 'Failed' }, '']],
]
for (const [name, complaint, ...pods] of CASES) {
  test(`the complaint if ${name}`, async () => {
    const { clock, fillers } = scene(...pods)
    await clock.advance(2900)
    assert.equal(fillers.complaint, '')
    await clock.advance(2000)
    assert.equal(fillers.complaint, complaint)
  })
}

test('fillers come and go with Pods and their addresses, and a replica that follows has none', async () => {
  const { clock, set, state, fillers } = scene([READY, ''], [READY, ''])
  const after = async (change: () => void) => {
    change()
    await clock.advance(5000)
    return [state.opened, state.closed, fillers.complaint]
  }
  assert.deepEqual(await after(() => {}), [2, 0, ''])
  assert.deepEqual(await after(() => set('applied', 'p0', { podIP: '10.0.0.2' })), [3, 1, ''])
  assert.deepEqual(await after(() => set('deleted', 'p1', READY)), [3, 2, ''])
  assert.deepEqual(await after(() => (state.follows = true)), [3, 3, ''])
  assert.deepEqual(await after(() => (state.follows = false)), [4, 3, ''])
})
