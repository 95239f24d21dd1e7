// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseYamlDocument } from './parse-yaml.ts'

// Scalars as kubectl parses them: YAML 1.1 for booleans and octal numbers, and YAML 1.2 for everything else.
const SCALAR_CASES: readonly (readonly [string, unknown])[] = [
  ['64500:50', '64500:50'],
  ['12:30:45', '12:30:45'],
  ['0755', 0o755],
  ['0400', 0o400],
  ['0x1F', 31],
  ['-0b101', -5],
  ['089', 89],
  ['1_000', 1000],
  ['+7', 7],
  ['0', 0],
  ['1e3', 1000],
  ['-.5', -0.5],
  ['e1', 'e1'],
  ['E-2', 'E-2'],
  ['.e1', '.e1'],
  ['.', '.'],
  ['.inf', Infinity],
  ['90s', '90s'],
  ['"90s"', '90s'],
  ['"80"', '80'],
  ["'yes'", 'yes'],
  ['yes', true],
  ['Off', false],
  ['y', true],
  ['N', false],
  ['yEs', 'yEs'],
  ['~', null],
  ['Null', null],
  ['', null],
  ['2001-01-01', '2001-01-01'],
  ['192.168.1.0/24', '192.168.1.0/24'],
  ['fc00::1', 'fc00::1'],
  ['1.2.3', '1.2.3'],
  ['--1', '--1'],
  ['!!str 12', '12'],
  ['!!int 12', 12],
  ['!custom 12', '12'],
  ['[a, 1]', ['a', 1]],
  ['{a: 1}', { a: 1 }],
  ['|\n  two\n  lines\n', 'two\nlines\n'],
  ['>-\n  one\n  line\n', 'one line'],
]
for (const [text, value] of SCALAR_CASES) {
  test(`parseYamlDocument parses the value ${JSON.stringify(text)} as ${JSON.stringify(value)}`, () => {
    const found = parseYamlDocument(`value: ${text}`)
    assert.deepEqual([found.value, found.diagnostics], [{ value }, []])
  })
}

const DOCUMENT_CASES: readonly (readonly [string, string, unknown])[] = [
  ['parseYamlDocument returns null for empty input', '', null],
  ['parseYamlDocument returns null for a document with only a comment', '# a\n', null],
  ['parseYamlDocument expands an alias', 'a: &x [1]\nb: *x', { a: [1], b: [1] }],
  [
    'parseYamlDocument resolves an alias to the latest definition of its anchor',
    'a: &x 1\nb: &x 2\nc: *x',
    { a: 1, b: 2, c: 2 },
  ],
  [
    'parseYamlDocument lets explicit keys override merged keys',
    'a: &x {p: 1, q: 2}\nb: {<<: *x, q: 3}',
    { a: { p: 1, q: 2 }, b: { q: 3, p: 1 } },
  ],
  ['parseYamlDocument treats a quoted merge key as an ordinary key', '"<<": 1', { '<<': 1 }],
  [
    'parseYamlDocument converts number and boolean keys to strings',
    '1: a\ntrue: b\n0x10: c',
    { 1: 'a', true: 'b', 16: 'c' },
  ],
  ['parseYamlDocument accepts CRLF line endings', 'a: 1\r\nb:\r\n- c\r\n', { a: 1, b: ['c'] }],
  ['parseYamlDocument accepts an unindented closing bracket', 'a: [\n  b\n]\n', { a: ['b'] }],
]
for (const [name, text, expected] of DOCUMENT_CASES) {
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

const ERROR_CASES: readonly (readonly [name: string, text: string, code: string, offset: number, message: RegExp])[] = [
  ['tab indentation', 'a:\n\tb: 1', 'notYaml', 3, /^not valid YAML: tabs are not allowed as indentation$/],
  ['an unclosed bracket', 'a: [1, 2', 'notYaml', 8, /^not valid YAML: flow sequence .* end with a \]/],
  ['an unclosed quote', 'a: "x', 'notYaml', 5, /closing "quote/],
  ['two colons on one line', 'a: b: c', 'notYaml', 3, /^not valid YAML: nested mappings/],
  ['an alias without an anchor', 'a: *x', 'notYaml', 3, /no anchor x above/],
  ['a recursive alias', 'a: &x [*x]', 'tooDeep', 7, /more than 100 levels/],
  ['a list used as a key', '? [a]\n: b', 'notYaml', 2, /this key is not a string/],
  ['a billion laughs attack', billionLaughs.join('\n'), 'tooManyAliases', 207, /copy more than 10000 values/],
  ['a deep chain of aliases', aliasChain.join('\n'), 'tooDeep', 1661, /more than 100 levels/],
  ['1,000 levels of block lists', buildNesting('- ', 1000), 'tooDeep', 203, /more than 100 levels/],
  ['1,000 levels of brackets', buildNesting('[', 1000), 'tooDeep', 102, /more than 100 levels/],
  ['1,000 levels of braces', buildNesting('{a: ', 1000), 'tooDeep', 405, /more than 100 levels/],
  ['1,000 levels of explicit keys', buildNesting('? ', 1000), 'tooDeep', 203, /more than 100 levels/],
  [
    'two million tokens of short comments',
    '#..\n'.repeat(1_000_001),
    'tooLarge',
    3_999_992,
    /the YAML exceeds the size limit/,
  ],
  [
    "more tokens than the budget for the text's length",
    `[${'a,'.repeat(100_000)}`,
    'tooLarge',
    153_330,
    /the YAML exceeds the size limit/,
  ],
]
for (const [name, text, code, offset, message] of ERROR_CASES) {
  test(`parseYamlDocument reports ${code} for ${name}`, () => {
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
        'the key z appears more than once, and the last value wins; remove the others',
      ],
      [
        'warning',
        'duplicateKey',
        duplicateKeysYaml.lastIndexOf('kind'),
        'the keys kind, spec appear more than once, and the last value wins; is `---` missing?',
      ],
    ],
  )
})

test('parseYamlDocument reports 100,000 duplicate keys as one warning in linear time', () => {
  const start = performance.now()
  const { diagnostics } = parseYamlDocument('key: value\n'.repeat(100_000))
  assert.equal(diagnostics.length, 1)
  assert(performance.now() - start < 20_000)
})

test('parseYamlDocument parses a list of 100,000 entries', () => {
  const { value } = parseYamlDocument(`list:\n${'- 192.0.2.1\n'.repeat(100_000)}`)
  assert.deepEqual(value, { list: Array.from({ length: 100_000 }, () => '192.0.2.1') })
})
