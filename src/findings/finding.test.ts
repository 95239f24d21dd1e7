// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createFinding, formatRemediation, layOutFinding, type ObjectLabel } from './finding.ts'

test('layOutFinding uses the first sentence as the heading, and the others as details', () => {
  const finding = createFinding('nodeLost', 'Node node-3 is lost. Its addresses have moved. Check its power.', {
    concerns: ['Node node-3', 'BGPPeer a', 'BGPPeer b', 'Service shop/web'],
  })
  assert.deepEqual(layOutFinding(finding), {
    heading: 'Node node-3 is lost.',
    affects: '2 BGPPeers (a, b), Service shop/web',
    details: ['Its addresses have moved.', 'Check its power.'],
  })
})

const CASES: readonly Readonly<{ name: string; message: string; concerns: ObjectLabel[]; expected: string }>[] = [
  { name: 'omits a node that the heading names', message: 'Lost n1.', concerns: ['Node n1'], expected: '' },
  {
    name: 'omits the object of a configuration problem',
    message: 'IPAddressPool lan: spec.addresses is empty',
    concerns: ['IPAddressPool lan'],
    expected: '',
  },
  {
    name: 'lists a node whose name is part of another',
    message: 'Lost n10.',
    concerns: ['Node n1'],
    expected: 'Node n1',
  },
  {
    name: 'lists an object whose name is an ordinary word of the heading',
    message: 'The router is down.',
    concerns: ['BGPPeer router'],
    expected: 'BGPPeer router',
  },
  {
    name: 'lists all objects of a kind if the heading names only some',
    message: 'Lost n1.',
    concerns: ['Node n1', 'Node n2'],
    expected: '2 Nodes (n1, n2)',
  },
  {
    name: 'shortens a long list',
    message: 'no speaker runs; check its Pod',
    concerns: Array.from({ length: 8 }, (_, at) => `Node n${at}` as const),
    expected: '8 Nodes (n0, n1, n2, n3, n4, n5 and 2 more)',
  },
]

for (const { name, message, concerns, expected } of CASES) {
  test(`layOutFinding ${name}`, () => {
    assert.equal(layOutFinding(createFinding('nodeLost', message, { concerns })).affects, expected)
  })
}

test('formatRemediation ends with the command, in a sentence of its own', () => {
  assert.equal(formatRemediation({ message: 'It is cordoned.', fix: 'kubectl x' }), 'It is cordoned. Run: kubectl x')
  assert.equal(formatRemediation({ message: 'it is cordoned', fix: 'kubectl x' }), 'it is cordoned. Run: kubectl x')
  assert.equal(formatRemediation({ message: 'It is cordoned.', fix: '' }), 'It is cordoned.')
})
