// SPDX-License-Identifier: Apache-2.0
/** Runs a demo as a user would, captures its output, and checks that it leaves nothing behind. */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after } from 'node:test'
import { DETECTOR_GRACE_MS } from '../../src/speaker/membership/config.ts'
import { mention } from './mention.ts'
import { pollUntil } from './netns/poll.ts'
import { getRunId } from './netns/run-directory.ts'

type Scenario = readonly Readonly<{ name: string }>[]
export type DemoLaunchOptions = Readonly<{ wrapper?: readonly string[]; env?: NodeJS.ProcessEnv }>

const ROOT = join(import.meta.dirname, '../..')

export class DemoProcess {
  readonly child: ChildProcess
  output = ''

  /** Starts a script given relative to the project root. `wrapper` is an optional command prefix to run it with. */
  constructor(
    script: string,
    args: readonly string[] = [],
    { wrapper = [], env = process.env }: DemoLaunchOptions = {},
  ) {
    const [executable = '', ...rest] = [...wrapper, process.execPath, join(ROOT, script), ...args]
    this.child = spawn(executable, rest, { env, stdio: ['ignore', 'pipe', 'pipe'] })
    running.add(this.child)
    for (const stream of [this.child.stdout, this.child.stderr]) {
      stream?.setEncoding('utf8').on('data', (text: string) => (this.output += text))
    }
  }

  get directory(): string {
    return join(tmpdir(), getRunId(this.child.pid))
  }

  /** Waits for the demo to exit and returns its exit code, or null if a signal ended it. */
  async waitForExit(): Promise<number | null> {
    if (this.child.exitCode === null && this.child.signalCode === null) await once(this.child, 'close')
    running.delete(this.child)
    return this.child.exitCode
  }

  async waitForOutput(expected: string | RegExp): Promise<void> {
    await waitForCondition(
      `the demo prints "${expected}"`,
      () => (typeof expected === 'string' ? this.output.includes(expected) : expected.test(this.output)),
      () => this.output,
    )
  }

  /** Returns the PIDs of the sandbox's live processes, which all inherit its directory name in their environment. */
  listSandboxPids(): string[] {
    const pids = readdirSync('/proc').filter((name) => /^\d+$/.test(name))
    return pids.filter((pid) => readFileOrEmpty(`/proc/${pid}/environ`).includes(`${this.directory}\0`))
  }

  /** Asserts that the failover that the demo has printed did not wait for the failure detector's grace period. */
  assertFastFailover(): void {
    const failoverMs = Number(/announced it (\d+) ms after/.exec(this.output)?.[1])
    assert.ok(failoverMs < DETECTOR_GRACE_MS, this.output)
  }

  assertCleanedUp(): void {
    assert.deepEqual(this.listSandboxPids(), [], 'processes are left')
    assert.ok(!existsSync(this.directory), `${this.directory} is left`)
    assert.deepEqual(listNetworkNamespaces(), NAMESPACES_BEFORE, 'named network namespaces are left')
  }
}

const running = new Set<ChildProcess>()
after(() => {
  for (const child of running) child.kill('SIGKILL')
})

const NAMESPACES_BEFORE = listNetworkNamespaces()

/** Lists the named network namespaces that could be a demo's hosts. Other programs may create theirs at any time. */
function listNetworkNamespaces(): string[] {
  return existsSync('/run/netns')
    ? readdirSync('/run/netns').filter((name) => /^(?:client|node|router)/.test(name))
    : []
}

/** Returns a file's content, or an empty string on error, because a process may exit while /proc is being read. */
function readFileOrEmpty(file: string): string {
  try {
    return readFileSync(file, 'utf8')
  } catch {
    return ''
  }
}

/** Resolves when the condition holds. Throws after 300 s, including `detail` in the message. */
export async function waitForCondition(
  description: string,
  condition: () => boolean,
  detail = (): string => '',
): Promise<void> {
  await pollUntil(
    () => condition() || undefined,
    () => `timed out after 300 s waiting until ${description}\n${detail()}`,
    { timeoutMs: 300_000, intervalMs: 10 },
  )
}

/** Returns each step's name and its result in the table that the demo prints. */
export function parseStepResults(scenario: Scenario, output: string): [string, string | undefined][] {
  const lines = output.split('\n')
  return scenario.map(({ name }) => [
    name,
    /(ok|FAILED|skipped)$/.exec(lines.find((line) => line.startsWith(name)) ?? '')?.[1],
  ])
}

/**
 * Runs the demo with a component disabled. Asserts that it fails at the given step with the given message and leaves
 * nothing behind.
 */
export async function assertDemoFailsAtStep(
  scenario: Scenario,
  component: string,
  step: string,
  message: RegExp,
): Promise<void> {
  const demo = new DemoProcess('demo/demo.ts', ['--break', component])
  assert.equal(await demo.waitForExit(), 1, demo.output)
  assert.match(demo.output, message)
  assert.match(demo.output, mention('demo failed', step))

  const at = scenario.findIndex(({ name }) => name === step)
  const outcomes = scenario.map(({ name }, index) => [name, index < at ? 'ok' : index === at ? 'FAILED' : 'skipped'])
  assert.deepEqual(parseStepResults(scenario, demo.output), outcomes)
  demo.assertCleanedUp()
}
