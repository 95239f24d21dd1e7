// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { createScratchDirectory } from '../apiserver/scratch-directory.ts'
import { buildUptimeCommand } from './network-namespace.ts'
import { waitUntil } from './poll.ts'

// With NODE_TEST_CONTEXT, the inner run would report in Node's internal format.
const { NODE_TEST_CONTEXT: _, ...env } = process.env
const TWO_CASES = "test('an ARP case', () => {}); test('an NDP case', () => { throw new Error('no reply') })"

/** Writes a test file that enters a sandbox and imports a fixture, and returns its path. */
function writeTestFile(body: string, fixture = ''): string {
  const directory = createScratchDirectory('test')
  const file = join(directory, 'example.test.mjs')
  const imports = `import '${import.meta.resolve('./enter-sandbox.ts')}'; import './fixture.mjs'`
  writeFileSync(join(directory, 'fixture.mjs'), fixture)
  writeFileSync(file, `${imports}; import { test } from 'node:test'; ${body}`)
  return file
}

function runNode(...args: string[]): { status: number | null; results: string[]; stderr: string } {
  const { status, stdout, stderr } = spawnSync(process.execPath, ['--test-reporter=tap', ...args], {
    env,
    encoding: 'utf8',
  })
  return { status, results: stdout.match(/^(not )?ok .*/gm) ?? [], stderr }
}

for (const flags of [['--test'], []]) {
  const command = ['node', ...flags, 'FILE'].join(' ')

  test(`${command} reports each case in a sandbox, and fails if one does`, () => {
    const { status, results } = runNode(...flags, writeTestFile(TWO_CASES))
    assert.deepEqual({ status, results }, { status: 1, results: ['ok 1 - an ARP case', 'not ok 2 - an NDP case'] })
  })

  test(`${command} selects a case in a sandbox by --test-name-pattern`, () => {
    const { status, results } = runNode(...flags, '--test-name-pattern=ARP c', writeTestFile(TWO_CASES))
    assert.deepEqual({ status, results }, { status: 0, results: ['ok 1 - an ARP case'] })
  })
}

test("a test file's fixture is evaluated only in another network namespace", () => {
  const fixture = "import { readlinkSync } from 'node:fs'; console.error(readlinkSync('/proc/self/ns/net'))"
  const { stderr } = runNode(writeTestFile('', fixture))
  assert.match(stderr, /^net:\[\d+\]\n$/)
  assert.notEqual(stderr.trim(), readlinkSync('/proc/self/ns/net'))
})

test('a sandbox has an uptime of over a day on a machine that has just booted', () => {
  const printUptime = "import { uptime } from 'node:os'; console.error(uptime())"
  const command = [...buildUptimeCommand(0), 'sh', '-c', 'cat /proc/uptime >&2; exec "$@"', 'sh', process.execPath]

  const { stderr } = spawnSync('env', [...command, writeTestFile('', printUptime)], { env, encoding: 'utf8' })

  const [machineSeconds, sandboxSeconds] = stderr.split('\n').map((line) => Number.parseFloat(line))
  assert.ok(Number(machineSeconds) < 60, stderr)
  assert.ok(Number(sandboxSeconds) > 86_400, stderr)
})

test('a test file fails if it would lose the cases after a top-level await', () => {
  const body = "test('first', () => {}); await new Promise((done) => setTimeout(done, 60_000)); test('lost', () => {})"
  const { status, stderr } = runNode(writeTestFile(body))
  assert.equal(status, 1)
  assert.match(stderr, /ended during a top-level await/)
})

for (const signal of ['SIGINT', 'SIGKILL'] as const) {
  test(`${signal} ends the processes of a sandbox and removes its directory`, async () => {
    const body = 'console.error(process.env.METALLB_LAB_DIRECTORY); setInterval(() => {}, 1000)'
    const child = spawn(process.execPath, [writeTestFile(body)], { env })
    const directory = String(await once(child.stderr, 'data')).trim()
    assert.ok(existsSync(directory), directory)
    child.stdout.resume()
    child.kill(signal)
    await once(child, 'close') // The process in the sandbox shares the pipes.
    await waitUntil(() => !existsSync(directory), `${directory} to be removed`, 30_000)
  })
}
