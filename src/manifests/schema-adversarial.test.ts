// SPDX-License-Identifier: Apache-2.0
/** Tests that malicious input cannot crash or hang schema validation, or pollute prototypes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { KubeObject } from '../lib/kube-object.ts'
import { type SchemaValidationResult, validateAgainstCrdSchema } from './validate-against-crd.ts'

const META = { name: 'subject', namespace: 'metallb-system', labels: {}, annotations: {} }

function validate(kind: string, sections: unknown): SchemaValidationResult {
  const object: KubeObject = Object.assign({ apiVersion: 'metallb.io/v1beta1', kind, metadata: META }, sections)
  return validateAgainstCrdSchema(object)
}

const parse = (json: string): unknown => JSON.parse(json)
const buildNested = (open: string, close: string, depth: number) => parse(open.repeat(depth) + close.repeat(depth))
const buildHugeList = <T>(entry: (index: number) => T) => Array.from({ length: 100_000 }, (_, index) => entry(index))
const deepMap = parse(`${'{"a":'.repeat(5000)}1${'}'.repeat(5000)}`)

const ADVERSARIAL_CASES: Readonly<{ name: string; kind: string; sections: unknown; firstField: string }>[] = [
  {
    name: '__proto__ as a field',
    kind: 'IPAddressPool',
    sections: parse('{"spec":{"addresses":[],"__proto__":{"autoAssign":false}}}'),
    firstField: 'spec.__proto__',
  },
  {
    name: '__proto__ as a top-level key',
    kind: 'L2Advertisement',
    sections: parse('{"__proto__":{"spec":{}}}'),
    firstField: '',
  },
  {
    name: 'constructor as a field',
    kind: 'IPAddressPool',
    sections: parse('{"spec":{"addresses":[],"constructor":{"prototype":{"x":1}}}}'),
    firstField: 'spec.constructor',
  },
  {
    name: 'hasOwnProperty as a field',
    kind: 'IPAddressPool',
    sections: parse('{"spec":{"addresses":[],"hasOwnProperty":1,"toString":2}}'),
    firstField: 'spec.hasOwnProperty',
  },
  {
    name: 'a list nested 5,000 levels deep',
    kind: 'IPAddressPool',
    sections: { spec: { addresses: buildNested('[', ']', 5000) } },
    firstField: 'spec.addresses[0]',
  },
  {
    name: 'a map nested 5,000 levels deep',
    kind: 'IPAddressPool',
    sections: { spec: deepMap },
    firstField: 'spec.addresses',
  },
  {
    name: 'an unknown field nested 5,000 levels deep',
    kind: 'L2Advertisement',
    sections: { spec: { deep: deepMap } },
    firstField: 'spec.deep',
  },
  {
    name: '100,000 addresses',
    kind: 'IPAddressPool',
    sections: { spec: { addresses: buildHugeList(() => '192.0.2.1/32') } },
    firstField: '',
  },
  {
    name: '100,000 entries of the wrong type',
    kind: 'IPAddressPool',
    sections: { spec: { addresses: buildHugeList((i) => i) } },
    firstField: 'spec.addresses[0]',
  },
  {
    name: '100,000 invalid selectors',
    kind: 'L2Advertisement',
    sections: { spec: { nodeSelectors: buildHugeList(() => ({ matchExpressions: [{ key: 1 }] })) } },
    firstField: 'spec.nodeSelectors[0].matchExpressions[0].operator',
  },
  {
    name: '100,000 unknown fields',
    kind: 'L2Advertisement',
    sections: { spec: Object.fromEntries(buildHugeList((i) => [`field${i}`, i])) },
    firstField: 'spec.field0',
  },
  {
    name: '100,000 labels',
    kind: 'L2Advertisement',
    sections: { metadata: { ...META, labels: Object.fromEntries(buildHugeList((i) => [`l${i}`, 'x'])) } },
    firstField: '',
  },
  {
    name: 'a 1 MB field name',
    kind: 'L2Advertisement',
    sections: { spec: { ['x'.repeat(1e6)]: 1 } },
    firstField: `spec["${'x'.repeat(64)}"]`,
  },
  {
    name: 'a 1 MB object name',
    kind: 'L2Advertisement',
    sections: { metadata: { ...META, name: `${'a'.repeat(1e6)}!` } },
    firstField: 'metadata.name',
  },
  {
    name: 'a name crafted for regex backtracking',
    kind: 'L2Advertisement',
    sections: { metadata: { ...META, name: `${'a.-'.repeat(1e5)}!` } },
    firstField: 'metadata.name',
  },
  {
    name: 'a condition type crafted for regex backtracking',
    kind: 'ConfigurationState',
    sections: {
      status: {
        conditions: [
          {
            type: `${'a.'.repeat(1e5)}!`,
            status: 'True',
            reason: 'A',
            message: '',
            lastTransitionTime: '2026-01-31T12:00:00Z',
          },
        ],
      },
    },
    firstField: 'status.conditions[0].type',
  },
  {
    name: 'a NaN value',
    kind: 'IPAddressPool',
    sections: { spec: { addresses: [], serviceAllocation: { priority: Number.NaN } } },
    firstField: 'spec.serviceAllocation.priority',
  },
]
for (const { name, kind, sections, firstField } of ADVERSARIAL_CASES) {
  test(`the manifest schema validator handles ${name}`, () => {
    const { problems } = validate(kind, sections)
    assert.equal(problems[0]?.field ?? '', firstField)
    assert.ok(problems.length <= 202, `${problems.length} problems`)
    assert.ok(problems.every(({ message }) => message.length < 1000))
    assert.equal(Object.hasOwn(Object.prototype, 'autoAssign'), false)
    assert.equal(({} as Record<string, unknown>)['x'], undefined)
  })
}

test('the manifest schema validator lists the first 100 problems and reports only the number of the remaining ones', () => {
  const { problems } = validate('IPAddressPool', { spec: { addresses: buildHugeList((index) => index) } })
  assert.equal(problems.length, 101)
  assert.equal(
    problems.at(-1)?.message,
    'IPAddressPool subject has 99900 more problems of this type. Fix the listed ones first.',
  )
})

test('validateAgainstCrdSchema preserves __proto__ as a label key', () => {
  const result = validate('L2Advertisement', parse('{"spec":{"nodeSelectors":[{"matchLabels":{"__proto__":"x"}}]}}'))
  assert.ok(result.ok)
  assert.equal(JSON.stringify(result.object['spec']), '{"nodeSelectors":[{"matchLabels":{"__proto__":"x"}}]}')
})

test('validateAgainstCrdSchema terminates on a self-referencing object', () => {
  const spec: Record<string, unknown> = { addresses: [] }
  spec['serviceAllocation'] = spec
  const { ok, problems } = validate('IPAddressPool', { spec })
  assert.deepEqual([ok, problems.length], [true, 2])
})
