// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { type CommandCatalog, checkCommandLine, extractCommands } from './doc-commands.ts'
import { listRepoFiles, ROOT, readRepoFile } from './repo-files.ts'

const docPaths = listRepoFiles().filter((path) => path.endsWith('.md'))
const exists = (path: string) => existsSync(join(ROOT, path))

function runMetallb(...args: readonly string[]): { status: number | null; stdout: string } {
  return spawnSync(join(ROOT, 'bin/metallb'), args, { encoding: 'utf8' })
}

const helpCache = new Map<string, string>()
function getHelp(subcommand: string): string {
  const cached = helpCache.get(subcommand)
  if (cached !== undefined) return cached
  const { status, stdout } = runMetallb(...(subcommand === '' ? [] : [subcommand]), '--help')
  const text = status === 0 ? stdout : ''
  helpCache.set(subcommand, text)
  return text
}

test('every command in the documentation exists, including its flags and file arguments', () => {
  const targets = new Set([...readRepoFile('Makefile').matchAll(/^([a-z-]+):.*##/gm)].map((match) => match[1] ?? ''))
  const problems = docPaths.flatMap((page) =>
    extractCommands(readRepoFile(page)).flatMap((line) =>
      checkCommandLine(line, { targets, exists, help: getHelp }).map((problem) => `${page}: ${problem}`),
    ),
  )
  assert.deepEqual(problems, [])
})

test('README.md shows make demo and make test', () => {
  const commands = extractCommands(readRepoFile('README.md'))
  for (const command of ['make demo', 'make test'])
    assert.ok(commands.includes(command), `README.md does not show ${command}`)
})

test('metallb and its subcommands support --help, and --version prints the package version', () => {
  for (const subcommand of ['', 'controller', 'speaker', 'check']) assert.match(getHelp(subcommand), /^Usage: metallb/)
  const { version }: { version: string } = JSON.parse(readRepoFile('package.json'))
  assert.deepEqual(runMetallb('--version').stdout, `${version}\n`)
  assert.ok(
    readRepoFile('bin/kubectl-metallb').includes(`\nVERSION=${version}\n`),
    'bin/kubectl-metallb must have the version of package.json',
  )
})

const CATALOG: CommandCatalog = {
  targets: new Set(['demo', 'test']),
  exists: (path) => path === 'examples/basics' || path === 'demo/demo.ts',
  help: (subcommand) => (subcommand === 'fly' ? '' : 'Usage: metallb\n  --help\n  --manifests <dir>'),
}
const CASES: Readonly<{ name: string; line: string; expected: RegExp | null }>[] = [
  { name: 'an existing make target', line: 'make demo', expected: null },
  { name: 'a make target with a variable', line: 'make demo DEMO=--keep', expected: null },
  { name: 'an unknown make target', line: 'make coffee', expected: /no target coffee/ },
  { name: 'a metallb subcommand', line: 'bin/metallb controller --manifests DIR', expected: null },
  { name: 'an unknown metallb subcommand', line: 'bin/metallb fly', expected: /no subcommand fly/ },
  {
    name: 'an unknown subcommand flag',
    line: 'bin/metallb controller --manifest DIR --fast',
    expected: /no flag --fast/,
  },
  {
    name: 'a top-level flag that the help text does not list',
    line: 'metallb --version',
    expected: /no flag --version/,
  },
  { name: 'an environment variable before the command', line: 'CI=true make test', expected: null },
  { name: 'an existing file argument', line: 'cat examples/basics', expected: null },
  { name: 'a missing file argument', line: 'cat examples/bassics', expected: /no examples\/bassics/ },
  { name: 'a system command', line: 'sudo ip link', expected: null },
  { name: 'an unknown command', line: 'frobnicate now', expected: /frobnicate is not a known command/ },
  { name: 'an error in the second command of a list', line: 'cd x && make coffee', expected: /no target coffee/ },
  {
    name: 'an unknown command at the end of a pipeline',
    line: 'make test | frobnicate',
    expected: /frobnicate is not a known command/,
  },
  { name: 'the header of a for loop', line: 'for node in a b; do', expected: null },
  { name: 'an unknown make target inside a comment', line: 'make test # or make coffee', expected: null },
]
for (const { name, line, expected } of CASES) {
  test(`the check of command lines in the documentation ${expected === null ? 'accepts' : 'rejects'} ${name}`, () => {
    const problems = checkCommandLine(line, CATALOG)
    if (expected === null) assert.deepEqual(problems, [])
    else assert.match(problems.join('\n'), expected)
  })
}

test('extractCommands returns the lines of sh code blocks and the prompt lines of console code blocks in Markdown', () => {
  const page = '```sh\n# a remark\nmake \\\n  demo\n```\n```console\n$ make test\noutput\n```\n```yaml\nmake: no\n```\n'
  assert.deepEqual(extractCommands(page), ['make demo', 'make test'])
})
