// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runToCompletion } from '../lib/steps.ts'
import { type ManifestFile, parseManifestFile } from './parse-manifest.ts'

function parseText(text: string, file = 'a.yaml'): ManifestFile {
  return runToCompletion(parseManifestFile({ file, bytes: Buffer.from(text) }, { namespace: 'metallb-system' }))
}

const listKeys = ({ entries }: ManifestFile): string[] => entries.map(({ key }) => key)
const buildServiceYaml = (metadata: string): string => `apiVersion: v1\nkind: Service\nmetadata: ${metadata}\n`
const buildPoolYaml = (metadata: string): string =>
  `apiVersion: metallb.io/v1beta1\nkind: IPAddressPool\nmetadata: ${metadata}\nspec: {addresses: [192.0.2.0/24]}\n`

const VALID_CASES: readonly Readonly<{ name: string; text: string; expected: string[] }>[] = [
  { name: 'parseManifestFile accepts an empty file', text: '', expected: [] },
  {
    name: 'parseManifestFile skips empty documents',
    text: `---\n# a\n---\n${buildServiceYaml('{name: a}')}---\n---\n`,
    expected: ['Service/default/a'],
  },
  {
    name: 'parseManifestFile accepts a document separator followed by a comment',
    text: `${buildServiceYaml('{name: a}')}--- # b\n${buildServiceYaml('{name: b}')}`,
    expected: ['Service/default/a', 'Service/default/b'],
  },
  {
    name: 'parseManifestFile accepts a document separator with a CRLF line ending',
    text: `${buildServiceYaml('{name: a}')}---\r\n${buildServiceYaml('{name: b}')}`,
    expected: ['Service/default/a', 'Service/default/b'],
  },
  {
    name: 'parseManifestFile puts an object without a namespace into default',
    text: buildServiceYaml('{name: a}'),
    expected: ['Service/default/a'],
  },
  {
    name: 'parseManifestFile keeps an explicit namespace',
    text: buildServiceYaml('{name: a, namespace: b}'),
    expected: ['Service/b/a'],
  },
  {
    name: "parseManifestFile puts a metallb.io object without a namespace into MetalLB's namespace",
    text: buildPoolYaml('{name: a}'),
    expected: ['IPAddressPool/metallb-system/a'],
  },
  {
    name: 'parseManifestFile drops the namespace of a cluster-scoped object',
    text: 'apiVersion: v1\nkind: Node\nmetadata: {name: n1, namespace: x}',
    expected: ['Node//n1'],
  },
  {
    name: 'parseManifestFile flattens a List',
    text: `apiVersion: v1\nkind: List\nitems:\n- {apiVersion: v1, kind: Service, metadata: {name: a}}\n`,
    expected: ['Service/default/a'],
  },
  { name: 'parseManifestFile accepts an empty List', text: 'apiVersion: v1\nkind: List\nitems: []', expected: [] },
  {
    name: 'parseManifestFile infers the kind of the items of a ServiceList',
    text: '{"apiVersion": "v1", "kind": "ServiceList", "items": [{"metadata": {"name": "a"}}]}',
    expected: ['Service/default/a'],
  },
  {
    name: 'parseManifestFile accepts flow-style YAML that starts with a brace',
    text: '{apiVersion: v1, kind: Service, metadata: {name: a}}',
    expected: ['Service/default/a'],
  },
  {
    name: 'parseManifestFile accepts an empty status and a null creationTimestamp, as Go tools print them',
    text: `${buildPoolYaml('{name: a, creationTimestamp: null}')}status: {}\n`,
    expected: ['IPAddressPool/metallb-system/a'],
  },
  {
    name: 'parseManifestFile ignores an invalid status, which the API server would drop',
    text: `${buildPoolYaml('{name: a}')}status: {assignedIPv4: x}\n`,
    expected: ['IPAddressPool/metallb-system/a'],
  },
  {
    name: 'parseManifestFile accepts tabs outside of indentation',
    text: `# a\tb\n${buildServiceYaml('{name: a,\n\t\n  labels: {b: c}}\t')}spec:\t\n  type:\tClusterIP\n`,
    expected: ['Service/default/a'],
  },
  {
    name: 'parseManifestFile accepts a tab inside a block scalar',
    text: buildServiceYaml('\n  name: a\n  annotations:\n    a: |\n      b\n      \t\n'),
    expected: ['Service/default/a'],
  },
  {
    name: 'parseManifestFile accepts a tab on a blank line that is indented deeper than the preceding scalar',
    text: buildServiceYaml('\n  name: a\n    \t'),
    expected: ['Service/default/a'],
  },
  {
    name: 'parseManifestFile does not flatten a kind that merely ends in List',
    text: 'apiVersion: x.io/v1\nkind: AllowList\nmetadata: {name: a}',
    expected: ['AllowList/default/a'],
  },
]
for (const { name, text, expected } of VALID_CASES) {
  test(name, () => {
    const parsed = parseText(text)
    assert.deepEqual([listKeys(parsed), parsed.problems, parsed.broken], [expected, [], false])
  })
}

type ProblemCase = Readonly<{
  name: string
  text: string
  found: string[]
  problems: [code: string, field: string, line: number][]
  broken: boolean
}>
const PROBLEM_CASES: readonly ProblemCase[] = [
  {
    name: 'a scalar instead of an object',
    text: 'just text',
    found: [],
    problems: [['notAnObject', '', 1]],
    broken: true,
  },
  { name: 'a list instead of an object', text: '- a', found: [], problems: [['notAnObject', '', 1]], broken: true },
  {
    name: 'a missing apiVersion',
    text: 'kind: Service\nmetadata: {name: a}',
    found: [],
    problems: [['notAnObject', 'apiVersion', 1]],
    broken: true,
  },
  {
    name: 'a missing kind',
    text: '\napiVersion: v1\nmetadata: {name: a}',
    found: [],
    problems: [['notAnObject', 'kind', 2]],
    broken: true,
  },
  {
    name: 'a kind that is not a string',
    text: 'apiVersion: v1\nkind: yes\nmetadata: {name: a}',
    found: [],
    problems: [['notAnObject', 'kind', 2]],
    broken: true,
  },
  {
    name: 'missing metadata',
    text: 'apiVersion: v1\nkind: Service',
    found: [],
    problems: [['notAnObject', 'metadata', 1]],
    broken: true,
  },
  {
    name: 'a missing name',
    text: buildServiceYaml('\n  namespace: x'),
    found: [],
    problems: [['noName', 'metadata.name', 3]],
    broken: true,
  },
  {
    name: 'generateName',
    text: buildServiceYaml('\n  generateName: a-'),
    found: [],
    problems: [['noName', 'metadata.generateName', 4]],
    broken: true,
  },
  {
    name: 'a name that is a number',
    text: buildServiceYaml('\n  name: 7'),
    found: [],
    problems: [['invalidName', 'metadata.name', 4]],
    broken: true,
  },
  {
    name: 'a name that is a path',
    text: buildServiceYaml('\n  name: ../a'),
    found: [],
    problems: [['invalidName', 'metadata.name', 4]],
    broken: true,
  },
  {
    name: 'a name that is too long',
    text: buildServiceYaml(`\n  name: ${'a'.repeat(64)}`),
    found: [],
    problems: [['invalidName', 'metadata.name', 4]],
    broken: true,
  },
  {
    name: 'a namespace that is a path',
    text: buildServiceYaml('\n  name: a\n  namespace: a/b'),
    found: [],
    problems: [['invalidName', 'metadata.namespace', 5]],
    broken: true,
  },
  {
    name: 'a label that is a number',
    text: buildServiceYaml('\n  name: a\n  labels:\n    x: y1\n    z.io/v: 7'),
    found: [],
    problems: [['invalidMetadata', 'metadata.labels["z.io/v"]', 7]],
    broken: true,
  },
  {
    name: 'annotations that are a list',
    text: buildServiceYaml('\n  name: a\n  annotations: [x]'),
    found: [],
    problems: [['invalidMetadata', 'metadata.annotations', 5]],
    broken: true,
  },
  {
    name: 'a metallb.io object in the wrong namespace',
    text: buildPoolYaml('{name: a, namespace: default}'),
    found: [],
    problems: [['wrongNamespace', 'metadata.namespace', 3]],
    broken: false,
  },
  {
    name: 'a field of the wrong type',
    text: buildPoolYaml('{name: a}').replace('[192.0.2.0/24]', '7'),
    found: ['IPAddressPool/metallb-system/a'],
    problems: [['schema', 'spec.addresses', 4]],
    broken: false,
  },
  {
    name: 'a YAML directive',
    text: `%YAML 1.2\n---\n${buildServiceYaml('{name: a}')}`,
    found: [],
    problems: [['notYaml', '', 1]],
    broken: true,
  },
  {
    name: 'a YAML directive after a comment',
    text: `# a\n%TAG ! tag:a,2000:\n---\n`,
    found: [],
    problems: [['notYaml', '', 2]],
    broken: true,
  },
  {
    name: 'a tab after a sequence dash',
    text: `${buildServiceYaml('{name: a}')}spec:\n  ports:\n  -\tport: 80\n`,
    found: [],
    problems: [['notYaml', '', 6]],
    broken: true,
  },
  {
    name: 'a nested List',
    text: `apiVersion: v1\nkind: List\nitems:\n- {apiVersion: v1, kind: Service, metadata: {name: a}}\n- apiVersion: v1\n  kind: List\n  items:\n  - {apiVersion: v1, kind: Service, metadata: {name: b}}\n`,
    found: ['Service/default/a'],
    problems: [['notAnObject', 'kind', 6]],
    broken: true,
  },
  {
    name: 'a nested List in JSON',
    text: '{"kind": "List",\n"items": [{"apiVersion": "v1",\n"kind": "List", "items": []}]}',
    found: [],
    problems: [['notAnObject', 'kind', 3]],
    broken: true,
  },
  {
    name: 'annotations outside of metadata',
    text: `${buildServiceYaml('{name: a}')}annotations: {a: b}\nspec: {type: LoadBalancer}\n`,
    found: ['Service/default/a'],
    problems: [['unknownField', 'annotations', 4]],
    broken: false,
  },
  {
    name: 'a misspelled metadata field',
    text: `${buildServiceYaml('{name: a, anotations: {a: b}}')}spec: {type: LoadBalancer}\n`,
    found: ['Service/default/a'],
    problems: [['unknownField', 'metadata.anotations', 3]],
    broken: false,
  },
  {
    name: 'a duplicate key',
    text: `${buildServiceYaml('{name: a}')}kind: Service\n`,
    found: ['Service/default/a'],
    problems: [['duplicateKey', '', 4]],
    broken: false,
  },
  {
    name: 'a syntax error in one of several documents',
    text: `${buildServiceYaml('{name: a}')}---\nkind: [\n---\n${buildServiceYaml('{name: b}')}`,
    found: ['Service/default/a', 'Service/default/b'],
    problems: [['notYaml', '', 6]],
    broken: true,
  },
  {
    name: 'an object after an end marker',
    text: `${buildServiceYaml('{name: a}')}...\n${buildServiceYaml('{name: b}')}`,
    found: ['Service/default/a'],
    problems: [['notYaml', '', 5]],
    broken: true,
  },
  {
    name: 'a LoadBalancer Service whose kind is in lower case',
    text: 'apiVersion: v1\nkind: service\nmetadata: {name: a}\nspec: {type: LoadBalancer}',
    found: [],
    problems: [['unknownKind', '', 1]],
    broken: true,
  },
  {
    name: 'the second of two JSON objects',
    text: '{"apiVersion": "v1", "kind": "Node", "metadata": {"name": "a"}}\n{"apiVersion": "v1",\n"kind": 7}',
    found: ['Node//a'],
    problems: [['notAnObject', 'kind', 3]],
    broken: true,
  },
  {
    name: 'an invalid item of a YAML List in the second document',
    text: '# a\n---\nitems:\n- {apiVersion: v1, kind: Node, metadata: {name: a}}\n# b\n- apiVersion: v1\n  kind: 7\nkind: List',
    found: ['Node//a'],
    problems: [['notAnObject', 'kind', 7]],
    broken: true,
  },
  {
    name: 'an invalid List item',
    text: '{"kind": "List",\n"items": [\n{"apiVersion": "v1", "kind": "Service", "metadata": {"name": "a"}},\n{"apiVersion": "v1",\n "kind": 7}]}',
    found: ['Service/default/a'],
    problems: [['notAnObject', 'kind', 5]],
    broken: true,
  },
]
for (const { name, text, found, problems, broken } of PROBLEM_CASES) {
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
    items: Array.from({ length: 100_000 }, () => ({ note: 'long enough to stay within the limit' })),
  })
  assert.equal(parseText(text).problems.length, 100_000)
})
