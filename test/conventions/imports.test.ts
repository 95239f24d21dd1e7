// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkImports, parseImports } from './imports.ts'
import { findViolations, isTest, isTypeScript } from './repo-files.ts'

/** Parts of the test framework that run the components as processes. Other test code may import anything. */
const LAUNCHER_DIRS = /^test\/framework\/(?:apiserver|cluster|fleet|netns|routers)\//
const isChecked = (path: string) =>
  isTypeScript(path) && !isTest(path) && (!path.startsWith('test/') || LAUNCHER_DIRS.test(path))

test('all imports follow the layering in ARCHITECTURE.md', () => {
  assert.deepEqual(findViolations(checkImports, isChecked), [])
})

const CASES: [string, string, string, RegExp | null][] = [
  ['an import within lib', 'src/lib/a.ts', "import { b } from './b.ts'", null],
  [
    'an import of model from lib',
    'src/lib/a.ts',
    "import { b } from '../model/b.ts'",
    /src\/lib may import from: net$/,
  ],
  ['an import of lib from model', 'src/model/a.ts', "import { b } from '../lib/b.ts'", null],
  ['a type import of bgp from model', 'src/model/a.ts', "import type { B } from '../bgp/b.ts'", null],
  ['a value import of bgp from model', 'src/model/a.ts', "import { b } from '../bgp/b.ts'", /imports src\/bgp\/b\.ts/],
  [
    'an import of plan from model',
    'src/model/a.ts',
    "import { b } from '../plan/b.ts'",
    /src\/model may import from: lib, net$/,
  ],
  ['a type import of l2 from plan', 'src/plan/a.ts', "import type { B } from '../l2/b.ts'", null],
  ['a value re-export of l2 from plan', 'src/plan/a.ts', "export { b } from '../l2/b.ts'", /imports src\/l2\/b\.ts/],
  ['a type import of ipam from plan', 'src/plan/a.ts', "import type { B } from '../ipam/b.ts'", /imports src\/ipam/],
  ['an import of model from ipam', 'src/ipam/a.ts', "import { b } from '../model/b.ts'", null],
  ['a type import of l2 from ipam', 'src/ipam/a.ts', "import type { B } from '../l2/b.ts'", /imports src\/l2/],
  ['an import of os from l2', 'src/l2/a.ts', "import { b } from '../os/b.ts'", /src\/l2 may import from: lib, net$/],
  ['a type import of model from l2', 'src/l2/a.ts', "import type { B } from '../model/b.ts'", /imports src\/model/],
  [
    'an import of model from manifests',
    'src/manifests/a.ts',
    "import { b } from '../model/b.ts'",
    /imports src\/model/,
  ],
  ['an import of os from a component', 'src/speaker/a.ts', "import { b } from '../os/b.ts'", null],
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
    /imports src\/controller/,
  ],
  [
    'an import of the speaker from the controller',
    'src/controller/a.ts',
    "import type { B } from '../speaker/membership/b.ts'",
    /imports src\/speaker/,
  ],
  ['an import of a component from os', 'src/os/a.ts', "import { b } from '../cli/b.ts'", /imports src\/cli/],
  ['an import of a component from commands.ts', 'src/commands.ts', "import { b } from './cli/b.ts'", null],
  [
    'an import of the controller from the CLI',
    'src/cli/a.ts',
    "import { b } from '../controller/b.ts'",
    /imports src\/controller/,
  ],
  ['an import of server from daemon', 'src/daemon/a.ts', "import { b } from '../server/b.ts'", null],
  ['an import of daemon from server', 'src/server/a.ts', "import { b } from '../daemon/b.ts'", /imports src\/daemon/],
  ['an import of lib from net', 'src/net/a.ts', "import { b } from '../lib/b.ts'", /may import from: nothing$/],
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
    /not a directory listed in ARCHITECTURE/,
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
    'an import of a component from the demo',
    'demo/a.ts',
    "import { b } from '../src/speaker/b.ts'",
    /must be started as processes/,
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
  test(`checkImports ${expected === null ? 'accepts' : 'rejects'} ${name}`, () => {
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
