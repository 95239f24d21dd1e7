// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildL2Advertisement,
  buildNodeObject,
  buildPoolObject,
  NAMESPACE,
} from '../../test/framework/builders/model/kube-objects.ts'
import { ACKNOWLEDGED_WARNINGS_ANNOTATION } from '../lib/kube-object.ts'
import { runToCompletion } from '../lib/steps.ts'
import { parseCidr } from '../net/prefix.ts'
import { buildLintWarnings } from './lint-warnings.ts'

const CLUSTER = [buildNodeObject('node-1'), buildNodeObject('node-2'), buildPoolObject('lan', ['192.0.2.0/28'])]
const ALL = buildL2Advertisement('all')
const FAR = buildPoolObject('far', ['198.51.100.0/28'])
const buildRestricted = (host: string) =>
  buildL2Advertisement('edge', { nodeSelectors: [{ matchLabels: { 'kubernetes.io/hostname': host } }] })
const INEFFECTIVE =
  /edge.*: This restriction has no effect on pool lan, because L2Advertisement all selects all nodes\. .* Restrict or delete L2Advertisement all\. \(ineffectiveRestriction\)/

const CASES = [
  {
    name: 'a misspelled node name',
    existing: [],
    object: buildRestricted('node1'),
    expected:
      /: No Node has the label \S+=node1, so this selector matches nothing\. Did you mean node-1\? \(unknownLabel\)/,
  },
  {
    name: 'a restriction beside a wider advertisement',
    existing: [ALL],
    object: buildRestricted('node-1'),
    expected: INEFFECTIVE,
  },
  {
    name: 'an advertisement that undoes a restriction',
    existing: [buildRestricted('node-1')],
    object: ALL,
    expected: INEFFECTIVE,
  },
  {
    name: 'a Layer 2 pool in another network',
    existing: [ALL],
    object: FAR,
    expected:
      /far.*: This Layer 2 pool is outside .*\(192\.0\.2\.0\/24\)\. .* a route to the pool\. \(poolOutsideNetworks\)/,
  },
  {
    name: 'the advertisement of a pool in another network',
    existing: [FAR],
    object: ALL,
    expected: /poolOutsideNetworks/,
  },
  {
    name: 'an object that is unrelated to an existing mistake',
    existing: [buildRestricted('node1')],
    object: FAR,
    expected: /^(?!.*Did you mean)/,
  },
  {
    name: 'a pool that acknowledges being in another network',
    existing: [ALL],
    object: {
      ...FAR,
      metadata: { ...FAR.metadata, annotations: { [ACKNOWLEDGED_WARNINGS_ANNOTATION]: 'poolOutsideNetworks' } },
    },
    expected: /^$/,
  },
  {
    name: 'an advertisement that names an interface, which may have no address',
    existing: [FAR],
    object: { ...ALL, spec: { interfaces: ['vlan20'] } },
    expected: /^$/,
  },
  { name: 'a correct advertisement', existing: [], object: ALL, expected: /^$/ },
]
for (const { name, existing, object, expected } of CASES) {
  test(`buildLintWarnings returns the expected warnings for ${name}`, () => {
    const nodeNetworks = [parseCidr('192.0.2.0/24') ?? assert.fail()]
    const input = { objects: [...CLUSTER, ...existing], namespace: NAMESPACE, nodeNetworks }
    assert.match(runToCompletion(buildLintWarnings(object, input)).join(), expected)
  })
}
