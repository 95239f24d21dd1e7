// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  DEFAULT_CHECK_OPTIONS,
  runWarningCases,
  toLoadedManifests,
  type WarningCase,
} from '../../test/framework/builders/check/warning-fixture.ts'
import {
  buildBgpAdvertisement,
  buildL2Advertisement,
  buildNodeObject,
  buildPeerObject,
} from '../../test/framework/builders/model/kube-objects.ts'
import { collectProblems } from '../cli/check/collect-problems.ts'

const buildRackSelector = (value: string) => ({ matchLabels: { rack: value } })
const selectRack = (value: string) => ({ nodeSelectors: [buildRackSelector(value)] })
const buildNotInSelector = (key: string, value: string) => ({
  matchExpressions: [{ key, operator: 'NotIn', values: [value] }],
})
const selectByExpression = (key: string, operator: string, ...values: string[]) => ({
  nodeSelectors: [{ matchExpressions: [{ key, operator, ...(values.length > 0 && { values }) }] }],
})
const n1 = buildNodeObject('n1', { rack: 'r1', zone: 'a' })
const n2 = buildNodeObject('n2', { rack: 'r2', zone: 'b' })

const CASES: readonly WarningCase[] = [
  {
    name: 'accepts a node selector for a label that a Node has',
    objects: [n1, buildL2Advertisement('l', selectRack('r1'))],
    expected: [],
  },
  {
    name: 'warns about a label value that no Node has',
    objects: [n1, buildL2Advertisement('l', selectRack('r9'))],
    expected: ['L2Advertisement/l spec.nodeSelectors[0].matchLabels.rack unknownLabel'],
  },
  {
    name: 'ignores an unknown label value if the input has no Nodes',
    objects: [buildL2Advertisement('l', selectRack('r9'))],
    expected: [],
  },
  {
    name: 'warns about an unknown label value in a BGPPeer',
    objects: [n1, buildPeerObject('p', selectRack('r9'))],
    expected: ['BGPPeer/p spec.nodeSelectors[0].matchLabels.rack unknownLabel'],
  },
  {
    name: 'warns about an unknown label value in a BGPAdvertisement',
    objects: [n1, buildBgpAdvertisement('b', selectRack('r9'))],
    expected: ['BGPAdvertisement/b spec.nodeSelectors[0].matchLabels.rack unknownLabel'],
  },
  {
    name: 'quotes a prefixed label key in the field path',
    objects: [n1, buildL2Advertisement('l', { nodeSelectors: [{ matchLabels: { 'x.io/y': '1' } }] })],
    expected: ['L2Advertisement/l spec.nodeSelectors[0].matchLabels["x.io/y"] unknownLabel'],
  },
  {
    name: 'accepts an In expression if one of its values exists',
    objects: [n1, buildL2Advertisement('l', selectByExpression('rack', 'In', 'r9', 'r1'))],
    expected: [],
  },
  {
    name: 'warns about an In expression if none of its values exists',
    objects: [n1, buildL2Advertisement('l', selectByExpression('rack', 'In', 'r8', 'r9'))],
    expected: ['L2Advertisement/l spec.nodeSelectors[0].matchExpressions[0] unknownLabel'],
  },
  {
    name: 'accepts an Exists expression for a label key that a Node has',
    objects: [n1, buildL2Advertisement('l', selectByExpression('rack', 'Exists'))],
    expected: [],
  },
  {
    name: 'warns about an Exists expression for an unknown label key',
    objects: [n1, buildL2Advertisement('l', selectByExpression('row', 'Exists'))],
    expected: ['L2Advertisement/l spec.nodeSelectors[0].matchExpressions[0] unknownLabel'],
  },
  {
    name: 'accepts a DoesNotExist expression for an unknown label key',
    objects: [n1, buildL2Advertisement('l', selectByExpression('row', 'DoesNotExist'))],
    expected: [],
  },
  {
    name: 'warns about an unknown label value in preferredNodeSelectors',
    objects: [
      n1,
      buildL2Advertisement('l', {
        preferredNodeSelectors: [{ weight: 1, preference: { matchLabels: { rack: 'r9' } } }],
      }),
    ],
    expected: ['L2Advertisement/l spec.preferredNodeSelectors[0].preference.matchLabels.rack unknownLabel'],
  },
  {
    name: 'warns about one selector that requires the labels of two different Nodes',
    objects: [n1, n2, buildL2Advertisement('l', { nodeSelectors: [{ matchLabels: { rack: 'r1', zone: 'b' } }] })],
    expected: ['L2Advertisement/l spec.nodeSelectors selectsNoNode'],
  },
  {
    name: 'accepts two selectors that each match a different Node',
    objects: [
      n1,
      n2,
      buildL2Advertisement('l', { nodeSelectors: [{ matchLabels: { rack: 'r1' } }, { matchLabels: { zone: 'b' } }] }),
    ],
    expected: [],
  },
  {
    name: 'warns about a selector that excludes every Node',
    objects: [n1, buildL2Advertisement('l', selectByExpression('rack', 'NotIn', 'r1'))],
    expected: ['L2Advertisement/l spec.nodeSelectors selectsNoNode'],
  },
  {
    name: 'warns about a Node that one selector excludes and another selects',
    objects: [
      n1,
      n2,
      buildL2Advertisement('l', { nodeSelectors: [buildNotInSelector('rack', 'r1'), { matchLabels: { zone: 'a' } }] }),
    ],
    expected: ['L2Advertisement/l spec.nodeSelectors[0] ineffectiveExclusion'],
  },
  {
    name: 'warns about two exclusion selectors that cancel each other out',
    objects: [
      n1,
      n2,
      buildPeerObject('p', { nodeSelectors: [buildNotInSelector('rack', 'r1'), buildNotInSelector('rack', 'r2')] }),
    ],
    expected: [
      'BGPPeer/p spec.nodeSelectors[0] ineffectiveExclusion',
      'BGPPeer/p spec.nodeSelectors[1] ineffectiveExclusion',
    ],
  },
  {
    name: 'accepts a match and an exclusion in the same selector',
    objects: [
      n1,
      n2,
      buildL2Advertisement('l', {
        nodeSelectors: [{ matchLabels: { zone: 'b' }, ...buildNotInSelector('rack', 'r1') }],
      }),
    ],
    expected: [],
  },
  {
    name: 'accepts an exclusion within one rack combined with a selector for another rack',
    objects: [
      n1,
      n2,
      buildL2Advertisement('l', {
        nodeSelectors: [{ matchLabels: { rack: 'r2' }, ...buildNotInSelector('zone', 'a') }, buildRackSelector('r1')],
      }),
    ],
    expected: [],
  },
]
runWarningCases(collectProblems, ['unknownLabel', 'selectsNoNode', 'ineffectiveExclusion'], { cases: CASES })

const getUnknownLabelMessage = (spec: object) =>
  collectProblems(toLoadedManifests([n1, buildL2Advertisement('l', spec)]), DEFAULT_CHECK_OPTIONS).find(
    ({ code }) => code === 'unknownLabel',
  )?.message

test('the unknownLabel warning suggests a similar label key or lists the existing values', () => {
  assert.match(
    getUnknownLabelMessage({ nodeSelectors: [{ matchLabels: { raack: 'r1' } }] }) ?? '',
    /No Node has the label raack, .*\. Did you mean rack\?$/,
  )
  assert.match(
    getUnknownLabelMessage(selectRack('west')) ?? '',
    /No Node has the label rack=west, .* available values: r1\.$/,
  )
})

test('the ineffectiveExclusion warning explains why the Nodes are still selected', () => {
  const spec = { nodeSelectors: [buildNotInSelector('rack', 'r1'), { matchLabels: { zone: 'a' } }] }
  const found = collectProblems(toLoadedManifests([n1, n2, buildL2Advertisement('l', spec)]), DEFAULT_CHECK_OPTIONS)
  assert.equal(
    found.find(({ code }) => code === 'ineffectiveExclusion')?.message,
    'This selector does not exclude n1. A node is selected if it matches any one selector in the list. ' +
      'Write all conditions into one selector.',
  )
})
