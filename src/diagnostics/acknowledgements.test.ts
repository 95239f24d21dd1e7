// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildNodeObject,
  buildPeerObject,
  buildPoolObject,
  NAMESPACE,
} from '../../test/framework/builders/model/kube-objects.ts'
import { ACKNOWLEDGED_WARNINGS_ANNOTATION, type KubeObject } from '../lib/kube-object.ts'
import { Acknowledgements, type Warning } from './acknowledgements.ts'

const annotate = (object: KubeObject, value = 'other, some', namespace = object.metadata.namespace): KubeObject => ({
  ...object,
  metadata: { ...object.metadata, namespace, annotations: { [ACKNOWLEDGED_WARNINGS_ANNOTATION]: value } },
})
const [LAN, WAN] = [buildPoolObject('lan', ['192.0.2.0/28']), buildPoolObject('wan', ['192.0.2.16/28'])]
const [N1, N2, TOR] = [buildNodeObject('n1'), buildNodeObject('n2'), buildPeerObject('tor')]
const SERVICE: KubeObject = { apiVersion: 'v1', kind: 'Service', metadata: { ...LAN.metadata, name: 'web' } }
const WEB = [`Service ${NAMESPACE}/web`] as const
const create = (objects: readonly KubeObject[]) => new Acknowledgements(objects, NAMESPACE, () => 'lan')
const warn = (fields: Partial<Warning>): Warning => ({ code: 'some', severity: 'warning', ...fields })

const CASES: readonly Readonly<{
  name: string
  objects: readonly KubeObject[]
  warning: Partial<Warning>
  expected?: string
}>[] = [
  { name: 'accepts the Node', objects: [annotate(N1)], warning: { concerns: ['Node n1'] }, expected: 'Node n1' },
  {
    name: 'accepts the BGPPeer for all its nodes',
    objects: [N1, annotate(TOR)],
    warning: { concerns: ['Node n1', 'BGPPeer tor'] },
    expected: 'BGPPeer tor',
  },
  {
    name: "accepts the pool of a speaker's warning",
    objects: [N1, annotate(LAN)],
    warning: { concerns: ['Node n1'], pools: ['lan'] },
    expected: 'IPAddressPool lan',
  },
  {
    name: "accepts a Service's pool",
    objects: [annotate(LAN)],
    warning: { concerns: WEB },
    expected: 'IPAddressPool lan',
  },
  {
    name: 'accepts any pool for a warning without an object',
    objects: [LAN, annotate(WAN)],
    warning: {},
    expected: 'IPAddressPool wan',
  },
  { name: 'ignores one of two pools', objects: [annotate(LAN), WAN], warning: { pools: ['lan', 'wan'] } },
  { name: 'ignores another Node', objects: [N1, annotate(N2)], warning: { concerns: ['Node n1'] } },
  { name: 'ignores a Node for a warning without an object', objects: [LAN, annotate(N1)], warning: {} },
  {
    name: 'ignores a code that only starts alike',
    objects: [annotate(N1, 'something')],
    warning: { concerns: ['Node n1'] },
  },
  { name: 'ignores an error', objects: [annotate(N1)], warning: { concerns: ['Node n1'], severity: 'error' } },
  { name: 'ignores a Service', objects: [LAN, annotate(SERVICE)], warning: { concerns: [...WEB, 'Service web'] } },
  {
    name: 'ignores a pool of another namespace',
    objects: [LAN, annotate(LAN, 'some', 'shop')],
    warning: { concerns: ['IPAddressPool lan'] },
  },
]
for (const { name, objects, warning, expected } of CASES) {
  test(`Acknowledgements.find ${name}`, () => assert.equal(create(objects).find(warn(warning)), expected))
}

test('Acknowledgements.buildCommand prefers the pool to the Nodes, and keeps the codes that it lists', () => {
  const warnings = (['Node n1', 'Node n2'] as const).map((node) => warn({ concerns: [node], pools: ['lan'] }))
  assert.equal(
    create([N1, N2, annotate(LAN, 'other')]).buildCommand(warnings),
    'kubectl -n metallb-system annotate --overwrite ipaddresspool lan metallb.io/acknowledged-warnings=other,some',
  )
})

test('Acknowledgements.buildCommand quotes what a kubelet has written into the annotation', () => {
  assert.equal(
    create([annotate(N1, '$(id)')]).buildCommand([warn({ concerns: ['Node n1'] })]),
    "kubectl annotate --overwrite node n1 'metallb.io/acknowledged-warnings=$(id),some'",
  )
})
