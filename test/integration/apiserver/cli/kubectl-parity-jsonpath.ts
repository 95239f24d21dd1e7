// SPDX-License-Identifier: Apache-2.0
/** Gives the real kubectl and the CLI the same JSONPath templates. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { test } from 'node:test'
import { renderJsonPathTemplate } from '../../../../src/cli/jsonpath-template.ts'

const OBJECT = {
  apiVersion: 'v1',
  kind: 'Thing',
  metadata: { name: 'x' },
  rows: [
    { n: 'a', port: 80, up: true, m: { q: 'b', 'k.io/y': 'v' }, ips: ['1', '2'], text: 'x) <&> "y"' },
    { n: 'b', port: 443, up: false, ips: ['3'], none: null },
    { n: 'c', port: 8080, ratio: 0.5, m: { q: 'b' }, ips: ['4'] },
  ],
  lists: [{ ips: ['1'] }, { ips: [] }, { ips: ['2'] }],
}

/** Each group is joined into one template, because each run of kubectl takes time. */
const SAME_OUTPUT = {
  literals: ['text}', '{"a\\t}"}', "{'\\n'}", `{'"}\\''}`, '{"\\u00e9"}', '{7}', '{true}'],
  fields: ['{.kind}', '{ $.kind }', '{@.metadata.name}', "{['kind']}", "{['metadata.name']}", '{.metadata.*}'],
  'escaped dots': ['{.rows[0].m.k\\.io/y}', "{.rows[0].m['k\\.io/y']}", "{.rows[0].m['k.io/y']}"],
  'missing fields': ['{.no}', '{.no[0]}', '{.no[*].x}', '{.rows.n}', '{.rows.length}', '{.constructor}', '{.kind.x}'],
  values: ['{.rows[0]}', '{.rows[*].up}', '{.rows[1].none}', '{.rows[2].ratio}', '{.rows[0].text}', '{@}', '{$}', '{}'],
  indexes: ['{.rows[0].n}', '{.rows[-1].n}', '{.rows[-2].n}', '{.rows[*].ips[0]}', '{.rows[1].none[0]}'],
  slices: ['{.rows[1:].n}', '{.rows[:-1].n}', '{.rows[-2:].n}', '{.rows[::2].n}', '{.rows[0:0]}', '{.rows[*].ips[*]}'],
  unions: ['{.rows[2,0].n}', "{.rows[*]['n', 'port']}", '{.rows[0,1:].n}'],
  'recursive descent': ['{.rows..q}', '{..name}', '{.rows..ips[0]}'],
  comparisons: ['==443', '!=443', '<443', '<=443', '>443', ' >= 443'].map((rest) => `{.rows[?(@.port${rest})].n}`),
  filters: ['@.m.q=="b"', "@.m.q!='z'", '@.n==@.m.q', '@.up==false', '@.n>"a"', '@.up', '@.none', '@.ips[0]=="3"'].map(
    (condition) => `{.rows[?(${condition})].n}`,
  ),
  'a filter on the items themselves': ['{.rows[0].ips[?(@=="2")]}'],
  ranges: [
    '{range .rows[*]}{.n}={range .ips[*]}{@},{end};{end}',
    '{range .rows[*]}{$.n}{$.kind}{end}',
    '{range .no[*]}x{end}',
    '{range .rows}x{end}',
  ],
}

const REFUSED_BY_BOTH = [
  '{kind}',
  '{.rows[3]}',
  '{.rows[-4]}',
  '{.metadata[*]}',
  '{.metadata["name"]}',
  '{.rows[::0]}',
  '{.rows[(@.length-1)]}',
  '{.rows[?(@.n=~/a/)]}',
  '{.rows[?(@.n="a")]}',
  '{.rows[?(@.n=="a" && @.up)]}',
  '{.rows[?(@.port=="80")]}',
  '{.rows[?(@.ips[*]=="1")]}',
]

/** kubectl accepts these forms, although most of them are mistakes. The CLI must not print nothing for them. */
const REFUSED_BY_THE_CLI = [
  '{.}',
  '{.rows.[0]}',
  '{.rows.length()}',
  '{.rows[0]..}',
  '{.metadata .name}',
  '{"\\x41"}',
  '{range .rows[*]}{.n}',
]

/** The CLI prints `expected`, where kubectl fails or omits results. */
const MORE_THAN_KUBECTL = [
  { template: '{.lists[*].ips[*]}', expected: '1 2' },
  { template: '{.rows[1:9].n}', expected: 'b c' },
  { template: '{.rows[?(@.none!="x")].n}', expected: 'b' },
]

/** Registers the tests. `getKubectl` returns the path of kubectl. */
export function testJsonPathParity(getKubectl: () => string): void {
  /** Returns null if kubectl fails. */
  const renderWithKubectl = (template: string): string | null => {
    const args = ['--kubeconfig=/dev/null', 'patch', '--local', '-f-', '--type=merge', '-p{}', `-ojsonpath=${template}`]
    const { status, stdout } = spawnSync(getKubectl(), args, { input: JSON.stringify(OBJECT), encoding: 'utf8' })
    return status === 0 ? stdout : null
  }

  for (const [name, templates] of Object.entries(SAME_OUTPUT)) {
    test(`the CLI and kubectl print the same for JSONPath ${name}`, () => {
      const template = templates.join('|')
      assert.deepEqual(renderJsonPathTemplate(template, OBJECT).split('|'), renderWithKubectl(template)?.split('|'))
    })
  }

  for (const template of [...REFUSED_BY_BOTH, ...REFUSED_BY_THE_CLI]) {
    const isValid = REFUSED_BY_THE_CLI.includes(template)
    test(`the CLI refuses the JSONPath ${template}, which kubectl ${isValid ? 'accepts' : 'refuses too'}`, () => {
      assert.equal(renderWithKubectl(template) !== null, isValid)
      assert.throws(() => renderJsonPathTemplate(template, OBJECT), { kind: { code: 'usage' } })
    })
  }

  for (const { template, expected } of MORE_THAN_KUBECTL) {
    test(`the CLI prints more than kubectl for the JSONPath ${template}`, () => {
      assert.notEqual(renderWithKubectl(template), expected)
      assert.equal(renderJsonPathTemplate(template, OBJECT), expected)
    })
  }
}
