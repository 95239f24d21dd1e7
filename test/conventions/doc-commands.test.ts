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
const CASES: [string, string, RegExp | null][] = [
  ['an existing make target', 'make demo', null],
  ['a make target with a variable', 'make demo DEMO=--keep', null],
  ['an unknown make target', 'make coffee', /no target coffee/],
  ['a metallb subcommand', 'bin/metallb controller --manifests DIR', null],
  ['an unknown metallb subcommand', 'bin/metallb fly', /no subcommand fly/],
  ['an unknown subcommand flag', 'bin/metallb controller --manifest DIR --fast', /no flag --fast/],
  ['a top-level flag that the help text does not list', 'metallb --version', /no flag --version/],
  ['an environment variable before the command', 'CI=true make test', null],
  ['an existing file argument', 'cat examples/basics', null],
  ['a missing file argument', 'cat examples/bassics', /no examples\/bassics/],
  ['a system command', 'sudo ip link', null],
  ['an unknown command', 'frobnicate now', /frobnicate is not a known command/],
  ['an error in the second command of a list', 'cd x && make coffee', /no target coffee/],
  ['an unknown command at the end of a pipeline', 'make test | frobnicate', /frobnicate is not a known command/],
  ['the header of a for loop', 'for node in a b; do', null],
  ['an unknown make target inside a comment', 'make test # or make coffee', null],
]
for (const [name, line, expected] of CASES) {
  test(`checkCommandLine ${expected === null ? 'accepts' : 'rejects'} ${name}`, () => {
    const problems = checkCommandLine(line, CATALOG)
    if (expected === null) assert.deepEqual(problems, [])
    else assert.match(problems.join('\n'), expected)
  })
}

test('extractCommands returns the lines of sh blocks and the prompt lines of console blocks', () => {
  const page = '```sh\n# a remark\nmake \\\n  demo\n```\n```console\n$ make test\noutput\n```\n```yaml\nmake: no\n```\n'
  assert.deepEqual(extractCommands(page), ['make demo', 'make test'])
})
