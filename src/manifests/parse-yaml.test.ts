// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseYamlDocument } from './parse-yaml.ts'

// Scalars as kubectl parses them: YAML 1.1 for booleans, and Go's notations for numbers.
const SCALAR_CASES: readonly Readonly<{ text: string; value: unknown }>[] = [
  { text: '64500:50', value: '64500:50' },
  { text: '12:30:45', value: '12:30:45' },
  { text: '0755', value: 0o755 },
  { text: '0400', value: 0o400 },
  { text: '0o17', value: 15 },
  { text: '0B1', value: 1 },
  { text: '0b2', value: '0b2' },
  { text: '1e999', value: '1e999' },
  { text: '0x1F', value: 31 },
  { text: '-0b101', value: -5 },
  { text: '089', value: 89 },
  { text: '1_000', value: 1000 },
  { text: '+7', value: 7 },
  { text: '0', value: 0 },
  { text: '1e3', value: 1000 },
  { text: '-.5', value: -0.5 },
  { text: 'e1', value: 'e1' },
  { text: 'E-2', value: 'E-2' },
  { text: '.e1', value: '.e1' },
  { text: '.', value: '.' },
  { text: '.inf', value: Infinity },
  { text: '90s', value: '90s' },
  { text: '"90s"', value: '90s' },
  { text: '"80"', value: '80' },
  { text: "'yes'", value: 'yes' },
  { text: 'yes', value: true },
  { text: 'Off', value: false },
  { text: 'y', value: true },
  { text: 'N', value: false },
  { text: 'yEs', value: 'yEs' },
  { text: '~', value: null },
  { text: 'Null', value: null },
  { text: '', value: null },
  { text: '2001-01-01', value: '2001-01-01' },
  { text: '192.168.1.0/24', value: '192.168.1.0/24' },
  { text: 'fc00::1', value: 'fc00::1' },
  { text: '1.2.3', value: '1.2.3' },
  { text: '--1', value: '--1' },
  { text: '!!str 12', value: '12' },
  { text: '!!int 12', value: 12 },
  { text: '!custom 12', value: '12' },
  { text: '[a, 1]', value: ['a', 1] },
  { text: '{a: 1}', value: { a: 1 } },
  { text: '|\n  two\n  lines\n', value: 'two\nlines\n' },
  { text: '>-\n  one\n  line\n', value: 'one line' },
]
for (const { text, value } of SCALAR_CASES) {
  test(`parseYamlDocument parses the value ${JSON.stringify(text)} as ${JSON.stringify(value)}`, () => {
    const found = parseYamlDocument(`value: ${text}`)
    assert.deepEqual([found.value, found.diagnostics], [{ value }, []])
  })
}

const DOCUMENT_CASES: readonly Readonly<{ name: string; text: string; expected: unknown }>[] = [
  { name: 'parseYamlDocument returns null for empty input', text: '', expected: null },
  { name: 'parseYamlDocument returns null for a document with only a comment', text: '# a\n', expected: null },
  { name: 'parseYamlDocument expands an alias', text: 'a: &x [1]\nb: *x', expected: { a: [1], b: [1] } },
  {
    name: 'parseYamlDocument resolves an alias to the latest definition of its anchor',
    text: 'a: &x 1\nb: &x 2\nc: *x',
    expected: { a: 1, b: 2, c: 2 },
  },
  {
    name: 'parseYamlDocument lets explicit keys override merged keys',
    text: 'a: &x {p: 1, q: 2}\nb: {<<: *x, q: 3}',
    expected: { a: { p: 1, q: 2 }, b: { q: 3, p: 1 } },
  },
  { name: 'parseYamlDocument treats a quoted merge key as an ordinary key', text: '"<<": 1', expected: { '<<': 1 } },
  {
    name: 'parseYamlDocument converts number and boolean keys to strings',
    text: '1: a\ntrue: b\n0x10: c',
    expected: { 1: 'a', true: 'b', 16: 'c' },
  },
  { name: 'parseYamlDocument accepts CRLF line endings', text: 'a: 1\r\nb:\r\n- c\r\n', expected: { a: 1, b: ['c'] } },
  { name: 'parseYamlDocument accepts an unindented closing bracket', text: 'a: [\n  b\n]\n', expected: { a: ['b'] } },
]
for (const { name, text, expected } of DOCUMENT_CASES) {
  test(name, () => {
    const { value, diagnostics } = parseYamlDocument(text)
    assert.deepEqual([value, diagnostics], [expected, []])
  })
}

const buildNesting = (open: string, levels: number): string => open.repeat(levels)
const billionLaughs = ['l0: &l0 [x, x, x, x, x, x, x, x, x]']
for (let level = 1; level < 12; level++) {
  const aliases = Array.from({ length: 9 }, () => `*l${level - 1}`)
  billionLaughs.push(`l${level}: &l${level} [${aliases.join(', ')}]`)
}
const aliasChain = ['a0: &a0 [x]', ...Array.from({ length: 150 }, (_, i) => `a${i + 1}: &a${i + 1} [*a${i}]`)]

const ERROR_CASES: readonly Readonly<{ name: string; text: string; code: string; offset: number; message: RegExp }>[] =
  [
    {
      name: 'tab indentation',
      text: 'a:\n\tb: 1',
      code: 'notYaml',
      offset: 3,
      message: /^This is not valid YAML: tabs are not allowed as indentation\.$/,
    },
    {
      name: 'no-break spaces as indentation',
      text: 'a:\n\u00a0 b: 1',
      code: 'notYaml',
      offset: 3,
      message: /^This line has a no-break space \(U\+00A0\)/,
    },
    {
      name: 'a no-break space after a colon',
      text: 'a: 1\nb:\u00a02\nc: 3',
      code: 'notYaml',
      offset: 5,
      message: /^This line has a no-break space/,
    },
    {
      name: 'an unclosed bracket',
      text: 'a: [1, 2',
      code: 'notYaml',
      offset: 8,
      message: /^This is not valid YAML: flow sequence .* end with a \]/,
    },
    { name: 'an unclosed quote', text: 'a: "x', code: 'notYaml', offset: 3, message: /quote is still open/ },
    { name: 'an unindented line in brackets', text: 'a: [1,\n2]', code: 'notYaml', offset: 7, message: /or indent/ },
    { name: 'an unindented line in quotes', text: "a: 'x\ny'", code: 'notYaml', offset: 3, message: /or indent/ },
    { name: 'a line that ends with CR', text: 'a: 1 # b\rc: 2\n', code: 'notYaml', offset: 8, message: /LF or CRLF/ },
    {
      name: 'two colons on one line',
      text: 'a: b: c',
      code: 'notYaml',
      offset: 3,
      message: /^This is not valid YAML: nested mappings/,
    },
    {
      name: 'an alias without an anchor',
      text: 'a: *x',
      code: 'notYaml',
      offset: 3,
      message: /the alias has no anchor/,
    },
    { name: 'a recursive alias', text: 'a: &x [*x]', code: 'tooDeep', offset: 7, message: /more than 100 levels/ },
    {
      name: 'a list used as a key',
      text: '? [a]\n: b',
      code: 'notYaml',
      offset: 2,
      message: /This key is not a string/,
    },
    {
      name: 'a billion laughs attack',
      text: billionLaughs.join('\n'),
      code: 'tooManyAliases',
      offset: 207,
      message: /copy more than 10000 values/,
    },
    {
      name: 'a deep chain of aliases',
      text: aliasChain.join('\n'),
      code: 'tooDeep',
      offset: 1661,
      message: /more than 100 levels/,
    },
    {
      name: '1,000 levels of block lists',
      text: buildNesting('- ', 1000),
      code: 'tooDeep',
      offset: 203,
      message: /more than 100 levels/,
    },
    {
      name: '1,000 levels of brackets',
      text: buildNesting('[', 1000),
      code: 'tooDeep',
      offset: 102,
      message: /more than 100 levels/,
    },
    {
      name: '1,000 levels of braces',
      text: buildNesting('{a: ', 1000),
      code: 'tooDeep',
      offset: 405,
      message: /more than 100 levels/,
    },
    {
      name: '1,000 levels of explicit keys',
      text: buildNesting('? ', 1000),
      code: 'tooDeep',
      offset: 203,
      message: /more than 100 levels/,
    },
    {
      name: 'many aliases of one long string',
      text: `[&a ${'x'.repeat(200_000)}${',*a'.repeat(100)}]`,
      code: 'tooManyAliases',
      offset: 200_152,
      message: /or as many kilobytes/,
    },
    {
      name: 'a merge of a string',
      text: 'a: 1\n<<: defaults',
      code: 'notYaml',
      offset: 5,
      message: /^The value of `<<` must be a mapping/,
    },
  ]
for (const { name, text, code, offset, message } of ERROR_CASES) {
  test(`parseYamlDocument reports the error code ${code} for a YAML document with ${name}`, () => {
    const { value, diagnostics } = parseYamlDocument(text)
    assert.equal(value, null)
    assert.deepEqual({ ...diagnostics[0], message: '' }, { severity: 'error', code, offset, message: '' })
    assert.match(diagnostics[0]?.message ?? '', message)
  })
}

test('parseYamlDocument treats __proto__ as an ordinary key', () => {
  const { value } = parseYamlDocument('__proto__: {polluted: true}\nconstructor: {prototype: {polluted: true}}')
  assert.deepEqual(Object.keys(Object(value)), ['__proto__', 'constructor'])
  assert.equal(Object.getPrototypeOf(value), Object.prototype)
  assert.equal(({} as { polluted?: boolean }).polluted, undefined)
})

const duplicateKeysYaml = 'kind: A\nspec: {x: 1}\nkind: B\nspec: {z: 2, z: 3}\n'
test('parseYamlDocument keeps the last duplicate key and suggests a missing --- only at the top level', () => {
  const { value, diagnostics } = parseYamlDocument(duplicateKeysYaml)
  assert.deepEqual(value, { kind: 'B', spec: { z: 3 } })
  assert.deepEqual(
    diagnostics.map(({ severity, code, offset, message }) => [severity, code, offset, message]),
    [
      [
        'warning',
        'duplicateKey',
        duplicateKeysYaml.lastIndexOf('z'),
        'The key z appears more than once. Only the last value takes effect. Remove the others.',
      ],
      [
        'warning',
        'duplicateKey',
        duplicateKeysYaml.lastIndexOf('kind'),
        'The keys kind, spec appear more than once. Only the last value takes effect. If a new object begins here, put `---` before it.',
      ],
    ],
  )
})

test('parseYamlDocument lets a merge overwrite the keys above it, and warns about that', () => {
  const { value, diagnostics } = parseYamlDocument('a: 1\nb: 1\n<<: {a: 2, c: 2}\nc: 3')

  const message =
    'kubectl lets this `<<` overwrite the key a above it, but other tools do not. Write one `<<`, before the other keys.'
  assert.deepEqual(value, { a: 2, b: 1, c: 3 })
  assert.deepEqual(diagnostics, [{ severity: 'warning', code: 'duplicateKey', message, offset: 10 }])
})

for (const value of [
  '*S3cret',
  '|S3cret',
  '>S3cret',
  '!S3!cret',
  '!S3cret!',
  '!<S3cret',
  '"\\xS3cret"',
  '"\\S3cret"',
]) {
  test(`parseYamlDocument does not repeat the malformed value ${value}, which may be a password`, () => {
    const [diagnostic] = parseYamlDocument(`password: ${value}\n`).diagnostics
    assert.equal(diagnostic?.code, 'notYaml')
    assert.doesNotMatch(diagnostic.message, /\\S|S3|cret/)
  })
}
