// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkForbiddenSyntax, checkPathNames, checkTodoMarkers } from './names.ts'
import { findViolations, isTypeScript, listRepoFiles } from './repo-files.ts'

const isCode = (path: string) => /^(?:src|demo|tools|test)\/.*\.(?:ts|c|h)$/.test(path)
/** Excludes the naming check and its test, which contain the forbidden patterns as data. */
const isChecked = (path: string) => !path.startsWith('test/conventions/names.')
const isSource = (path: string) => isTypeScript(path) && isChecked(path)
const isText = (path: string) => !/(?:package-lock\.json|LICENSE|\.png)$/.test(path) && isChecked(path)

test('all source files and directories have descriptive kebab-case names', () => {
  const paths = listRepoFiles().filter(isCode)
  assert.deepEqual(
    paths.flatMap((path) => checkPathNames(path).map((problem) => `${path}: ${problem}`)),
    [],
  )
})

test('no TypeScript source uses a default export, an enum, any, an I prefix or an underscore prefix', () => {
  assert.deepEqual(findViolations(checkForbiddenSyntax, isSource), [])
})

test('no file contains a to-do marker', () => {
  assert.deepEqual(findViolations(checkTodoMarkers, isText), [])
})

const PATH_CASES: [string, boolean][] = [
  ['src/ipam/allocation-table.ts', true],
  ['src/ipam/converge-all.test.ts', true],
  ['src/model/resources.generated.ts', true],
  ['src/os/native/neighbor-fast-path.c', true],
  ['test/integration/contract/object-source-kill.long.test.ts', true],
  ['src/ipam/Ledger.ts', false],
  ['src/ipam/converge_all.ts', false],
  ['src/model/pool-index.ts', true],
  ['tools/emit-crd-types.ts', true],
  ['src/ipam/index.ts', false],
  ['src/model/types.ts', true],
  ['src/lib/string-utils.ts', false],
  ['src/helpers/range.ts', false],
  ['src/bgp/session-manager.ts', true],
  ['src/bgp/manager.ts', false],
  ['src/Plan/l2.ts', false],
]
for (const [path, isValid] of PATH_CASES) {
  test(`checkPathNames ${isValid ? 'accepts' : 'rejects'} ${path}`, () =>
    assert.equal(checkPathNames(path).length === 0, isValid))
}

const SYNTAX_CASES: [string, string, RegExp | null][] = [
  ['a named export', 'export function lease() {}', null],
  ['a default export', 'export default function lease() {}', /default export/],
  ['an enum', 'export enum State {}', /an enum/],
  ['a const enum', 'const enum State {}', /an enum/],
  ['any as a parameter type', 'function f(x: any) {}', /any: use unknown/],
  ['any as a type argument', 'const x = new Map<string, any>()', /any: use unknown/],
  ['any as a type alias', 'type X = any', /any: use unknown/],
  ['any as a parameter name', 'test((any, b) => any === b)', null],
  ['any in a type assertion', 'const x = y as any', /any: use unknown/],
  ['the word any in a comment', '// as any reader sees, no such thing: any will do', null],
  ['any as an object key', "const x = { any: 1, b: 'any' }", null],
  ['an interface name that starts with the letter I', 'interface Iterable {}', null],
  ['an interface name with an I prefix', 'interface ISource {}', /an I before/],
  ['a #private member', 'class A { #x = 1 }', null],
  ['a member with an underscore prefix', 'class A { f() { return this._x } }', /#name/],
  ['a member with the private keyword', 'class A {\n  private x = 1\n}', /#name/],
  ['a suppressed type error', '// @ts-expect-error\nf(1)', /suppressed/],
  ['a TODO comment', '// TODO: tomorrow', /contains TODO/],
  ['a FIXME comment', '# FIXME', /contains FIXME/],
]
for (const [name, source, expected] of SYNTAX_CASES) {
  test(`checkForbiddenSyntax ${expected === null ? 'accepts' : 'rejects'} ${name}`, () => {
    const problems = checkForbiddenSyntax('src/l2/a.ts', source)
    if (expected === null) assert.deepEqual(problems, [])
    else assert.match(problems.join('\n'), expected)
  })
}
