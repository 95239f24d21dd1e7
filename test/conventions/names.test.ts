// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkForbiddenSyntax, checkPathNames, checkTodoMarkers } from './names.ts'
import { findViolations, isTypeScript, listRepoFiles } from './repo-files.ts'

const isCode = (path: string) => /^(?:src|demo|tools|test)\/.*\.(?:ts|c|h)$/.test(path)
/** Excludes the naming check and its test, which contain the forbidden patterns as data. */
const isChecked = (path: string) => !path.startsWith('test/conventions/names.')
/** ajv generates JavaScript, so the validators and the template in their generator turn type checking off. */
const AJV_OUTPUT = new Set(['src/manifests/crd-validators.generated.ts', 'tools/emit-crd-validators.ts'])
/** VitePress and node:test load the default exports of these files. */
const DEFAULT_EXPORTERS = new Set([
  'site/.vitepress/config.ts',
  'site/.vitepress/theme/index.ts',
  'tools/empty-run-reporter.ts',
])
const isSource = (path: string) =>
  isTypeScript(path) && isChecked(path) && !AJV_OUTPUT.has(path) && !DEFAULT_EXPORTERS.has(path)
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

const PATH_CASES: Readonly<{ path: string; isValid: boolean }>[] = [
  { path: 'src/ipam/allocation-table.ts', isValid: true },
  { path: 'src/ipam/converge-service-batch.test.ts', isValid: true },
  { path: 'src/model/resources.generated.ts', isValid: true },
  { path: 'src/os/native/neighbor-fast-path.c', isValid: true },
  { path: 'test/integration/contract/object-source-kill.long.test.ts', isValid: true },
  { path: 'src/ipam/Ledger.ts', isValid: false },
  { path: 'src/ipam/converge_all.ts', isValid: false },
  { path: 'src/model/pool/pool-index.ts', isValid: true },
  { path: 'tools/emit-crd-types.ts', isValid: true },
  { path: 'src/ipam/index.ts', isValid: false },
  { path: 'src/model/types.ts', isValid: true },
  { path: 'src/lib/string-utils.ts', isValid: false },
  { path: 'src/helpers/range.ts', isValid: false },
  { path: 'src/bgp/session-manager.ts', isValid: true },
  { path: 'src/bgp/manager.ts', isValid: false },
  { path: 'src/Plan/l2.ts', isValid: false },
]
for (const { path, isValid } of PATH_CASES) {
  test(`the naming check for files and directories ${isValid ? 'accepts' : 'rejects'} the path ${path}`, () =>
    assert.equal(checkPathNames(path).length === 0, isValid))
}

const SYNTAX_CASES: Readonly<{ name: string; source: string; expected: RegExp | null }>[] = [
  { name: 'a named export', source: 'export function lease() {}', expected: null },
  { name: 'a default export', source: 'export default function lease() {}', expected: /default export/ },
  { name: 'an enum', source: 'export enum State {}', expected: /an enum/ },
  { name: 'a const enum', source: 'const enum State {}', expected: /an enum/ },
  { name: 'any as a parameter type', source: 'function f(x: any) {}', expected: /any: use unknown/ },
  { name: 'any as a type argument', source: 'const x = new Map<string, any>()', expected: /any: use unknown/ },
  { name: 'any as a type alias', source: 'type X = any', expected: /any: use unknown/ },
  { name: 'any as a parameter name', source: 'test((any, b) => any === b)', expected: null },
  { name: 'any in a type assertion', source: 'const x = y as any', expected: /any: use unknown/ },
  { name: 'the word any in a comment', source: '// as any reader sees, no such thing: any will do', expected: null },
  { name: 'any as an object key', source: "const x = { any: 1, b: 'any' }", expected: null },
  { name: 'an interface name that starts with the letter I', source: 'interface Iterable {}', expected: null },
  { name: 'an interface name with an I prefix', source: 'interface ISource {}', expected: /an I before/ },
  { name: 'a #private member', source: 'class A { #x = 1 }', expected: null },
  { name: 'a member with an underscore prefix', source: 'class A { f() { return this._x } }', expected: /#name/ },
  { name: 'a member with the private keyword', source: 'class A {\n  private x = 1\n}', expected: /#name/ },
  { name: 'a suppressed type error', source: '// @ts-expect-error\nf(1)', expected: /suppressed/ },
  { name: 'a TODO comment', source: '// TODO: tomorrow', expected: /contains TODO/ },
  { name: 'a FIXME comment', source: '# FIXME', expected: /contains FIXME/ },
]
for (const { name, source, expected } of SYNTAX_CASES) {
  test(`the check for forbidden TypeScript syntax ${expected === null ? 'accepts' : 'rejects'} ${name}`, () => {
    const problems = checkForbiddenSyntax('src/l2/a.ts', source)
    if (expected === null) assert.deepEqual(problems, [])
    else assert.match(problems.join('\n'), expected)
  })
}
