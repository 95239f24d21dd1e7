// SPDX-License-Identifier: Apache-2.0
/** The manifest files that kubectl-parity.test.ts gives to both kubectl and the CLI. */
import { formatYaml } from '../../../../src/manifests/format-yaml.ts'

type Content = string | Uint8Array

/**
 * `input` is the content of one file, or the files of a directory by path. `codes` are the problems that the CLI reports
 * while it reads them. Unless kubectl refuses the input, both programs must read the same objects. The exception is an
 * input with a `cause`, which only kubectl reads. The CLI's message must then match that pattern.
 */
type FileCase = Readonly<{
  name: string
  input: Content | ReadonlyMap<string, Content>
  codes?: readonly string[]
  isRefused?: true
  cause?: RegExp
}>

const buildPoolYaml = (metadata: string, rest = '') =>
  `apiVersion: metallb.io/v1beta1\nkind: IPAddressPool\nmetadata: {namespace: metallb-system, ${metadata}}\nspec:\n  addresses: [192.0.2.0/28]\n${rest}`
const buildPool = (name: string, annotations = {}) => ({
  apiVersion: 'metallb.io/v1beta1',
  kind: 'IPAddressPool',
  metadata: { name, namespace: 'metallb-system', annotations },
  spec: { addresses: ['192.0.2.0/28'] },
})
const buildServiceYaml = (metadata: string, spec: string, rest = '') =>
  `apiVersion: v1\nkind: Service\nmetadata: {name: s${metadata}}\n${rest}spec: {type: LoadBalancer, ports: [{port: 80}]${spec}}\n`
const buildListYaml = (items: readonly string[], indent = '') => {
  const lines = items.map((item) => `${indent}- ${item.trimEnd().replaceAll('\n', `\n${indent}  `)}\n`)
  return `apiVersion: v1\nitems:\n${lines.join('')}kind: List\n`
}
const encodeUtf16 = (text: string) => Buffer.from(`\ufeff${text}`, 'utf16le')

const POOL = buildPoolYaml('name: a')
const OTHER_POOL = buildPoolYaml('name: b')
const NAMESPACE = 'apiVersion: v1\nkind: Namespace\nmetadata: {name: apps}\n'
const SERVICE = buildServiceYaml('', '')
const JSON_POOLS = [buildPool('a', { note: '} {"b": 1}\n{' }), buildPool('b'), buildPool('c')]
const OTHER_ADDRESSES = '{addresses: [198.51.100.0/28]}'

const NUMBERS = '0100 080 0o17 0O17 0x1F 0XFF 0B1 0b_1 0_x1 1_000 1__ +7 -0o7 8e1 1_0e1 80.0 1.'.split(' ')
const NUMBER_LOOKALIKES = `0x 0b2 0o8 _1 1:30 1.2.3 1e 1e999 e1 . + 2024-01-01 = 0x${'f'.repeat(40)}`.split(' ')
const OTHER_TYPES = 'y N yes Off true null ~ .inf .5'.split(' ')
const buildAnnotations = (values: readonly string[]) => Object.fromEntries(values.map((value, at) => [`k${at}`, value]))

/** Strings that a YAML writer must quote, or may leave as they are. */
export const WRITTEN_ANNOTATIONS = {
  ...buildAnnotations([...NUMBERS, ...NUMBER_LOOKALIKES, ...OTHER_TYPES, '', 'a: b', 'two\nlines']),
  '0B1': 'a key',
}
export const WRITTEN_POOL = formatYaml(buildPool('0o17', WRITTEN_ANNOTATIONS))

const ENCODINGS: readonly FileCase[] = [
  { name: 'a byte order mark in each document', input: `\ufeff${POOL}---\n\ufeff${OTHER_POOL}` },
  { name: 'UTF-16 with CRLF', input: encodeUtf16(`${POOL}---\n${OTHER_POOL}`.replaceAll('\n', '\r\n')) },
  { name: 'big-endian UTF-16', input: encodeUtf16(POOL).swap16() },
  { name: 'JSON in UTF-16', input: encodeUtf16(JSON.stringify(buildPool('a'))) },
  { name: 'a comment in Latin-1', input: Buffer.from(`# Büro\n${POOL}`, 'latin1'), codes: ['notText'] },
  { name: 'CR as its line ending', input: POOL.replaceAll('\n', '\r'), codes: ['notYaml'], cause: /LF or CRLF/ },
  { name: 'JSON with CR as its line ending', input: JSON.stringify(buildPool('a'), null, 2).replaceAll('\n', '\r') },
  {
    name: 'UTF-16 without a byte order mark',
    input: Buffer.from(POOL, 'utf16le'),
    codes: ['notText'],
    isRefused: true,
  },
]

const DOCUMENTS: readonly FileCase[] = [
  { name: 'a pool and a Service', input: `${POOL}---\n${SERVICE}` },
  { name: 'a comment after the document separator', input: `--- # a\n${POOL}` },
  { name: 'a no-break space after the document separator', input: `${POOL}---\u00a0\n${OTHER_POOL}` },
  {
    name: 'no-break spaces as indentation',
    input: POOL.replace('\n  ', '\n\u00a0\u00a0'),
    codes: ['notYaml'],
    isRefused: true,
  },
  { name: 'end markers before separators', input: `${POOL}...\n# a\n---\n${OTHER_POOL}...\n` },
  { name: 'an object after an end marker', input: `${POOL}...\n${OTHER_POOL}`, codes: ['notYaml'] },
  { name: 'an object on the line of its separator', input: `${POOL}--- {a: b}\n`, codes: ['notYaml'], isRefused: true },
  { name: 'a %YAML 1.1 directive', input: `%YAML 1.1\n---\n${POOL}`, codes: ['notYaml'], isRefused: true },
  { name: 'a %YAML 1.2 directive', input: `%YAML 1.2\n---\n${POOL}`, codes: ['notYaml'], isRefused: true },
  { name: 'a tab used as indentation', input: POOL.replace('\n  ', '\n\t'), codes: ['notYaml'], isRefused: true },
  { name: 'a tab inside a flow mapping', input: POOL.replace('metadata: {', 'metadata: {\n\t\n  ') },
  ...['[\n  192.0.2.0/28\n  ]', '[192.0.2.0/29,\n192.0.2.8/29]', '["192.0.2.0/\\\n28"]'].map((value) => ({
    name: `the unindented continuation line in ${JSON.stringify(value)}`,
    input: POOL.replace('[192.0.2.0/28]', value),
    codes: ['notYaml'],
    cause: /Close it, or indent/,
  })),
  { name: 'one JSON object on each line', input: JSON_POOLS.map((pool) => `${JSON.stringify(pool)}\n`).join('') },
  {
    name: 'JSON objects with nothing between them',
    input: JSON_POOLS.map((pool) => JSON.stringify(pool, null, 2)).join(''),
  },
  {
    name: 'flow style, as `kubectl get -o kyaml` prints it',
    input: `---\n${JSON.stringify(buildPool('a'), null, 2)
      .replaceAll(/"(\w+)":/g, '$1:')
      .replaceAll(/(["\]}])\n/g, '$1,\n')}\n`,
  },
  { name: 'JSON before YAML', input: `${JSON.stringify(buildPool('a'))}\n---\n${OTHER_POOL}` },
  { name: 'a JSON array of objects', input: JSON.stringify(JSON_POOLS), codes: ['notAnObject'], isRefused: true },
  {
    name: 'a long list of numbers before a pool',
    input: `${buildPoolYaml('name: a', `status: {assignedIPv4: [${'1, '.repeat(60_000)}1]}\n`)}---\n${OTHER_POOL}`,
  },
  {
    name: 'a hidden file',
    input: new Map([
      ['.a.yaml', POOL],
      ['config/b.yaml', OTHER_POOL],
      ['c.yaml.txt', buildPoolYaml('name: c')],
    ]),
  },
]

const LISTS: readonly FileCase[] = [
  { name: 'a List', input: buildListYaml([POOL, OTHER_POOL]) },
  {
    name: 'a List with indented items and CRLF',
    input: buildListYaml([POOL, OTHER_POOL], '  ').replaceAll('\n', '\r\n'),
  },
  {
    name: 'anchors across the items of a List',
    input: buildListYaml([POOL.replace('[', '&range ['), OTHER_POOL.replace(/\[.*/, '*range')]),
  },
  {
    name: 'a nested List',
    input: buildListYaml([POOL, buildListYaml([OTHER_POOL])]),
    codes: ['notAnObject'],
    isRefused: true,
  },
  {
    name: 'a syntax error in an unrelated item of a List',
    input: buildListYaml([POOL, 'a: b: c']),
    codes: ['notYaml'],
    isRefused: true,
  },
]

const VALUES: readonly FileCase[] = [
  { name: 'a duplicate key', input: `${POOL}kind: IPAddressPool\n`, codes: ['duplicateKey'] },
  { name: 'a merge above a key', input: POOL.replace('spec:', `spec:\n  <<: ${OTHER_ADDRESSES}`) },
  { name: 'a merge below a key', input: `${POOL}  <<: ${OTHER_ADDRESSES}\n`, codes: ['duplicateKey'] },
  {
    name: 'two merges',
    input: `${POOL}  <<: {autoAssign: true}\n  <<: {autoAssign: false}\n`,
    codes: ['duplicateKey'],
  },
  { name: 'a merge of a list', input: `${POOL}  <<: [{autoAssign: false}, {autoAssign: true}]\n` },
  { name: 'a merge of a string', input: `${POOL}  <<: defaults\n`, codes: ['notYaml'], isRefused: true },
  {
    name: 'an anchor that is defined again',
    input: buildPoolYaml('name: a, labels: &all {a: &x one, b: *x}, annotations: {c: &x two, <<: *all, d: *x}'),
  },
  {
    name: 'numbers in every notation',
    input: NUMBERS.map((text, at) => buildPoolYaml(`name: p${at}`, `  serviceAllocation: {priority: ${text}}\n`)).join(
      '---\n',
    ),
  },
  {
    name: 'strings that resemble numbers',
    input: buildPoolYaml(
      `name: a, annotations: {${NUMBER_LOOKALIKES.map((text, at) => `k${at}: ${text}`).join(', ')}}`,
    ),
  },
  {
    name: 'explicit tags',
    input: buildPoolYaml('name: a, labels: {a: !!str 1, b: !!binary bGFu}', '  autoAssign: !!bool no\n'),
  },
  {
    name: 'a numeric annotation value',
    input: buildServiceYaml(', annotations: {a: 0o7}', ''),
    codes: ['invalidMetadata'],
    isRefused: true,
  },
]

const UNKNOWN_KINDS = {
  'a misspelt kind': POOL.replace('IPAddressPool', 'IPAdressPool'),
  'a misspelt API group': POOL.replace('metallb.io', 'metalb.io'),
  'a pool without its API group': POOL.replace('metallb.io/v1beta1', 'v1'),
  'kind: list': buildListYaml([POOL]).replace('List', 'list'),
  'kind: service': SERVICE.replace('Service', 'service'),
  'kind: namespace': NAMESPACE.replace('Namespace', 'namespace'),
  'kind: Namepsace': NAMESPACE.replace('Namespace', 'Namepsace'),
  'apiVersion: V1': SERVICE.replace('v1', 'V1'),
  'apiVersion: core/v1': SERVICE.replace('v1', 'core/v1'),
}
const UNKNOWN_FIELDS = {
  'an unknown status field': `${POOL}status: {a: b}\n`,
  'an unknown spec field': `${POOL}  auto: true\n`,
  'annotations outside metadata': buildServiceYaml('', '', 'annotations: {a: b}\n'),
  'the labels of a Namespace outside metadata': `${NAMESPACE}labels: {a: b}\n`,
  'a misspelt metadata field': buildServiceYaml(', anotations: {a: b}', ''),
  'a misspelt spec field': buildServiceYaml('', ', loadBalancerIp: 192.0.2.1'),
  'a capital letter in the field type': SERVICE.replace('type', 'Type'),
}
const listRefusals = (inputs: Readonly<Record<string, string>>, code: string): FileCase[] =>
  Object.entries(inputs).map(([name, input]) => ({ name, input, codes: [code], isRefused: true }))

const OBJECTS: readonly FileCase[] = [
  {
    name: 'an empty status as Go programs print it',
    input: buildPoolYaml('name: a, creationTimestamp: null', 'status: {}\n'),
  },
  { name: 'a missing kind', input: POOL.replace(/kind.*\n/, ''), codes: ['notAnObject'], isRefused: true },
  { name: 'a missing name', input: buildPoolYaml('labels: {}'), codes: ['noName'], isRefused: true },
  ...listRefusals({ 'a Namespace with invalid YAML': NAMESPACE.replace('}', '') }, 'notYaml'),
  ...listRefusals({ 'a Namespace without a name': NAMESPACE.replace('name: apps', '') }, 'noName'),
  ...listRefusals({ 'a number as a label': NAMESPACE.replace('}', ', labels: {tier: 1}}') }, 'invalidMetadata'),
  ...listRefusals(UNKNOWN_KINDS, 'unknownKind'),
  ...listRefusals(UNKNOWN_FIELDS, 'unknownField'),
]

export const FILE_CASES: readonly FileCase[] = [...ENCODINGS, ...DOCUMENTS, ...LISTS, ...VALUES, ...OBJECTS]
