// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the steps of a documentation page (test/framework/cluster/doc-transcript.ts) on an e2e cluster. With
 * `METALLB_RECORD_DOCS=1`, an output that differs is written into the page instead of failing the test.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { type CommandStep, matchesShownOutput, parseSteps, type Step } from '../cluster/doc-transcript.ts'
import { E2E_TIMEOUT_MS } from '../cluster/e2e-fixture.ts'

const ROOT = join(import.meta.dirname, '../../..')
const IS_RECORDING = process.env['METALLB_RECORD_DOCS'] === '1'
/** While recording, an output that has changed never matches, so this is the time that the cluster gets to converge. */
const RETRY_TIMEOUT_MS = IS_RECORDING ? 4000 : E2E_TIMEOUT_MS
const RETRY_INTERVAL_MS = 300
/** Long enough for `helm install --wait` on a busy machine. */
const COMMAND_TIMEOUT_MS = 3 * E2E_TIMEOUT_MS
/** Commands that change something run once. All others are repeated until the cluster has converged. */
const MUTATION =
  /^helm |^kubectl (?:-n \S+ )?(?:apply|annotate|create|debug|delete|patch|scale|metallb (?:un)?(?:drain|install))\b/
/** Lines that tcpdump prints before and after the packets, and that the pages leave out. */
const TCPDUMP_BANNER =
  /^tcpdump: (?:verbose|data link|listening)|^listening on |^\d+ packets? (?:captured|received by|dropped by)/

export type ShellResult = Readonly<{ isSuccess: boolean; lines: readonly string[] }>

/** The shell of a reader who follows the pages. */
export class ReaderShell {
  readonly directory: string
  readonly #env: Record<string, string | undefined>

  /** `directory` is the working directory, and `env` is added to the environment of this process. */
  constructor(directory: string, env: Readonly<Record<string, string>>) {
    this.directory = directory
    this.#env = { ...process.env, ...env }
  }

  /**
   * Runs a command in the network namespace of a host, and returns its stdout and stderr together. A variable that the
   * command assigns stays set for later commands.
   */
  async run(command: string, host = ''): Promise<ShellResult> {
    const variable = /^([A-Z_]+)=\$\(/.exec(command)?.[1]
    const script = `exec 2>&1; ${command}${variable === undefined ? '' : ` && echo "$${variable}"`}`
    const args = ['netns', 'exec', host || 'client', 'bash', '-c', script]
    const options = { cwd: this.directory, env: this.#env, timeout: COMMAND_TIMEOUT_MS }
    const { promise, resolve } = Promise.withResolvers<ShellResult>()
    execFile('ip', args, options, (error, stdout) => {
      const lines = stdout
        .split('\n')
        .map((line) => line.trimEnd())
        .filter((line) => !TCPDUMP_BANNER.test(line))
      resolve({ isSuccess: !error, lines: lines.slice(0, lines.findLastIndex((line) => line !== '') + 1) })
    }).stdin?.end()
    const result = await promise
    if (variable === undefined || !result.isSuccess) return result
    this.#env[variable] = result.lines.join('\n')
    return { isSuccess: true, lines: [] }
  }

  /** Runs a command that must succeed, and returns its output. */
  async runOrFail(command: string, host = ''): Promise<string> {
    const { isSuccess, lines } = await this.run(command, host)
    assert.ok(isSuccess, `${command} failed:\n${lines.join('\n')}`)
    return lines.join('\n')
  }

  /** Repeats a command on the workstation while `work` runs, such as the request that a packet capture waits for. */
  async repeatDuring(command: string, work: () => Promise<void>): Promise<void> {
    const stop = new AbortController()
    const loop = (async () => {
      while (!stop.signal.aborted) await Promise.all([this.run(command), sleep(RETRY_INTERVAL_MS)])
    })()
    await work().finally(() => stop.abort())
    await loop
  }
}

export class DocPageRunner {
  readonly #path: string
  readonly #shell: ReaderShell
  readonly #markdown: string
  /** Steps that have been neither run nor skipped. */
  #pending: readonly Step[]
  readonly #recorded = new Map<CommandStep, readonly string[]>()

  /** `path` is relative to the repository. */
  constructor(path: string, shell: ReaderShell) {
    this.#path = path
    this.#shell = shell
    this.#markdown = readFileSync(join(ROOT, path), 'utf8')
    this.#pending = parseSteps(this.#markdown)
  }

  /** The headings whose steps have been neither run nor taken, in the order of the page. */
  get pendingHeadings(): readonly string[] {
    return [...new Set(this.#pending.map((step) => step.heading))]
  }

  /** Runs the steps under the given headings. */
  async run(...headings: readonly string[]): Promise<void> {
    for (const heading of headings) for (const step of this.take(heading)) await this.#runStep(step)
  }

  /** Runs all remaining steps before the given heading, or to the end of the page. */
  async runUntil(heading?: string): Promise<void> {
    const headings = this.pendingHeadings
    assert.ok(heading === undefined || headings.includes(heading), `${this.#path} has no steps under "${heading}"`)
    await this.run(...headings.slice(0, heading === undefined ? undefined : headings.indexOf(heading)))
  }

  /** Returns the steps under a heading without running them, for a test that handles them itself. */
  take(heading: string): Step[] {
    const steps = this.#pending.filter((step) => step.heading === heading)
    assert.notEqual(steps.length, 0, `${this.#path} has no steps under "${heading}"`)
    this.#pending = this.#pending.filter((step) => step.heading !== heading)
    return steps
  }

  async #runStep(step: Step): Promise<void> {
    if (step.type === 'file') return writeFileSync(join(this.#shell.directory, basename(step.name)), step.text)
    // The images are loaded into the nodes, under the chart's default registry.
    const command = step.command.replaceAll('registry.example.org', 'localhost')
    const deadline = performance.now() + (MUTATION.test(command) ? 0 : RETRY_TIMEOUT_MS)
    for (;;) {
      const { isSuccess, lines } = await this.#shell.run(command, step.host)
      // A command whose output is shown may fail, because the pages also show errors.
      if (step.output?.length ? matchesShownOutput(step.output, lines) : isSuccess && (!step.output || !lines.length)) {
        return
      }
      if (performance.now() < deadline) await sleep(RETRY_INTERVAL_MS)
      else if (IS_RECORDING && step.output) return this.#record(step, lines)
      else {
        assert.fail(
          `${this.#path}:${step.line}: ${command} printed:\n${lines.join('\n')}\nbut the page shows:\n${step.output?.join('\n') ?? 'that it succeeds'}`,
        )
      }
    }
  }

  #record(step: CommandStep, output: readonly string[]): void {
    this.#recorded.set(step, output)
    const lines = this.#markdown.split('\n')
    for (const [{ line, output: shown }, actual] of [...this.#recorded].toSorted(([a], [b]) => b.line - a.line)) {
      lines.splice(line, shown?.length ?? 0, ...actual)
    }
    writeFileSync(join(ROOT, this.#path), lines.join('\n'))
  }
}
