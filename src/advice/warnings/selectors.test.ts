// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { asFiles, type Case, OPTIONS, testCases } from '../../../test/check/warnings.ts'
import { bgp, l2, node, peer } from '../../../test/model/objects.ts'
import { collectProblems } from '../../programs/cli/check/collect.ts'

const rackOf = (value: string) => ({ matchLabels: { rack: value } })
const rack = (value: string) => ({ nodeSelectors: [rackOf(value)] })
const not = (key: string, value: string) => ({ matchExpressions: [{ key, operator: 'NotIn', values: [value] }] })
const expression = (key: string, operator: string, ...values: string[]) => ({
  nodeSelectors: [{ matchExpressions: [{ key, operator, ...(values.length > 0 && { values }) }] }],
})
const n1 = node('n1', { rack: 'r1', zone: 'a' })
const n2 = node('n2', { rack: 'r2', zone: 'b' })

const CASES: readonly Case[] = [
  ['accepts a node selector for a label that a Node has', [n1, l2('l', rack('r1'))], []],
  [
    'warns about a label value that no Node has',
    [n1, l2('l', rack('r9'))],
    ['L2Advertisement/l spec.nodeSelectors[0].matchLabels.rack unknownLabel'],
  ],
  ['ignores an unknown label value if the input has no Nodes', [l2('l', rack('r9'))], []],
  [
    'warns about an unknown label value in a BGPPeer',
    [n1, peer('p', rack('r9'))],
    ['BGPPeer/p spec.nodeSelectors[0].matchLabels.rack unknownLabel'],
  ],
  [
    'warns about an unknown label value in a BGPAdvertisement',
    [n1, bgp('b', rack('r9'))],
    ['BGPAdvertisement/b spec.nodeSelectors[0].matchLabels.rack unknownLabel'],
  ],
  [
    'quotes a prefixed label key in the field path',
    [n1, l2('l', { nodeSelectors: [{ matchLabels: { 'x.io/y': '1' } }] })],
    ['L2Advertisement/l spec.nodeSelectors[0].matchLabels["x.io/y"] unknownLabel'],
  ],
  ['accepts an In expression if one of its values exists', [n1, l2('l', expression('rack', 'In', 'r9', 'r1'))], []],
  [
    'warns about an In expression if none of its values exists',
    [n1, l2('l', expression('rack', 'In', 'r8', 'r9'))],
    ['L2Advertisement/l spec.nodeSelectors[0].matchExpressions[0] unknownLabel'],
  ],
  ['accepts an Exists expression for a label key that a Node has', [n1, l2('l', expression('rack', 'Exists'))], []],
  [
    'warns about an Exists expression for an unknown label key',
    [n1, l2('l', expression('row', 'Exists'))],
    ['L2Advertisement/l spec.nodeSelectors[0].matchExpressions[0] unknownLabel'],
  ],
  ['accepts a DoesNotExist expression for an unknown label key', [n1, l2('l', expression('row', 'DoesNotExist'))], []],
  [
    'warns about an unknown label value in preferredNodeSelectors',
    [n1, l2('l', { preferredNodeSelectors: [{ weight: 1, preference: { matchLabels: { rack: 'r9' } } }] })],
    ['L2Advertisement/l spec.preferredNodeSelectors[0].preference.matchLabels.rack unknownLabel'],
  ],
  [
    'warns about one selector that requires the labels of two different Nodes',
    [n1, n2, l2('l', { nodeSelectors: [{ matchLabels: { rack: 'r1', zone: 'b' } }] })],
    ['L2Advertisement/l spec.nodeSelectors selectsNoNode'],
  ],
  [
    'accepts two selectors that each match a different Node',
    [n1, n2, l2('l', { nodeSelectors: [{ matchLabels: { rack: 'r1' } }, { matchLabels: { zone: 'b' } }] })],
    [],
  ],
  [
    'warns about a selector that excludes every Node',
    [n1, l2('l', expression('rack', 'NotIn', 'r1'))],
    ['L2Advertisement/l spec.nodeSelectors selectsNoNode'],
  ],
  [
    'warns about a Node that one selector excludes and another selects',
    [n1, n2, l2('l', { nodeSelectors: [not('rack', 'r1'), { matchLabels: { zone: 'a' } }] })],
    ['L2Advertisement/l spec.nodeSelectors[0] exclusionUndone'],
  ],
  [
    'warns about two exclusion selectors that cancel each other out',
    [n1, n2, peer('p', { nodeSelectors: [not('rack', 'r1'), not('rack', 'r2')] })],
    ['BGPPeer/p spec.nodeSelectors[0] exclusionUndone', 'BGPPeer/p spec.nodeSelectors[1] exclusionUndone'],
  ],
  [
    'accepts a match and an exclusion in the same selector',
    [n1, n2, l2('l', { nodeSelectors: [{ matchLabels: { zone: 'b' }, ...not('rack', 'r1') }] })],
    [],
  ],
  [
    'accepts an exclusion within one rack combined with a selector for another rack',
    [n1, n2, l2('l', { nodeSelectors: [{ matchLabels: { rack: 'r2' }, ...not('zone', 'a') }, rackOf('r1')] })],
    [],
  ],
]
testCases(collectProblems, ['unknownLabel', 'selectsNoNode', 'exclusionUndone'], { cases: CASES })

const said = (spec: object) =>
  collectProblems(asFiles([n1, l2('l', spec)]), OPTIONS).find(({ code }) => code === 'unknownLabel')?.message

test('the unknownLabel warning suggests a similar label key or lists the existing values', () => {
  assert.match(
    said({ nodeSelectors: [{ matchLabels: { raack: 'r1' } }] }) ?? '',
    /no Node has a label raack; did you mean rack\?$/,
  )
  assert.match(said(rack('west')) ?? '', /no Node has label rack=west; the values there are: r1$/)
})

test('the ineffectiveExclusion warning explains why the Nodes are still selected', () => {
  const spec = { nodeSelectors: [not('rack', 'r1'), { matchLabels: { zone: 'a' } }] }
  const found = collectProblems(asFiles([n1, n2, l2('l', spec)]), OPTIONS)
  assert.equal(
    found.find(({ code }) => code === 'exclusionUndone')?.message,
    'this excludes n1, but a node needs to match only one selector, so n1 is still selected; ' +
      'write all conditions into one selector',
  )
})
