// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isNodeAdmitted } from './daemon-set-scheduling.ts'

const requireAny = (...nodeSelectorTerms: readonly object[]) => ({
  affinity: { nodeAffinity: { requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms } } },
})
const label = (key: string, operator: string, ...values: readonly string[]) => ({
  matchExpressions: [{ key, operator, values }],
})
const named = (operator: string, name: string) => ({
  matchFields: [{ key: 'metadata.name', operator, values: [name] }],
})
const tolerate = (toleration: object) => ({ tolerations: [toleration] })

const GPU = { key: 'gpu', value: '4', effect: 'NoSchedule' }
const PREFERENCE = { weight: 1, preference: label('rack', 'In', 'b') }

for (const { name, template = {}, taint, expected } of [
  { name: 'no constraints', expected: true },
  { name: 'a matching nodeSelector', template: { nodeSelector: { rack: 'a' } }, expected: true },
  { name: 'a nodeSelector for another value', template: { nodeSelector: { rack: 'b' } }, expected: false },
  { name: 'a nodeSelector for a missing label', template: { nodeSelector: { rack: 'a', lb: '' } }, expected: false },
  { name: 'an affinity that fails', template: requireAny(label('rack', 'NotIn', 'a')), expected: false },
  {
    name: 'one matching term of two',
    template: requireAny(label('lb', 'Exists'), label('lb', 'DoesNotExist')),
    expected: true,
  },
  { name: 'an empty term', template: requireAny({}), expected: false },
  { name: "an affinity for the node's name", template: requireAny(named('In', 'node-1')), expected: true },
  {
    name: "a term that matches the labels but excludes the node's name",
    template: requireAny({ ...label('rack', 'In', 'a'), ...named('NotIn', 'node-1') }),
    expected: false,
  },
  { name: 'an operator that it does not evaluate', template: requireAny(label('cores', 'Gt', '8')), expected: true },
  {
    name: 'a preferred affinity that fails',
    template: { affinity: { nodeAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [PREFERENCE] } } },
    expected: true,
  },
  { name: 'a NoSchedule taint', taint: GPU, expected: false },
  { name: 'a NoExecute taint', taint: { key: 'gpu', effect: 'NoExecute' }, expected: false },
  { name: 'a PreferNoSchedule taint', taint: { ...GPU, effect: 'PreferNoSchedule' }, expected: true },
  { name: 'a cordon', taint: { key: 'node.kubernetes.io/unschedulable', effect: 'NoSchedule' }, expected: true },
  { name: 'a toleration of everything', template: tolerate({ operator: 'Exists' }), taint: GPU, expected: true },
  { name: 'a toleration of the value', template: tolerate({ key: 'gpu', value: '4' }), taint: GPU, expected: true },
  { name: 'a toleration of another value', template: tolerate({ key: 'gpu' }), taint: GPU, expected: false },
  { name: 'a toleration of another key', template: tolerate({ ...GPU, key: 'tpu' }), taint: GPU, expected: false },
  {
    name: 'a toleration of another effect',
    template: tolerate({ ...GPU, effect: 'NoExecute' }),
    taint: GPU,
    expected: false,
  },
  {
    name: 'a toleration that compares numbers',
    template: tolerate({ key: 'gpu', operator: 'Gt', value: '2' }),
    taint: GPU,
    expected: true,
  },
]) {
  test(`isNodeAdmitted is ${expected} with ${name}`, () => {
    const node = { metadata: { name: 'node-1', labels: { rack: 'a' } }, spec: { taints: taint ? [taint] : [] } }
    assert.equal(isNodeAdmitted({ containers: [], ...template }, node), expected)
  })
}
