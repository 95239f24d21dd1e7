// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildControlPlanePod, VIP } from '../../test/framework/builders/control-plane-objects.ts'
import { buildNodeObject, NAMESPACE } from '../../test/framework/builders/model/kube-objects.ts'
import { SimClock } from '../../test/framework/fake/clock.ts'
import { PODS } from '../kube/api-resources.ts'
import { ObjectTrimmer } from '../kube/trim-cached-objects.ts'
import { createLog } from '../lib/log.ts'
import { loadConfig } from '../model/config/load-config.ts'
import { ControlPlaneIndex, VIP_RETENTION_MS } from './control-plane-index.ts'

const NODES = [buildNodeObject('cp-1', { 'node-role.kubernetes.io/control-plane': '' }), buildNodeObject('worker')]
const { model } = loadConfig(NODES, { namespace: NAMESPACE })
const READY = { status: { conditions: [{ type: 'Ready', status: 'True' }] } }
const ARGS = [`--address=${VIP}`]

function createFixture(controlPlaneAddress = '') {
  const clock = new SimClock()
  const index = new ControlPlaneIndex({
    namespace: NAMESPACE,
    controlPlaneAddress,
    clock,
    log: createLog('none'),
    onChange() {},
  })
  const send = (type: 'applied' | 'deleted', pod: object) =>
    index.onEvent({ type, object: new ObjectTrimmer(PODS).trim(pod) ?? assert.fail() })
  return {
    clock,
    send,
    list: () => index.list(model).map(({ address, isServing }) => `${address}${isServing ? ' serving' : ''}`),
  }
}

const CASES = [
  { name: 'reads a static Pod', pod: buildControlPlanePod('cp-1', ARGS), expected: [VIP] },
  { name: 'reads a Pod in its own namespace', pod: buildControlPlanePod('cp-1', ARGS, NAMESPACE), expected: [VIP] },
  { name: "ignores a tenant's Pod", pod: buildControlPlanePod('cp-1', ARGS, 'shop'), expected: [] },
  {
    name: 'uses the last flag, in canonical form',
    pod: buildControlPlanePod('cp-1', [...ARGS, '-address', '2001:DB8:0::1']),
    expected: ['2001:db8::1'],
  },
  { name: 'ignores an invalid address', pod: buildControlPlanePod('cp-1', ['--address=$(VIP)']), expected: [] },
  {
    name: 'trusts a ready Pod on a control-plane node',
    pod: { ...buildControlPlanePod('cp-1', ARGS), ...READY },
    expected: [`${VIP} serving`],
  },
  {
    name: "only reserves the address of a worker's mirror Pod",
    pod: { ...buildControlPlanePod('worker', ARGS), ...READY },
    expected: [VIP],
  },
  { name: 'reads the flag', flag: VIP, expected: [VIP] },
  { name: 'ignores an invalid flag', flag: 'vip.example.com', expected: [] },
]

for (const { name, flag, pod, expected } of CASES) {
  test(`ControlPlaneIndex ${name}`, () => {
    const { send, list } = createFixture(flag)
    if (pod) send('applied', pod)
    assert.deepEqual(list(), expected)
  })
}

test('ControlPlaneIndex keeps a VIP for a while after its last Pod is gone', async () => {
  const { send, list, clock } = createFixture()
  for (const type of ['applied', 'deleted'] as const) send(type, buildControlPlanePod('cp-1', ARGS))
  await clock.advance(VIP_RETENTION_MS - 1)
  assert.deepEqual(list(), [VIP])
  await clock.advance(1)
  assert.deepEqual(list(), [])
})
