// SPDX-License-Identifier: Apache-2.0
/**
 * Runs test stages in sequence, and prints a summary table followed by the details of each failure. A failed stage of
 * `make check` ends the run. Later stages do not, so that one run shows all failures. The full output of each stage is
 * saved in build/test/<stage>.log.
 */
import { spawn } from 'node:child_process'
import { appendFileSync, writeFileSync } from 'node:fs'
import { mkdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { usesTestBundle } from './prepare-tests.ts'
import {
  evaluateStageOutput,
  extractTestFailures,
  type StageResult,
  stripPassedTests,
  sumStageResults,
} from './stage-results.ts'
import type { Command, TestStage } from './test-stages.ts'

const ROOT = join(import.meta.dirname, '../..')
const LOGS = join(ROOT, 'build/test')
const BUNDLE_MAIN = join(import.meta.dirname, 'start-test-bundle.cjs')
/** Timeout of a command, such as one test file. Node's test timeout ends a test, but not a file with open handles. */
const COMMAND_TIMEOUT_MS = 4_500_000
/** A command of the matrix may take hours. This is just below the limit of a job on GitHub. */
const MATRIX_COMMAND_TIMEOUT_MS = 5 * 3_600_000
const KILL_GRACE_PERIOD_MS = 10_000
/**
 * V8's compile cache. Tests start thousands of processes, and each would otherwise spend half of its startup time
 * compiling.
 */
const COMPILE_CACHE_DIRECTORY = join(ROOT, 'build/test/compiled')

type CommandResult = Readonly<{ output: string; outcome: StageResult }>
type Report = Readonly<{ stage: string; outcome: StageResult; seconds: number; reasons: readonly string[] }>

/**
 * Runs the stages and returns the exit status: 0 if all passed, 130 after a stop signal, and otherwise 1. Unless
 * `prepareTests` has just run, the bundle may be missing or stale, so the tests start the sources.
 */
export async function runStages(
  stages: readonly TestStage[],
  { isPrepared }: Readonly<{ isPrepared: boolean }>,
): Promise<number> {
  await mkdir(LOGS, { recursive: true })
  // The cache grows with every bundle that a test builds.
  await rm(COMPILE_CACHE_DIRECTORY, { recursive: true, force: true })

  const interrupt = new AbortController()
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => interrupt.abort())

  const reports: Report[] = []
  for (const stage of stages) {
    process.stdout.write(`── ${stage.name}\n`)
    const startMs = performance.now()
    const main = isPrepared && usesTestBundle(stage) ? BUNDLE_MAIN : ''
    const { output, outcome } = await runStage(stage, main, interrupt.signal)
    const seconds = (performance.now() - startMs) / 1000

    if (outcome.counts.failed > 0 || interrupt.signal.aborted) process.stdout.write(`${stripPassedTests(output)}\n`)
    if (interrupt.signal.aborted) return 130

    for (const problem of outcome.problems) process.stdout.write(`${stage.name}: ${problem}\n`)
    reports.push({ stage: stage.name, outcome, seconds, reasons: extractTestFailures(output) })
    if (stage.tier === 'check' && outcome.counts.failed > 0) break
  }

  const { passed, failed } = sumStageResults(reports.map(({ outcome }) => outcome)).counts
  const seconds = reports.reduce((total, report) => total + report.seconds, 0)
  process.stdout.write(formatSummaryTable(stages, reports))
  for (const reason of reports.flatMap(({ reasons }) => reasons)) process.stdout.write(`${reason}\n`)
  process.stdout.write(`\nafter ${seconds.toFixed(0)} s:\n${passed} passed, ${failed} failed\n`)
  return failed > 0 ? 1 : 0
}

/**
 * Runs all commands of a stage, reports each when it ends, and returns their output in command order. `main` is the
 * file with which they start `metallb`, or empty for the sources.
 */
async function runStage(stage: TestStage, main: string, interrupt: AbortSignal): Promise<CommandResult> {
  const results = new Map<number, CommandResult>()
  // The workers share this iterator, so each command runs once.
  const waiting = stage.commands.entries()

  const log = join(LOGS, `${stage.name}.log`)
  writeFileSync(log, '')

  const runWorker = async () => {
    for (const [at, command] of waiting) {
      if (interrupt.aborted) return
      const startMs = performance.now()
      const result = await runCommand(stage, command, main, interrupt)

      results.set(at, result)
      const line = formatCommandResult(command, result.outcome, (performance.now() - startMs) / 1000)
      appendFileSync(log, result.output + line)
      if (stage.tier !== 'check') process.stdout.write(line)
    }
  }

  await Promise.all(Array.from({ length: stage.concurrency ?? 1 }, runWorker))
  const all = stage.commands.flatMap((_, at) => results.get(at) ?? [])
  return {
    output: all.map(({ output }) => output).join(''),
    outcome: sumStageResults(all.map(({ outcome }) => outcome)),
  }
}

/**
 * Runs a command to completion and returns its output and result. Spawn failures and timeouts are reported in `output`.
 * The command leads a process group, which is stopped on timeout or when the runner is interrupted.
 */
async function runCommand(
  stage: TestStage,
  command: Command,
  main: string,
  interrupt: AbortSignal,
): Promise<CommandResult> {
  const [executable = '', ...args] = command

  const isMatrix = stage.tier === 'test-matrix'
  const timeoutMs = isMatrix ? MATRIX_COMMAND_TIMEOUT_MS : COMMAND_TIMEOUT_MS
  // The matrix measures times and builds releases, so it runs without the compile cache, as users do.
  const cache = isMatrix ? {} : { NODE_COMPILE_CACHE: COMPILE_CACHE_DIRECTORY }
  const env = { ...process.env, ...cache, METALLB_TEST_MAIN: main, NO_COLOR: '1', FORCE_COLOR: '0' }

  const child = spawn(executable, args, { cwd: ROOT, env, stdio: ['ignore', 'pipe', 'pipe'], detached: true })
  const { promise, resolve } = Promise.withResolvers<number>()
  // The matrix repeats test files, and only the command line tells their runs apart.
  let output = isMatrix ? `$ ${command.join(' ')}\n` : ''

  for (const stream of [child.stdout, child.stderr]) {
    stream.setEncoding('utf8').on('data', (text: string) => {
      output += text
    })
  }

  // On SIGTERM, Node's test runner prints the failures so far, and the sandboxes remove their files and cgroups.
  const stop = () => {
    signalGroup(child.pid, 'SIGTERM')
    setTimeout(() => signalGroup(child.pid, 'SIGKILL'), KILL_GRACE_PERIOD_MS).unref()
  }
  const timeout = setTimeout(() => {
    output += `\nstopped: timed out after ${timeoutMs / 60_000} minutes\n`
    stop()
  }, timeoutMs)
  interrupt.addEventListener('abort', stop)

  child.on('error', ({ message }) => {
    output += `cannot start ${executable}: ${message}; run make setup\n`
    resolve(1)
  })
  child.on('close', (code) => resolve(code ?? 1))

  const code = await promise
  clearTimeout(timeout)
  interrupt.removeEventListener('abort', stop)

  return { output, outcome: evaluateStageOutput(stage.counting, output, code) }
}

function signalGroup(leader: number | undefined, signal: NodeJS.Signals): void {
  try {
    if (leader !== undefined) process.kill(-leader, signal)
  } catch {
    // All of its processes have exited.
  }
}

/** Formats a line such as `ok     12 s  METALLB_HELM=3 test/packaging/chart.test.ts`. */
function formatCommandResult(command: Command, { counts }: StageResult, seconds: number): string {
  const words = command.filter((word) => word !== 'env' && word !== process.execPath && !word.startsWith('--test'))
  return `${counts.failed > 0 ? 'FAIL' : 'ok  '}${seconds.toFixed(0).padStart(5)} s  ${words.join(' ')}\n`
}

function formatSummaryTable(stages: readonly TestStage[], reports: readonly Report[]): string {
  const lines = stages.map(({ name }) => {
    const report = reports.find(({ stage }) => stage === name)
    if (!report) return `${name.padEnd(14)}  not run`

    const { passed, failed } = report.outcome.counts
    const cells = [String(passed).padStart(6), String(failed).padStart(6), report.seconds.toFixed(1).padStart(7)]
    return `${name.padEnd(14)} ${cells.join(' ')}`
  })
  return `\n${'stage'.padEnd(14)} passed failed seconds\n${lines.join('\n')}\n`
}
