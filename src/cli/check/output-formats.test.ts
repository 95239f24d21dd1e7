// SPDX-License-Identifier: Apache-2.0
/** Tests the complete output of each `check` format for one set of problems. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Problem } from '../../lib/config-problem.ts'
import { VERSION } from '../../lib/version.ts'
import { REPORT_FORMATTERS } from './output-formats.ts'
import type { CheckReport } from './report.ts'

const { text: formatText, json: formatJson, sarif: formatSarif, github: formatGithub } = REPORT_FORMATTERS

const LAN = { kind: 'IPAddressPool', namespace: 'metallb-system', name: 'lan' }
const OVERLAP: Problem = {
  severity: 'error',
  object: LAN,
  field: 'spec.addresses[0]',
  code: 'poolOverlap',
  message: '100% of it, twice',
  transient: false,
  file: 'a b/pools,1.yaml',
  line: 7,
  column: 5,
}
const SYNTAX: Problem = {
  severity: 'warning',
  object: { kind: '', namespace: '', name: '' },
  field: '',
  code: 'duplicateKey',
  message: 'the key a stands here again',
  transient: false,
  file: '-',
  line: 12,
  column: 1,
}
const REPORT: CheckReport = {
  problems: [OVERLAP, SYNTAX],
  objects: 1,
  skippedDocuments: 0,
  getSourceLine: (file) => (file === '-' ? 'a: 1' : '  - 192.0.2.0/24'),
}
const EMPTY_REPORT: CheckReport = { problems: [], objects: 3, skippedDocuments: 0, getSourceLine: () => undefined }

test('formatText prints compiler-style diagnostics with source excerpts and a summary', () => {
  const expected = `a b/pools,1.yaml:7:5: error: IPAddressPool lan spec.addresses[0]: 100% of it, twice [poolOverlap]
  7 |   - 192.0.2.0/24
    |     ^
  Affects: the pool configuration, which cannot be applied with this error

-:12:1: warning: the key a stands here again [duplicateKey]
  12 | a: 1
     | ^

1 error and 1 warning in 1 object
`
  assert.equal(formatText(REPORT), expected)
  assert.equal(formatText(EMPTY_REPORT), 'no problems in 3 objects\n')
})

test('the JSON output of metallb check contains each problem with its position, and the error and warning counts', () => {
  const position = { file: 'a b/pools,1.yaml', line: 7, column: 5 }
  const rows = [
    { severity: 'error', ...LAN, field: OVERLAP.field, code: 'poolOverlap', message: OVERLAP.message, ...position },
    {
      severity: 'warning',
      kind: '',
      namespace: '',
      name: '',
      field: '',
      code: 'duplicateKey',
      message: SYNTAX.message,
      file: '-',
      line: 12,
      column: 1,
    },
  ]
  assert.equal(formatJson(REPORT), `${JSON.stringify({ problems: rows, errors: 1, warnings: 1 }, null, 2)}\n`)
  assert.deepEqual(JSON.parse(formatJson(EMPTY_REPORT)), { problems: [], errors: 0, warnings: 0 })
})

test('metallb check prints problems as GitHub Actions workflow commands and escapes their separators', () => {
  assert.equal(
    formatGithub(REPORT),
    '::error file=a b/pools%2C1.yaml,line=7,col=5,title=poolOverlap::IPAddressPool lan spec.addresses[0]: 100%25 of it, twice\n' +
      '::warning file=-,line=12,col=1,title=duplicateKey::the key a stands here again\n',
  )
  assert.equal(formatGithub(EMPTY_REPORT), '')
})

const buildRule = (id: string, text: string) => {
  return { id, shortDescription: { text }, help: { text: `Explained in docs/reference/errors.md under ${id}.` } }
}
const buildLocations = (uri: string, startLine: number, startColumn: number) => [
  { physicalLocation: { artifactLocation: { uri }, region: { startLine, startColumn } } },
]

test('formatSarif prints a SARIF 2.1.0 log with rules and result locations', () => {
  const rules = [buildRule('duplicateKey', 'duplicate key'), buildRule('poolOverlap', 'pool overlap')]
  const text = 'IPAddressPool lan spec.addresses[0]: 100% of it, twice'
  const results = [
    {
      ruleId: 'poolOverlap',
      ruleIndex: 1,
      level: 'error',
      message: { text },
      locations: buildLocations('a%20b/pools%2C1.yaml', 7, 5),
    },
    {
      ruleId: 'duplicateKey',
      ruleIndex: 0,
      level: 'warning',
      message: { text: SYNTAX.message },
      locations: buildLocations('stdin', 12, 1),
    },
  ]
  const driver = { name: 'metallb', semanticVersion: VERSION, rules }

  assert.deepEqual(JSON.parse(formatSarif(REPORT)), {
    $schema: 'https://docs.oasis-open.org/sarif/sarif/v2.1.0/os/schemas/sarif-schema-2.1.0.json',
    version: '2.1.0',
    runs: [{ tool: { driver }, columnKind: 'utf16CodeUnits', results }],
  })

  assert.deepEqual(JSON.parse(formatSarif(EMPTY_REPORT)).runs[0].results, [])
})

/** Requirements of SARIF 2.1.0 for the emitted objects and their values. */
const SARIF_REQUIREMENTS: readonly Readonly<{ requirement: string; isSatisfied: (run: SarifRun) => boolean }>[] = [
  { requirement: '§3.14.6: a run has a tool', isSatisfied: ({ tool }) => typeof tool.driver === 'object' },
  { requirement: '§3.19.8: a driver has a name', isSatisfied: ({ tool }) => tool.driver.name !== '' },
  {
    requirement: '§3.19.12: semanticVersion is a valid semantic version',
    isSatisfied: ({ tool }) => /^\d+\.\d+\.\d+(?:-[\w.]+)?$/.test(tool.driver.semanticVersion),
  },
  {
    requirement: '§3.49.3: each rule has an id',
    isSatisfied: ({ tool }) => tool.driver.rules.every(({ id }) => id !== ''),
  },
  {
    requirement: '§3.19.23: rules are distinct',
    isSatisfied: ({ tool: { driver } }) => new Set(driver.rules.map(({ id }) => id)).size === driver.rules.length,
  },
  {
    requirement: '§3.27.11: each result has a message with text',
    isSatisfied: ({ results }) => results.every(({ message }) => message.text !== ''),
  },
  {
    requirement: '§3.27.6: ruleIndex refers to the rule named by ruleId',
    isSatisfied: ({ results, tool }) =>
      results.every(({ ruleId, ruleIndex }) => tool.driver.rules[ruleIndex]?.id === ruleId),
  },
  {
    requirement: '§3.27.10: level is none, note, warning or error',
    isSatisfied: ({ results }) => results.every(({ level }) => ['none', 'note', 'warning', 'error'].includes(level)),
  },
  {
    requirement: '§3.14.17: columnKind is utf16CodeUnits or unicodeCodePoints',
    isSatisfied: ({ columnKind }) => ['utf16CodeUnits', 'unicodeCodePoints'].includes(columnKind),
  },
  {
    requirement: '§3.4.3: uri is an RFC 3986 URI reference',
    isSatisfied: (run) =>
      getPhysicalLocations(run).every(
        ({ artifactLocation: { uri } }) => URL.canParse(uri, 'file:///') && !/[ \\]/.test(uri),
      ),
  },
  {
    requirement: '§3.30.5, §3.30.6: lines and columns are 1-based',
    isSatisfied: (run) =>
      getPhysicalLocations(run).every(({ region }) => !region || (region.startLine >= 1 && region.startColumn >= 1)),
  },
]
type PhysicalLocation = { artifactLocation: { uri: string }; region?: { startLine: number; startColumn: number } }
type SarifResult = {
  ruleId: string
  ruleIndex: number
  level: string
  message: { text: string }
  locations: { physicalLocation: PhysicalLocation }[]
}
type SarifRun = {
  tool: { driver: { name: string; semanticVersion: string; rules: { id: string }[] } }
  columnKind: string
  results: SarifResult[]
}

function getPhysicalLocations({ results }: SarifRun): PhysicalLocation[] {
  return results.flatMap(({ locations }) => locations.map(({ physicalLocation }) => physicalLocation))
}

const { file: _file, line: _line, column: _column, ...WITHOUT_POSITION } = OVERLAP
const WHOLE_FILE: Problem = { ...WITHOUT_POSITION, file: 'a.yaml' }
const SARIF_LOGS: Record<string, CheckReport> = {
  'with problems': { ...REPORT, problems: [OVERLAP, SYNTAX, OVERLAP, WITHOUT_POSITION, WHOLE_FILE] },
  'with an absolute path': { ...REPORT, problems: [{ ...OVERLAP, file: '/a b/x%.yaml' }] },
  'without problems': EMPTY_REPORT,
}
for (const [name, findings] of Object.entries(SARIF_LOGS)) {
  for (const { requirement, isSatisfied } of SARIF_REQUIREMENTS) {
    test(`formatSarif output ${name} satisfies SARIF ${requirement}`, () => {
      const { version, runs }: { version: string; runs: SarifRun[] } = JSON.parse(formatSarif(findings))
      assert.equal(version, '2.1.0')
      assert.equal(runs.length, 1)
      assert.ok(runs.every(isSatisfied))
    })
  }
}

test('formatSarif converts an absolute path to a file URI', () => {
  const text = formatSarif({ ...REPORT, problems: [{ ...OVERLAP, file: '/a b/x.yaml' }] })
  assert.match(text, /"uri": "file:\/\/\/a%20b\/x\.yaml"/)
})

const EXCERPT_CASES: readonly Readonly<{ name: string; line: string; column: number; expected: string }>[] = [
  { name: 'keeps the caret aligned after a tab', line: 'a:\tb', column: 4, expected: '  7 | a: b\n    |    ^\n' },
  {
    name: 'shows a line of 100 characters in full',
    line: 'x'.repeat(100),
    column: 100,
    expected: `  7 | ${'x'.repeat(100)}\n    | ${' '.repeat(99)}^\n`,
  },
  {
    name: "trims a longer line to the part around the problem's column",
    line: `${'x'.repeat(500)}y${'z'.repeat(500)}`,
    column: 501,
    expected: `  7 | …${'x'.repeat(40)}y${'z'.repeat(59)}…\n    | ${' '.repeat(41)}^\n`,
  },
  {
    name: 'redacts a password in YAML',
    line: '  password: "s3cr3t, x"',
    column: 3,
    expected: `  7 |   password: ${'*'.repeat(11)}\n    |   ^\n`,
  },
  {
    name: 'redacts a password in JSON',
    line: '{"password":"s3cr3t"}',
    column: 2,
    expected: `  7 | {"password":${'*'.repeat(9)}\n    |  ^\n`,
  },
  {
    name: 'does not redact the Secret name in passwordSecret',
    line: '  passwordSecret: {name: x}',
    column: 3,
    expected: '  7 |   passwordSecret: {name: x}\n    |   ^\n',
  },
  {
    name: 'redacts a plain string given as passwordSecret',
    line: '  passwordSecret: s3cr3t',
    column: 3,
    expected: `  7 |   passwordSecret: ******\n    |   ^\n`,
  },
  {
    name: 'replaces terminal control characters',
    line: 'a: \u009b31m\u202e',
    column: 1,
    expected: '  7 | a: \ufffd31m\ufffd\n    | ^\n',
  },
]
for (const { name, line, column, expected } of EXCERPT_CASES) {
  test(`the source excerpt in the text output of metallb check ${name}`, () => {
    const text = formatText({
      problems: [{ ...OVERLAP, column }],
      objects: 1,
      skippedDocuments: 0,
      getSourceLine: () => line,
    })
    assert.equal(text.slice(text.indexOf('\n') + 1, text.indexOf('  Affects:')), expected)
  })
}

test('formatText never shows the source lines of a Secret', () => {
  const object = { kind: 'Secret', namespace: 'metallb-system', name: 'bgp' }
  const text = formatText({
    problems: [{ ...OVERLAP, object }],
    objects: 1,
    skippedDocuments: 0,
    getSourceLine: () => 'data: {key: s3cr3t}',
  })
  assert.doesNotMatch(text, /s3cr3t/)
})
