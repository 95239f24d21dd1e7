// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildNodeExclusionPatch, parseDaemonSetExcludedNodes } from './frr-k8s.ts'

/** Returns the patch that excludes `node` from a DaemonSet with the given affinity. */
function buildPatch(node: string, affinity: object = {}): object {
  const spec = { selector: {}, template: { spec: { containers: [], affinity } } }
  return buildNodeExclusionPatch({ metadata: { resourceVersion: '7' }, spec }, node)
}

test('buildNodeExclusionPatch excludes a node by name from the legacy FRR DaemonSet and keeps earlier exclusions', () => {
  const first = buildPatch('a')
  assert.deepEqual(parseDaemonSetExcludedNodes(first), new Set(['a']))
  assert.deepEqual(parseDaemonSetExcludedNodes(buildNodeExclusionPatch(first, 'b')), new Set(['a', 'b']))
  assert.deepEqual(parseDaemonSetExcludedNodes({}), new Set())
})

test('buildNodeExclusionPatch adds the node exclusion to every nodeSelectorTerm of the FRR DaemonSet and keeps existing expressions', () => {
  const zones = ['x', 'y'].map((zone) => ({ matchExpressions: [{ key: 'zone', operator: 'In', values: [zone] }] }))
  const required = { requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms: zones } }
  const exclusion = { matchFields: [{ key: 'metadata.name', operator: 'NotIn', values: ['a'] }] }

  assert.deepEqual(buildPatch('a', { nodeAffinity: required }), {
    metadata: { resourceVersion: '7' },
    spec: {
      updateStrategy: { type: 'OnDelete', rollingUpdate: null },
      template: {
        spec: {
          affinity: {
            nodeAffinity: {
              requiredDuringSchedulingIgnoredDuringExecution: {
                nodeSelectorTerms: zones.map((zone) => ({ ...zone, ...exclusion })),
              },
            },
          },
        },
      },
    },
  })
})
