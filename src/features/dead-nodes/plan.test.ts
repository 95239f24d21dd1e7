// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildBackends, buildWorkloadPod as pod } from '../../../test/framework/builders/workloads.ts'
import { type Pod, planWrites } from './plan.ts'

const NODES = { dead: new Set(['dead', 'dead-2']), live: new Set(['live']), returned: new Set(['returned']) }
const VICTIM = pod('victim', 'dead')
const SUBSTITUTE = pod('substitute', 'live')
const MARKED = { ready: 'NodeSilent' }

type Case = Readonly<{ name: string; services: readonly (readonly Pod[])[]; spec?: object; expected: string[] }>
const CASES: readonly Case[] = [
  { name: 'marks a Pod with a substitute', services: [[VICTIM, SUBSTITUTE]], expected: ['victim'] },
  {
    name: 'marks the Pod of a DaemonSet',
    services: [[pod('victim', 'dead', { owner: 'DaemonSet' }), SUBSTITUTE]],
    expected: ['victim'],
  },
  {
    name: 'leaves the Pod of a StatefulSet alone',
    services: [[pod('victim', 'dead', { owner: 'StatefulSet' }), SUBSTITUTE]],
    expected: [],
  },
  { name: 'keeps a Pod that one of its Services needs', services: [[VICTIM, SUBSTITUTE], [VICTIM]], expected: [] },
  { name: 'keeps the Pods of two nodes that die together', services: [[VICTIM, pod('other', 'dead-2')]], expected: [] },
  { name: 'relies on no Pod of a node that is not live', services: [[VICTIM, pod('other', 'silent')]], expected: [] },
  {
    name: 'relies on no Pod that is not ready',
    services: [[VICTIM, pod('other', 'live', { ready: 'ContainersNotReady' })]],
    expected: [],
  },
  ...['internalTrafficPolicy', 'externalTrafficPolicy'].map((policy) => ({
    name: `keeps the Pod of a Service whose ${policy} is Local`,
    services: [[VICTIM, SUBSTITUTE]],
    spec: { [policy]: 'Local' },
    expected: [],
  })),
  {
    name: 'removes marks first, and then marks the Pods with the fewest substitutes',
    services: [
      [VICTIM, SUBSTITUTE, pod('second', 'live')],
      [pod('urgent', 'dead'), SUBSTITUTE],
      [pod('back', 'returned', MARKED), SUBSTITUTE],
    ],
    expected: ['back', 'urgent', 'victim'],
  },
  { name: 'keeps the mark on a dead node', services: [[pod('victim', 'dead', MARKED), SUBSTITUTE]], expected: [] },
  {
    name: 'removes the mark once the Service has no ready endpoint',
    services: [[pod('victim', 'dead', MARKED), pod('other', 'live', { ready: 'ContainersNotReady' })]],
    expected: ['victim'],
  },
  { name: 'removes no other reason', services: [[pod('back', 'returned', { ready: 'Other' })]], expected: [] },
  {
    name: 'keeps the mark while the containers are not ready',
    services: [[pod('back', 'returned', { ...MARKED, containers: 'False' })]],
    expected: [],
  },
  {
    name: 'removes the mark only if the readiness gates are ready',
    services: [[pod('a', 'returned', { ...MARKED, gate: 'False' }), pod('b', 'returned', { ...MARKED, gate: 'True' })]],
    expected: ['b'],
  },
]

for (const { name, services, spec, expected } of CASES) {
  test(`planWrites ${name}`, () => {
    const backends = buildBackends(services.map((pods, index) => ({ name: `service-${index}`, pods, spec })))

    const writes = planWrites([...new Set(services.flat())], [backends], NODES)

    assert.deepEqual(
      writes.map(({ metadata }) => metadata?.name),
      expected,
    )
  })
}

test('planWrites marks no Pod whose Services are unknown', () => {
  assert.deepEqual(planWrites([VICTIM], [], NODES), [])
})

test('planWrites needs a substitute in each IP family', () => {
  const { services, slices } = buildBackends([{ name: 'web', pods: [VICTIM, SUBSTITUTE] }])
  const ipv6 = buildBackends([{ name: 'web', pods: [VICTIM] }]).slices.map((one) => ({ ...one, addressType: 'IPv6' }))

  assert.deepEqual(planWrites([VICTIM], [{ services, slices: [...slices, ...ipv6] }], NODES), [])
})
