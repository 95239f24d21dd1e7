// SPDX-License-Identifier: Apache-2.0
/** Runs a demo as a user would, captures its output, and checks that it leaves nothing behind. */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Step } from '../../lab/play.ts'

export type Surroundings = Readonly<{ wrapper?: readonly string[]; env?: NodeJS.ProcessEnv }>

const ROOT = join(import.meta.dirname, '../..')

export class DemoRun {
  readonly child: ChildProcess
  output = ''

  /** Starts a script given relative to the project root. `wrapper` is an optional command prefix to run it with. */
  constructor(script: string, args: readonly string[] = [], { wrapper = [], env = process.env }: Surroundings = {}) {
    const [program = '', ...rest] = [...wrapper, process.execPath, join(ROOT, script), ...args]
    this.child = spawn(program, rest, { env, stdio: ['ignore', 'pipe', 'pipe'] })
    running.add(this.child)
    for (const stream of [this.child.stdout, this.child.stderr])
      stream?.setEncoding('utf8').on('data', (text: string) => (this.output += text))
  }

  get directory(): string {
    return join(tmpdir(), `metallb-lab-${this.child.pid}`)
  }

  /** Waits for the demo to exit and returns its exit code, or null if a signal ended it. */
  async ended(): Promise<number | null> {
    if (this.child.exitCode === null && this.child.signalCode === null) await once(this.child, 'close')
    running.delete(this.child)
    return this.child.exitCode
  }

  async said(words: string): Promise<void> {
    await eventually(
      `the demo prints "${words}"`,
      () => this.output.includes(words),
      () => this.output,
    )
  }

  /** Returns the PIDs of the sandbox's live processes, which all inherit its directory name in their environment. */
  processes(): string[] {
    const pids = readdirSync('/proc').filter((name) => /^\d+$/.test(name))
    return pids.filter((pid) => readOrNothing(`/proc/${pid}/environ`).includes(`${this.directory}\0`))
  }

  assertGone(): void {
    assert.deepEqual(this.processes(), [], 'processes are left')
    assert.ok(!existsSync(this.directory), `${this.directory} is left`)
    assert.deepEqual(namespaceNames(), NAMESPACES_BEFORE, 'named network namespaces are left')
  }
}

const running = new Set<ChildProcess>()
after(() => {
  for (const child of running) child.kill('SIGKILL')
})

const NAMESPACES_BEFORE = namespaceNames()

function namespaceNames(): string[] {
  return existsSync('/run/netns') ? readdirSync('/run/netns') : []
}

/** Returns a file's content, or an empty string on error, because a process may exit while /proc is being read. */
function readOrNothing(file: string): string {
  try {
    return readFileSync(file, 'utf8')
  } catch {
    return ''
  }
}

/** Resolves when the condition holds. Throws after 40 s, including `detail` in the message. */
export async function eventually(what: string, holds: () => boolean, detail = (): string => ''): Promise<void> {
  for (const deadline = performance.now() + 40_000; !holds(); await sleep(10))
    assert.ok(performance.now() < deadline, `timed out after 40 s waiting until ${what}\n${detail()}`)
}

/** Returns each step's name and its result in the table that the demo prints. */
export function outcomesOf<Scene>(story: readonly Step<Scene>[], output: string): [string, string | undefined][] {
  const lines = output.split('\n')
  return story.map(({ name }) => [
    name,
    /(ok|FAILED|not tried)$/.exec(lines.find((line) => line.startsWith(name)) ?? '')?.[1],
  ])
}

/**
 * Runs the demo with a component disabled. Asserts that it fails at the given step with the given message and leaves
 * nothing behind.
 */
export async function assertBroken<Scene>(
  story: readonly Step<Scene>[],
  component: string,
  step: string,
  sentence: RegExp,
): Promise<void> {
  const demo = new DemoRun('lab/demo.ts', ['--break', component])
  assert.equal(await demo.ended(), 1, demo.output)
  assert.match(demo.output, sentence)
  const at = story.findIndex(({ name }) => name === step)
  const outcomes = story.map(({ name }, index) => [name, index < at ? 'ok' : index === at ? 'FAILED' : 'not tried'])
  assert.deepEqual(outcomesOf(story, demo.output), outcomes)
  demo.assertGone()
}
