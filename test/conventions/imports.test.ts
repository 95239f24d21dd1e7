// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkImports, parseImports } from './imports.ts'
import { findViolations, isTest, isTypeScript } from './repo-files.ts'

const isChecked = (path: string) => isTypeScript(path) && !isTest(path) && !path.startsWith('test/')

test('all imports follow the layering in ARCHITECTURE.md', () => {
  assert.deepEqual(findViolations(checkImports, isChecked), [])
})

const CASES: [string, string, string, RegExp | null][] = [
  ['an import within lib', 'src/lib/a.ts', "import { b } from './b.ts'", null],
  [
    'an import of model from lib',
    'src/lib/a.ts',
    "import { b } from '../framework/builders/model/b.ts'",
    /src\/lib imports from nothing only/,
  ],
  ['an import of lib from model', 'src/model/a.ts', "import { b } from '../lib/b.ts'", null],
  [
    'a type import of bgp from model',
    'src/model/a.ts',
    "import type { B } from '../framework/builders/bgp/b.ts'",
    null,
  ],
  [
    'a value import of bgp from model',
    'src/model/a.ts',
    "import { b } from '../framework/builders/bgp/b.ts'",
    /imports src\/bgp\/b\.ts/,
  ],
  [
    'an import of plan from model',
    'src/model/a.ts',
    "import { b } from '../framework/builders/plan/b.ts'",
    /src\/model imports from lib only/,
  ],
  ['a type import of l2 from plan', 'src/plan/a.ts', "import type { B } from '../l2/b.ts'", null],
  ['a value re-export of l2 from plan', 'src/plan/a.ts', "export { b } from '../l2/b.ts'", /imports src\/l2\/b\.ts/],
  [
    'a type import of ipam from plan',
    'src/plan/a.ts',
    "import type { B } from '../framework/builders/ipam/b.ts'",
    /imports src\/ipam/,
  ],
  ['an import of model from ipam', 'src/ipam/a.ts', "import { b } from '../framework/builders/model/b.ts'", null],
  ['a type import of l2 from ipam', 'src/ipam/a.ts', "import type { B } from '../l2/b.ts'", /imports src\/l2/],
  ['an import of os from l2', 'src/l2/a.ts', "import { b } from '../os/b.ts'", /src\/l2 imports from lib only/],
  [
    'a type import of model from l2',
    'src/l2/a.ts',
    "import type { B } from '../framework/builders/model/b.ts'",
    /imports src\/model/,
  ],
  [
    'an import of model from manifests',
    'src/manifests/a.ts',
    "import { b } from '../framework/builders/model/b.ts'",
    /imports src\/model/,
  ],
  ['an import of os from a component', 'src/x/a.ts', "import { b } from '../../os/b.ts'", null],
  [
    'an import of shared daemon code from the speaker',
    'src/speaker/membership/a.ts',
    "import { b } from '../../daemon/b.ts'",
    null,
  ],
  [
    'an import of the controller from the speaker',
    'src/speaker/a.ts',
    "import { b } from '../controller/b.ts'",
    /shares/,
  ],
  [
    'an import of the speaker from the controller',
    'src/controller/a.ts',
    "import type { B } from '../framework/builders/speaker/ring/b.ts'",
    /shares/,
  ],
  ['an import of a component from os', 'src/os/a.ts', "import { b } from '../programs/b.ts'", /imports src\/programs/],
  ['an import of a component from main.ts', 'src/main.ts', "import { b } from './programs/cli/b.ts'", null],
  ['an import of os from main.ts', 'src/main.ts', "import { b } from './os/b.ts'", /imports src\/os/],
  [
    'a dynamic import that violates the layering',
    'src/l2/a.ts',
    "const b = await import('../os/b.ts')",
    /imports src\/os/,
  ],
  ['a computed import', 'src/l2/a.ts', 'const b = await import(name)', /in quotes/],
  ['a side-effect import that violates the layering', 'src/l2/a.ts', "import '../os/b.ts'", /imports src\/os/],
  [
    'a multi-line import that violates the layering',
    'src/l2/a.ts',
    "import {\n  type A,\n  b,\n} from '../os/b.ts'",
    /imports src\/os/,
  ],
  [
    'a directory that ARCHITECTURE.md does not list',
    'src/misc/a.ts',
    "import { b } from '../lib/b.ts'",
    /no folder of ARCHITECTURE/,
  ],
  ['an import of tools/ from src/', 'src/lib/a.ts', "import { b } from '../../tools/b.ts'", /outside src/],
  [
    'an import of package.json from lib',
    'src/lib/version.ts',
    "import p from '../../package.json' with { type: 'json' }",
    null,
  ],
  ['an import of src/ from tools/', 'tools/a.ts', "import { b } from '../src/model/b.ts'", null],
  [
    'an import of a component from the test framework',
    'lab/a.ts',
    "import { b } from '../src/programs/b.ts'",
    /nothing imports programs/,
  ],
  ['an import of a node: module', 'src/model/a.ts', "import { b } from 'node:crypto'", null],
  ['an import of a runtime dependency from src/', 'src/manifests/a.ts', "import { b } from 'yaml'", null],
  [
    'an import of a development dependency from src/',
    'src/manifests/a.ts',
    "import { b } from 'ajv/dist/2020.js'",
    /imports ajv, which/,
  ],
  [
    'an import of a Node.js module without the node: prefix',
    'src/os/a.ts',
    "import { b } from 'fs'",
    /imports fs, which/,
  ],
  ['an import of a development dependency from tools/', 'tools/a.ts', "import { b } from 'esbuild'", null],
  ['process.dlopen in os', 'src/os/a.ts', 'process.dlopen(module, path)', null],
  ['process.dlopen outside os', 'src/l2/a.ts', 'process.dlopen(module, path)', /only src\/os/],
  [
    'an addon loaded with createRequire outside os',
    'src/l2/a.ts',
    "const x = createRequire(import.meta.url)('./x.node')",
    /only src\/os/,
  ],
]
for (const [name, path, source, expected] of CASES) {
  test(`checkImports ${expected === null ? 'right' : 'wrong'} ${name}`, () => {
    const problems = checkImports(path, source)
    if (expected === null) assert.deepEqual(problems, [])
    else {
      assert.equal(problems.length, 1)
      assert.match(problems[0] ?? '', expected)
    }
  })
}

test('parseImports ignores strings and comments that resemble imports', () => {
  const source = "export const a = 'from'\n * import x from './y.ts'\nexport type B = 'c'\n"
  assert.deepEqual(parseImports(source), [])
})
