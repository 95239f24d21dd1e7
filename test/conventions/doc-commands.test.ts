// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { DocumentedCommand } from '../../src/cli/commands/define-command.ts'
import { createProgram, listCommands } from '../../src/cli/commands/program.ts'
import { CURRENT_BUILD } from '../framework/current-build.ts'
import {
  type CommandCatalog,
  checkCommandLine,
  checkMentionedCommands,
  extractCommands,
} from '../framework/doc-commands.ts'
import { listRepoFiles, ROOT, readRepoFile } from '../framework/repo-files.ts'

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

const targets = new Set([...readRepoFile('Makefile').matchAll(/^([a-z0-9-]+):.*##/gm)].map((match) => match[1] ?? ''))
const repository: CommandCatalog = { targets, exists, getDaemonHelp: getHelp }

test('every command in the documentation exists, including its flags and file arguments', () => {
  const problems = docPaths.flatMap((page) =>
    extractCommands(readRepoFile(page)).flatMap((line) =>
      checkCommandLine(line, repository).map((problem) => `${page}: ${problem}`),
    ),
  )
  assert.deepEqual(problems, [])
})

test('every metallb command that the documentation, the chart, the alerts and the examples mention exists', () => {
  const paths = listRepoFiles().filter((path) => /\.md$|^(?:deploy.helm|examples).*\.(?:yaml|txt|json|tpl)$/.test(path))
  const problems = paths.flatMap((path) =>
    checkMentionedCommands(readRepoFile(path), repository).map((problem) => `${path}: ${problem}`),
  )
  assert.deepEqual(problems, [])
})

test("the examples of the CLI's help are valid command lines", () => {
  const examples = listCommands(createProgram('metallb')).flatMap((command) =>
    command instanceof DocumentedCommand ? command.documentation.examples : [],
  )
  assert.deepEqual(
    examples.flatMap(({ args }) => checkCommandLine(`metallb ${args}`, repository)),
    [],
  )
})

test('README.md shows make demo and make test', () => {
  const commands = extractCommands(readRepoFile('README.md'))
  for (const command of ['make demo', 'make test']) {
    assert.ok(commands.includes(command), `README.md does not show ${command}`)
  }
})

test('metallb and its subcommands support --help, and --version prints the version and the commit', () => {
  for (const subcommand of ['', 'controller', 'speaker', 'check']) assert.match(getHelp(subcommand), /^Usage: metallb/)
  assert.deepEqual(runMetallb('--version').stdout, `${CURRENT_BUILD}\n`)
})

const CATALOG: CommandCatalog = {
  targets: new Set(['demo', 'test']),
  exists: (path) => path === 'examples/basics' || path === 'demo/demo.ts',
  getDaemonHelp: () => 'Usage: metallb\n  --manifests <dir>',
}
const CASES: Readonly<{ name: string; line: string; expected: RegExp | null }>[] = [
  { name: 'an existing make target', line: 'make demo', expected: null },
  { name: 'a make target with a variable', line: 'make demo DEMO=--keep', expected: null },
  { name: 'an unknown make target', line: 'make coffee', expected: /no target coffee/ },
  { name: 'a metallb subcommand', line: 'bin/metallb controller --manifests DIR', expected: null },
  { name: 'an unknown metallb subcommand', line: 'bin/metallb fly', expected: /unknown command 'fly'/ },
  {
    name: 'an unknown subcommand flag',
    line: 'bin/metallb controller --manifest DIR --fast',
    expected: /no flag --fast/,
  },
  { name: 'an unknown top-level flag', line: 'metallb --verbose', expected: /unknown option '--verbose'/ },
  { name: 'a missing argument of the plugin', line: 'kubectl metallb prefix-list > out', expected: /missing required/ },
  { name: 'an invalid flag value', line: 'kubectl metallb simulate a -o xml', expected: /'xml' is invalid/ },
  { name: 'a daemon as a command of the plugin', line: 'kubectl metallb speaker', expected: /unknown command/ },
  { name: 'an unknown command in a Pod', line: 'kubectl exec pod -- /metallb fly', expected: /unknown command 'fly'/ },
  { name: 'quotes and redirections', line: 'metallb vtysh -c "show bgp | x" 2>&1 > out', expected: null },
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

test('checkMentionedCommands reports unknown flags in code spans and alerts, but not missing arguments', () => {
  const text =
    'Use `metallb simulate` or `kubectl metallb simulate\n--fast`.\n  Run: kubectl metallb fly {{ $labels.pool }}\n'
  assert.deepEqual(checkMentionedCommands(text, CATALOG), [
    "'kubectl metallb simulate --fast': error: unknown option '--fast'",
    "'kubectl metallb fly value': error: unknown command 'fly'",
  ])
})
