// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { validateAgainstCrdSchema } from './validate-against-crd.ts'

const metadata = { name: 'lan', namespace: 'metallb-system', labels: {}, annotations: {} }
const strict = { type: 'boolean', default: true }
const SCHEMA = {
  properties: {
    spec: {
      properties: {
        strict,
        note: { type: 'string' },
        timers: { default: { idle: 1 }, properties: { hold: { default: 3 }, idle: { default: 9 } } },
        probe: { properties: { strict } },
        nodeSelectors: { items: { properties: { strict } } },
      },
    },
    status: { properties: { count: { type: 'integer' } } },
  },
}

function buildCrd({
  kind = 'L2Advertisement',
  group = 'metallb.io',
  version = 'v1beta1',
  schema = SCHEMA,
}: Readonly<{ kind?: string; group?: string; version?: string; schema?: object }> = {}) {
  const spec = { group, names: { kind }, versions: [{ name: version, schema: { openAPIV3Schema: schema } }] }
  return { apiVersion: 'apiextensions.k8s.io/v1', kind: 'CustomResourceDefinition', metadata, spec }
}

function validate(sections: object, crd = buildCrd()) {
  const object = { apiVersion: 'metallb.io/v1beta1', kind: 'L2Advertisement', metadata, ...sections }
  return validateAgainstCrdSchema(object, undefined, { installedCrds: [crd] }).problems
}

type Case = { name: string; spec?: object; status?: object; crd?: ReturnType<typeof buildCrd>; expected: string[] }
const CASES: readonly Case[] = [
  { name: 'omits a field with the default', spec: { strict: true }, expected: [] },
  {
    name: "omits an object with its default and its fields' defaults",
    spec: { timers: { hold: 3, idle: 1 } },
    expected: [],
  },
  { name: 'omits a field of the status', status: { count: 1 }, expected: [] },
  { name: 'reports another value', spec: { strict: false }, expected: ['spec.strict'] },
  { name: 'reports an empty value without a default', spec: { note: '' }, expected: ['spec.note'] },
  { name: 'reports an object with another value', spec: { timers: { hold: 3, idle: 9 } }, expected: ['spec.timers'] },
  { name: 'reports an object that has no default itself', spec: { probe: { strict: true } }, expected: ['spec.probe'] },
  { name: 'reports a field that both CRDs lack', spec: { typo: null }, expected: ['spec.typo'] },
  {
    name: 'judges each item of a list',
    spec: { nodeSelectors: [{ strict: true }, { strict: false }] },
    expected: ['spec.nodeSelectors[1].strict'],
  },
  ...[{ kind: 'BGPPeer' }, { group: 'fleet.metallb.io' }, { version: 'v1' }, { schema: { properties: 'x' } }].map(
    (other) => ({
      name: `takes no default from a CRD with ${JSON.stringify(other)}`,
      spec: { strict: true },
      crd: buildCrd(other),
      expected: ['spec.strict'],
    }),
  ),
]
for (const { name, crd, expected, ...sections } of CASES) {
  test(`validateAgainstCrdSchema with the installed CRDs ${name}`, () => {
    const fields = validate(sections, crd).map(({ field }) => field)

    assert.deepEqual(fields, expected)
  })
}

test('validateAgainstCrdSchema says that a field of the installed CRD would be dropped', () => {
  const [problem] = validate({ spec: { note: 'backup' } })

  assert.equal(
    problem?.message,
    'The installed CRD has the field note, but the CRD of metallb-ts would drop it. Remove the field if you can do without it, or use a release of metallb-ts that has it.',
  )
})
