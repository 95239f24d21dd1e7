// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  DEFAULT_CHECK_OPTIONS,
  runWarningCases,
  toLoadedManifests,
  type WarningCase,
} from '../../../test/framework/builders/check/warning-fixture.ts'
import {
  buildBgpAdvertisement,
  buildL2Advertisement,
  buildNodeObject,
  buildPeerObject,
} from '../../../test/framework/builders/model/kube-objects.ts'
import { collectProblems } from '../../cli/check/collect-problems.ts'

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
  ['accepts a node selector for a label that a Node has', [n1, buildL2Advertisement('l', selectRack('r1'))], []],
  [
    'warns about a label value that no Node has',
    [n1, buildL2Advertisement('l', selectRack('r9'))],
    ['L2Advertisement/l spec.nodeSelectors[0].matchLabels.rack unknownLabel'],
  ],
  ['ignores an unknown label value if the input has no Nodes', [buildL2Advertisement('l', selectRack('r9'))], []],
  [
    'warns about an unknown label value in a BGPPeer',
    [n1, buildPeerObject('p', selectRack('r9'))],
    ['BGPPeer/p spec.nodeSelectors[0].matchLabels.rack unknownLabel'],
  ],
  [
    'warns about an unknown label value in a BGPAdvertisement',
    [n1, buildBgpAdvertisement('b', selectRack('r9'))],
    ['BGPAdvertisement/b spec.nodeSelectors[0].matchLabels.rack unknownLabel'],
  ],
  [
    'quotes a prefixed label key in the field path',
    [n1, buildL2Advertisement('l', { nodeSelectors: [{ matchLabels: { 'x.io/y': '1' } }] })],
    ['L2Advertisement/l spec.nodeSelectors[0].matchLabels["x.io/y"] unknownLabel'],
  ],
  [
    'accepts an In expression if one of its values exists',
    [n1, buildL2Advertisement('l', selectByExpression('rack', 'In', 'r9', 'r1'))],
    [],
  ],
  [
    'warns about an In expression if none of its values exists',
    [n1, buildL2Advertisement('l', selectByExpression('rack', 'In', 'r8', 'r9'))],
    ['L2Advertisement/l spec.nodeSelectors[0].matchExpressions[0] unknownLabel'],
  ],
  [
    'accepts an Exists expression for a label key that a Node has',
    [n1, buildL2Advertisement('l', selectByExpression('rack', 'Exists'))],
    [],
  ],
  [
    'warns about an Exists expression for an unknown label key',
    [n1, buildL2Advertisement('l', selectByExpression('row', 'Exists'))],
    ['L2Advertisement/l spec.nodeSelectors[0].matchExpressions[0] unknownLabel'],
  ],
  [
    'accepts a DoesNotExist expression for an unknown label key',
    [n1, buildL2Advertisement('l', selectByExpression('row', 'DoesNotExist'))],
    [],
  ],
  [
    'warns about an unknown label value in preferredNodeSelectors',
    [
      n1,
      buildL2Advertisement('l', {
        preferredNodeSelectors: [{ weight: 1, preference: { matchLabels: { rack: 'r9' } } }],
      }),
    ],
    ['L2Advertisement/l spec.preferredNodeSelectors[0].preference.matchLabels.rack unknownLabel'],
  ],
  [
    'warns about one selector that requires the labels of two different Nodes',
    [n1, n2, buildL2Advertisement('l', { nodeSelectors: [{ matchLabels: { rack: 'r1', zone: 'b' } }] })],
    ['L2Advertisement/l spec.nodeSelectors selectsNoNode'],
  ],
  [
    'accepts two selectors that each match a different Node',
    [
      n1,
      n2,
      buildL2Advertisement('l', { nodeSelectors: [{ matchLabels: { rack: 'r1' } }, { matchLabels: { zone: 'b' } }] }),
    ],
    [],
  ],
  [
    'warns about a selector that excludes every Node',
    [n1, buildL2Advertisement('l', selectByExpression('rack', 'NotIn', 'r1'))],
    ['L2Advertisement/l spec.nodeSelectors selectsNoNode'],
  ],
  [
    'warns about a Node that one selector excludes and another selects',
    [
      n1,
      n2,
      buildL2Advertisement('l', { nodeSelectors: [buildNotInSelector('rack', 'r1'), { matchLabels: { zone: 'a' } }] }),
    ],
    ['L2Advertisement/l spec.nodeSelectors[0] ineffectiveExclusion'],
  ],
  [
    'warns about two exclusion selectors that cancel each other out',
    [
      n1,
      n2,
      buildPeerObject('p', { nodeSelectors: [buildNotInSelector('rack', 'r1'), buildNotInSelector('rack', 'r2')] }),
    ],
    ['BGPPeer/p spec.nodeSelectors[0] ineffectiveExclusion', 'BGPPeer/p spec.nodeSelectors[1] ineffectiveExclusion'],
  ],
  [
    'accepts a match and an exclusion in the same selector',
    [
      n1,
      n2,
      buildL2Advertisement('l', {
        nodeSelectors: [{ matchLabels: { zone: 'b' }, ...buildNotInSelector('rack', 'r1') }],
      }),
    ],
    [],
  ],
  [
    'accepts an exclusion within one rack combined with a selector for another rack',
    [
      n1,
      n2,
      buildL2Advertisement('l', {
        nodeSelectors: [{ matchLabels: { rack: 'r2' }, ...buildNotInSelector('zone', 'a') }, buildRackSelector('r1')],
      }),
    ],
    [],
  ],
]
runWarningCases(collectProblems, ['unknownLabel', 'selectsNoNode', 'ineffectiveExclusion'], { cases: CASES })

const getUnknownLabelMessage = (spec: object) =>
  collectProblems(toLoadedManifests([n1, buildL2Advertisement('l', spec)]), DEFAULT_CHECK_OPTIONS).find(
    ({ code }) => code === 'unknownLabel',
  )?.message

test('the unknownLabel warning suggests a similar label key or lists the existing values', () => {
  assert.match(
    getUnknownLabelMessage({ nodeSelectors: [{ matchLabels: { raack: 'r1' } }] }) ?? '',
    /no Node has a label raack; did you mean rack\?$/,
  )
  assert.match(getUnknownLabelMessage(selectRack('west')) ?? '', /no Node has label rack=west; available values: r1$/)
})

test('the ineffectiveExclusion warning explains why the Nodes are still selected', () => {
  const spec = { nodeSelectors: [buildNotInSelector('rack', 'r1'), { matchLabels: { zone: 'a' } }] }
  const found = collectProblems(toLoadedManifests([n1, n2, buildL2Advertisement('l', spec)]), DEFAULT_CHECK_OPTIONS)
  assert.equal(
    found.find(({ code }) => code === 'ineffectiveExclusion')?.message,
    'this excludes n1, but a node needs to match only one selector, so n1 is still selected; ' +
      'write all conditions into one selector',
  )
})
