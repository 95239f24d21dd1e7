// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ManifestFile, parseManifestFile } from './parse-manifest.ts'

function parseText(text: string, file = 'a.yaml'): ManifestFile {
  const steps = parseManifestFile({ file, bytes: Buffer.from(text) }, { namespace: 'metallb-system' })
  for (;;) {
    const step = steps.next()
    if (step.done === true) return step.value
  }
}

const listKeys = ({ entries }: ManifestFile): string[] => entries.map(({ key }) => key)
const buildServiceYaml = (metadata: string): string => `apiVersion: v1\nkind: Service\nmetadata: ${metadata}\n`
const buildPoolYaml = (metadata: string): string =>
  `apiVersion: metallb.io/v1beta1\nkind: IPAddressPool\nmetadata: ${metadata}\nspec: {addresses: [192.0.2.0/24]}\n`

const VALID_CASES: readonly (readonly [string, string, string[]])[] = [
  ['parseManifestFile accepts an empty file', '', []],
  [
    'parseManifestFile skips empty documents',
    `---\n# a\n---\n${buildServiceYaml('{name: a}')}---\n---\n`,
    ['Service/default/a'],
  ],
  [
    'parseManifestFile accepts a document separator followed by a comment',
    `${buildServiceYaml('{name: a}')}--- # b\n${buildServiceYaml('{name: b}')}`,
    ['Service/default/a', 'Service/default/b'],
  ],
  [
    'parseManifestFile accepts a document separator with a CRLF line ending',
    `${buildServiceYaml('{name: a}')}---\r\n${buildServiceYaml('{name: b}')}`,
    ['Service/default/a', 'Service/default/b'],
  ],
  [
    'parseManifestFile puts an object without a namespace into default',
    buildServiceYaml('{name: a}'),
    ['Service/default/a'],
  ],
  ['parseManifestFile keeps an explicit namespace', buildServiceYaml('{name: a, namespace: b}'), ['Service/b/a']],
  [
    "parseManifestFile puts a metallb.io object without a namespace into MetalLB's namespace",
    buildPoolYaml('{name: a}'),
    ['IPAddressPool/metallb-system/a'],
  ],
  [
    'parseManifestFile drops the namespace of a cluster-scoped object',
    'apiVersion: v1\nkind: Node\nmetadata: {name: n1, namespace: x}',
    ['Node//n1'],
  ],
  [
    'parseManifestFile flattens a List',
    `apiVersion: v1\nkind: List\nitems:\n- {apiVersion: v1, kind: Service, metadata: {name: a}}\n`,
    ['Service/default/a'],
  ],
  ['parseManifestFile accepts an empty List', 'apiVersion: v1\nkind: List\nitems: []', []],
  [
    'parseManifestFile infers the kind of the items of a ServiceList',
    '{"apiVersion": "v1", "kind": "ServiceList", "items": [{"metadata": {"name": "a"}}]}',
    ['Service/default/a'],
  ],
  [
    'parseManifestFile accepts flow-style YAML that starts with a brace',
    '{apiVersion: v1, kind: Service, metadata: {name: a}}',
    ['Service/default/a'],
  ],
  [
    'parseManifestFile accepts an empty status and a null creationTimestamp, as Go tools print them',
    `${buildPoolYaml('{name: a, creationTimestamp: null}')}status: {}\n`,
    ['IPAddressPool/metallb-system/a'],
  ],
  [
    'parseManifestFile ignores an invalid status, which the API server would drop',
    `${buildPoolYaml('{name: a}')}status: {assignedIPv4: x}\n`,
    ['IPAddressPool/metallb-system/a'],
  ],
  [
    'parseManifestFile accepts tabs outside of indentation',
    `# a\tb\n${buildServiceYaml('{name: a,\n\t\n  labels: {b: c}}\t')}spec:\t\n  type:\tClusterIP\n`,
    ['Service/default/a'],
  ],
  [
    'parseManifestFile accepts a tab inside a block scalar',
    buildServiceYaml('\n  name: a\n  annotations:\n    a: |\n      b\n      \t\n'),
    ['Service/default/a'],
  ],
  [
    'parseManifestFile accepts a tab on a blank line that is indented deeper than the preceding scalar',
    buildServiceYaml('\n  name: a\n    \t'),
    ['Service/default/a'],
  ],
  [
    'parseManifestFile does not flatten a kind that merely ends in List',
    'apiVersion: x.io/v1\nkind: AllowList\nmetadata: {name: a}',
    ['AllowList/default/a'],
  ],
]
for (const [name, text, expected] of VALID_CASES) {
  test(name, () => {
    const parsed = parseText(text)
    assert.deepEqual([listKeys(parsed), parsed.problems, parsed.broken], [expected, [], false])
  })
}

type ProblemCase = readonly [
  name: string,
  text: string,
  found: string[],
  problems: [code: string, field: string, line: number][],
  broken: boolean,
]
const PROBLEM_CASES: readonly ProblemCase[] = [
  ['a scalar instead of an object', 'just text', [], [['notAnObject', '', 1]], true],
  ['a list instead of an object', '- a', [], [['notAnObject', '', 1]], true],
  ['a missing apiVersion', 'kind: Service\nmetadata: {name: a}', [], [['notAnObject', 'apiVersion', 1]], true],
  ['a missing kind', '\napiVersion: v1\nmetadata: {name: a}', [], [['notAnObject', 'kind', 2]], true],
  [
    'a kind that is not a string',
    'apiVersion: v1\nkind: yes\nmetadata: {name: a}',
    [],
    [['notAnObject', 'kind', 2]],
    true,
  ],
  ['missing metadata', 'apiVersion: v1\nkind: Service', [], [['notAnObject', 'metadata', 1]], true],
  ['a missing name', buildServiceYaml('\n  namespace: x'), [], [['noName', 'metadata.name', 3]], true],
  ['generateName', buildServiceYaml('\n  generateName: a-'), [], [['noName', 'metadata.generateName', 4]], true],
  ['a name that is a number', buildServiceYaml('\n  name: 7'), [], [['invalidName', 'metadata.name', 4]], true],
  ['a name that is a path', buildServiceYaml('\n  name: ../a'), [], [['invalidName', 'metadata.name', 4]], true],
  [
    'a name that is too long',
    buildServiceYaml(`\n  name: ${'a'.repeat(64)}`),
    [],
    [['invalidName', 'metadata.name', 4]],
    true,
  ],
  [
    'a namespace that is a path',
    buildServiceYaml('\n  name: a\n  namespace: a/b'),
    [],
    [['invalidName', 'metadata.namespace', 5]],
    true,
  ],
  [
    'a label that is a number',
    buildServiceYaml('\n  name: a\n  labels:\n    x: y1\n    z.io/v: 7'),
    [],
    [['invalidMetadata', 'metadata.labels["z.io/v"]', 7]],
    true,
  ],
  [
    'annotations that are a list',
    buildServiceYaml('\n  name: a\n  annotations: [x]'),
    [],
    [['invalidMetadata', 'metadata.annotations', 5]],
    true,
  ],
  [
    'a metallb.io object in the wrong namespace',
    buildPoolYaml('{name: a, namespace: default}'),
    [],
    [['wrongNamespace', 'metadata.namespace', 3]],
    false,
  ],
  [
    'a field of the wrong type',
    buildPoolYaml('{name: a}').replace('[192.0.2.0/24]', '7'),
    ['IPAddressPool/metallb-system/a'],
    [['schema', 'spec.addresses', 4]],
    false,
  ],
  ['a YAML directive', `%YAML 1.2\n---\n${buildServiceYaml('{name: a}')}`, [], [['notYaml', '', 1]], true],
  ['a YAML directive after a comment', `# a\n%TAG ! tag:a,2000:\n---\n`, [], [['notYaml', '', 2]], true],
  [
    'a tab after a sequence dash',
    `${buildServiceYaml('{name: a}')}spec:\n  ports:\n  -\tport: 80\n`,
    [],
    [['notYaml', '', 6]],
    true,
  ],
  [
    'a nested List',
    `apiVersion: v1\nkind: List\nitems:\n- {apiVersion: v1, kind: Service, metadata: {name: a}}\n- apiVersion: v1\n  kind: List\n  items:\n  - {apiVersion: v1, kind: Service, metadata: {name: b}}\n`,
    ['Service/default/a'],
    [['notAnObject', 'kind', 6]],
    true,
  ],
  [
    'a nested List in JSON',
    '{"kind": "List",\n"items": [{"apiVersion": "v1",\n"kind": "List", "items": []}]}',
    [],
    [['notAnObject', 'kind', 3]],
    true,
  ],
  [
    'annotations outside of metadata',
    `${buildServiceYaml('{name: a}')}annotations: {a: b}\nspec: {type: LoadBalancer}\n`,
    ['Service/default/a'],
    [['unknownField', 'annotations', 4]],
    false,
  ],
  [
    'a misspelled metadata field',
    `${buildServiceYaml('{name: a, anotations: {a: b}}')}spec: {type: LoadBalancer}\n`,
    ['Service/default/a'],
    [['unknownField', 'metadata.anotations', 3]],
    false,
  ],
  [
    'a duplicate key',
    `${buildServiceYaml('{name: a}')}kind: Service\n`,
    ['Service/default/a'],
    [['duplicateKey', '', 4]],
    false,
  ],
  [
    'a syntax error in one of several documents',
    `${buildServiceYaml('{name: a}')}---\nkind: [\n---\n${buildServiceYaml('{name: b}')}`,
    ['Service/default/a', 'Service/default/b'],
    [['notYaml', '', 6]],
    true,
  ],
  [
    'an invalid List item',
    '{"kind": "List",\n"items": [\n{"apiVersion": "v1", "kind": "Service", "metadata": {"name": "a"}},\n{"apiVersion": "v1",\n "kind": 7}]}',
    ['Service/default/a'],
    [['notAnObject', 'kind', 5]],
    true,
  ],
]
for (const [name, text, found, problems, broken] of PROBLEM_CASES) {
  test(`parseManifestFile reports ${problems.map(([code]) => code).join()} for ${name}`, () => {
    const parsed = parseText(text)
    assert.deepEqual(listKeys(parsed), found)
    assert.deepEqual(
      parsed.problems.map(({ code, field, line }) => [code, field, line]),
      problems,
    )
    assert.equal(parsed.broken, broken)
    for (const problem of parsed.problems) assert.equal(problem.file, 'a.yaml')
  })
}

test('parseManifestFile reports one problem for each of 100,000 invalid List items', () => {
  const text = JSON.stringify({
    apiVersion: 'v1',
    kind: 'ServiceList',
    items: Array.from({ length: 100_000 }, () => ({})),
  })
  assert.equal(parseText(text).problems.length, 100_000)
})
