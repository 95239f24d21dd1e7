// SPDX-License-Identifier: Apache-2.0
/**
 * Test runner. `node tools/test.ts` runs the stages of `make test`, `node tools/test.ts all` those of `make test-all`,
 * and `node tools/test.ts STAGE...` individual stages (tools/stages.ts). A failed quick stage aborts the run. Later
 * stages do not, so that one run shows all failures. Prints a summary table followed by the details of each failure.
 * The full output of each stage is saved in build/test/<stage>.log.
 */
import { spawn, spawnSync } from 'node:child_process'
import { mkdir, rm, writeFile } from 'node:fs/promises'
import { delimiter, dirname, join } from 'node:path'
import { supervise } from '../src/lib/supervise.ts'
import { type Outcome, outcomeOf, reasonsOf, sumOf, withoutPassed } from './counts.ts'
import { STAGES, type Stage } from './stages.ts'

const ROOT = join(import.meta.dirname, '..')
const LOGS = join(ROOT, 'build/test')
/**
 * Timeout of a command, counted from when its stage is reached. Node's test timeout ends a test, but not a file with
 * open handles.
 */
const LIMIT_MS = 1_500_000
const LAST_WORDS_MS = 3000
const BINARIES = join(ROOT, 'node_modules/.bin')
/**
 * V8's compile cache. Tests start thousands of processes, and each would otherwise spend half of its startup time
 * compiling.
 */
const COMPILED = join(ROOT, 'build/test/compiled')
const AT_ONCE = 3

type Ended = Readonly<{ output: string; outcome: Outcome }>
type Report = Readonly<{ stage: string; outcome: Outcome; seconds: number; reasons: readonly string[] }>

/** Functions that each kill one running process group. */
const running = new Set<() => void>()
/** Promises that resolve when the run reaches each stage, which may have been started much earlier. */
const turns = new Map(STAGES.map(({ name }) => [name, Promise.withResolvers<void>()]))
/** Whether the run is ending, so that no further command may start. */
let isOver = false

/** Runs all commands of a stage, three at a time, and concatenates their output in command order. */
async function run(stage: Stage): Promise<Ended> {
  const ended = new Map<number, Ended>()
  const waiting = stage.commands.entries()
  const lane = async () => {
    for (const [at, command] of waiting) if (!isOver) ended.set(at, await runOne(stage, command))
  }
  await Promise.all(Array.from({ length: AT_ONCE }, lane))
  const all = stage.commands.flatMap((_, at) => ended.get(at) ?? [])
  return { output: all.map(({ output }) => output).join(''), outcome: sumOf(all.map(({ outcome }) => outcome)) }
}

/**
 * Runs a command to completion and returns its output and result. Spawn failures and timeouts are reported in `output`.
 * The command leads a process group, which is killed on timeout or when the runner is interrupted.
 */
async function runOne({ name, counting, start }: Stage, command: readonly string[]): Promise<Ended> {
  const [program = '', ...args] = start === 'beside' ? inIdleTime(command) : command
  const PATH = [dirname(process.execPath), BINARIES, process.env['PATH'] ?? ''].join(delimiter)
  // Benchmarks run without the compile cache, so that their results match `make bench`.
  const cache = counting === 'figures' ? {} : { NODE_COMPILE_CACHE: COMPILED }
  const env = { ...process.env, ...cache, PATH, NO_COLOR: '1', FORCE_COLOR: '0' }
  const child = spawn(program, args, { cwd: ROOT, env, stdio: ['ignore', 'pipe', 'pipe'], detached: true })
  const { promise, resolve } = Promise.withResolvers<number>()
  let output = ''
  for (const stream of [child.stdout, child.stderr]) {
    stream.setEncoding('utf8').on('data', (text: string) => (output += text))
  }
  const endGroup = () => void (child.pid !== undefined && process.kill(-child.pid, 'SIGKILL'))
  running.add(endGroup)
  const stop = () => {
    if (!running.has(endGroup)) return
    output += `\nstopped: not done after ${LIMIT_MS / 60_000} minutes\n`
    child.kill('SIGTERM') // On SIGTERM, Node's test runner prints the failures so far.
    setTimeout(() => running.has(endGroup) && endGroup(), LAST_WORDS_MS).unref()
  }
  if (child.pid !== undefined) supervise(`the turn of ${name}`, awaitTurn(name, child.pid, stop))
  child.on('error', ({ message }) => {
    output += `${program} does not start: ${message}; make setup\n`
    resolve(1)
  })
  child.on('close', (code) => resolve(code ?? 1))
  const code = await promise
  running.delete(endGroup)
  return { output, outcome: outcomeOf(counting, output, code) }
}

/**
 * Wraps a command to run at the lowest priority (SCHED_IDLE) until its stage is reached, so that it does not disturb
 * latency-sensitive tests. It may starve for minutes while Kubernetes is built, so the per-test timeout is removed.
 */
function inIdleTime(command: readonly string[]): readonly string[] {
  return ['chrt', '--idle', '0', ...command.filter((word) => !word.startsWith('--test-timeout'))]
}

/**
 * Waits until the run reaches a stage, then restores the normal priority of its process group and starts its timeout.
 */
async function awaitTurn(name: string, group: number, stop: () => void): Promise<void> {
  await turns.get(name)?.promise
  hurry(group)
  setTimeout(stop, LIMIT_MS).unref()
}

/** Restores the normal scheduling policy for all processes of a group. */
function hurry(group: number): void {
  const listed = spawnSync('ps', ['-e', '-o', 'pid=,pgid='], { encoding: 'utf8' }).stdout
  const pids = [...listed.matchAll(/^ *(\d+) +(\d+)$/gm)].flatMap(([, pid = '', of]) =>
    Number(of) === group ? pid : [],
  )
  for (const pid of pids) spawnSync('chrt', ['--all-tasks', '--other', '--pid', '0', pid])
}

function endAll(): void {
  isOver = true
  for (const endGroup of running) endGroup()
}

/**
 * Waits for a stage, saves its log and prints its failures. The reported duration is only the time spent waiting for
 * it.
 */
async function reportOn({ name, counting }: Stage, ending: () => Promise<Ended>): Promise<Report> {
  const started = performance.now()
  process.stdout.write(`── ${name}\n`)
  turns.get(name)?.resolve()
  const { output, outcome } = await ending()
  const seconds = (performance.now() - started) / 1000
  await writeFile(join(LOGS, `${name}.log`), output)
  if (outcome.counts.failed > 0) process.stdout.write(`${withoutPassed(output)}\n`)
  else if (counting === 'figures') process.stdout.write(output)
  for (const complaint of outcome.complaints) process.stdout.write(`${name}: ${complaint}\n`)
  return { stage: name, outcome, seconds, reasons: reasonsOf(output) }
}

function table(stages: readonly Stage[], reports: readonly Report[]): string {
  const lines = stages.map(({ name }) => {
    const report = reports.find(({ stage }) => stage === name)
    if (!report) return `${name.padEnd(12)}  not run`
    const { passed, failed } = report.outcome.counts
    const cells = [String(passed).padStart(6), String(failed).padStart(6), report.seconds.toFixed(1).padStart(7)]
    return `${name.padEnd(12)} ${cells.join(' ')}`
  })
  return `\n${'stage'.padEnd(12)} passed failed seconds\n${lines.join('\n')}\n`
}

/** Starts the background stages one after another, unless they have already been started. */
function startBeside(stages: readonly Stage[], early: Map<Stage, Promise<Ended>>): void {
  let last: Promise<unknown> = Promise.resolve()
  for (const stage of stages.filter(({ start }) => start === 'beside')) {
    if (early.has(stage)) return
    const ending = last.then(async () => await run(stage))
    early.set(stage, ending)
    last = ending
  }
}

/** Returns the stages selected by the command-line arguments, or undefined if a name is unknown. */
function chosen(names: readonly string[]): readonly Stage[] | undefined {
  if (names.length === 0) return STAGES.filter(({ length }) => length !== 'long')
  if (names.length === 1 && names[0] === 'all') return STAGES
  if (names.length === 1 && names[0] === 'quick') return STAGES.filter(({ length }) => length === 'quick')
  const stages = STAGES.filter(({ name }) => names.includes(name))
  return stages.length === new Set(names).size ? stages : undefined
}

async function main(names: readonly string[]): Promise<void> {
  const stages = chosen(names)
  if (stages === undefined) {
    const known = STAGES.map(({ name }) => name).join(' ')
    process.stderr.write(`test: '${names.join(' ')}' names no stages; there are: all, quick, or some of ${known}\n`)
    process.exitCode = 2
    return
  }
  await mkdir(LOGS, { recursive: true })
  await rm(COMPILED, { recursive: true, force: true }) // The cache grows with every bundle that a test builds.
  for (const signal of ['SIGINT', 'SIGTERM'] as const) {
    process.on(signal, () => {
      endAll()
      process.exit(130)
    })
  }
  const early = new Map(stages.filter(({ start }) => start === 'ahead').map((stage) => [stage, run(stage)]))
  const reports: Report[] = []
  for (const stage of stages) {
    if (stage.length !== 'quick') startBeside(stages, early)
    const latest = await reportOn(stage, async () => await (early.get(stage) ?? run(stage)))
    reports.push(latest)
    if (stage.length === 'quick' && latest.outcome.counts.failed > 0) break
  }
  endAll()
  const sum = (count: 'passed' | 'failed') => reports.reduce((total, { outcome }) => total + outcome.counts[count], 0)
  const seconds = reports.reduce((total, report) => total + report.seconds, 0)
  process.stdout.write(table(stages, reports))
  for (const reason of reports.flatMap(({ reasons }) => reasons)) process.stdout.write(`${reason}\n`)
  process.stdout.write(`\nafter ${seconds.toFixed(0)} s:\n${sum('passed')} passed, ${sum('failed')} failed\n`)
  if (sum('failed') > 0) process.exitCode = 1
}

await main(process.argv.slice(2))
