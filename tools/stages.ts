// SPDX-License-Identifier: Apache-2.0
/** Defines the stages that `make check`, `make test` and `make test-all` run, in order. */
import { globSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { Counting } from './counts.ts'

/**
 * One stage of the test run. Up to three of its commands run concurrently, since tests often wait. Stages normally run
 * in sequence. An `ahead` stage starts before all others. `beside` stages are CPU-bound and run one after another in
 * the background at idle priority, starting with the first stage that mostly waits. The results of both kinds are still
 * reported in sequence.
 */
export type Stage = Readonly<{
  name: string
  counting: Counting
  commands: readonly (readonly string[])[]
  start?: 'ahead' | 'beside'
  /** `quick` stages are part of `make check`. `long` stages run only in `make test-all`. */
  length?: 'quick' | 'long'
}>

const ROOT = join(import.meta.dirname, '..')
/** Timeout of a single test in node:test. */
const TEST_LIMIT_MS = 300_000
/** Tests that run one file at a time, because they measure latency or CPU time, or need much CPU. */
const ALONE = {
  contract: 'bfd-reflex|bfd-router|bfd-watches|net|strangers',
  lab: 'attacks|clusters|demo|health|native',
}

export const STAGES: readonly Stage[] = [
  quick(check('types', 'tsc')),
  // The web UI is checked against browser types instead of Node's.
  quick(check('page', 'tsc', '--project', 'src/programs/page')),
  quick(check('lint', 'oxlint', '--type-aware', '--deny-warnings')),
  quick(check('format', 'biome', 'check', '--error-on-warnings')),
  quick(check('generated', process.execPath, 'tools/generate.ts', '--check')),
  quick(tests('rules', 2, 'test/rules/**/*.test.ts')),
  quick({ name: 'unit', counting: 'tests', commands: rooms().map(inOneProcess) }),
  tests('alone', 1, `test/contract/@(${ALONE.contract}).test.ts`, `test/lab/@(${ALONE.lab}).test.ts`),
  tests('contract', 2, `test/contract/!(${ALONE.contract}|*.long).test.ts`),
  tests('lab', 2, `test/lab/!(${ALONE.lab}|*.long).test.ts`, 'lab/**/*.test.ts'),
  { ...check('coredns', 'tools/build-coredns'), start: 'beside' },
  tests('interop', 2, 'test/interop/!(*.long).test.ts'),
  // Takes minutes if the Kubernetes binaries are not cached, and no time otherwise.
  { ...check('kubernetes', 'tools/build-kubernetes', 'node'), start: 'ahead' },
  { ...check('helm', 'tools/build-helm'), start: 'ahead' },
  { ...check('external-dns', 'tools/build-external-dns'), start: 'beside' },
  tests('cluster', 2, 'test/cluster/!(*.long).test.ts'),
  tests('build', 1, 'test/build/!(*.long).test.ts'),
  tests('whole', 1, 'test/cluster-whole/!(*.long).test.ts'),
  { ...tests('worlds', 2, 'test/worlds/**/*.test.ts'), start: 'beside' },
  { ...tests('scenarios', 2, 'test/scenarios/**/*.test.ts'), start: 'beside' },
  { ...tests('fuzz', 2, 'test/fuzz/**/*.test.ts'), start: 'beside' },
  long(tests('lab-long', 1, 'test/{contract,lab,interop}/*.long.test.ts')),
  long(tests('cluster-long', 2, 'test/cluster/*.long.test.ts')),
  long(tests('build-long', 1, 'test/build/*.long.test.ts')),
  long(tests('whole-long', 1, 'test/cluster-whole/*.long.test.ts')),
  long(tests('failures', 1, 'test/failures/**/*.test.ts')),
  long({
    name: 'bench',
    counting: 'figures',
    // To tolerate a busy machine, only twice the threshold is a failure here, which also allows shorter measurements.
    commands: [[process.execPath, 'test/bench/run.ts', '--tolerance', '2', '--brief']],
  }),
]

function check(name: string, ...command: readonly string[]): Stage {
  return { name, counting: 'one', commands: [command] }
}

/** Defines a stage that runs each test file in a separate process, `concurrency` at a time. */
function tests(name: string, concurrency: number, ...globs: readonly string[]): Stage {
  return { name, counting: 'tests', commands: [runTests([`--test-concurrency=${concurrency}`, ...globs])] }
}

function runTests(args: readonly string[]): readonly string[] {
  return [process.execPath, '--test', '--test-reporter=spec', `--test-timeout=${TEST_LIMIT_MS}`, ...args]
}

function quick(stage: Stage): Stage {
  return { ...stage, length: 'quick' }
}

function long(stage: Stage): Stage {
  return { ...stage, length: 'long' }
}

/** Returns the unit test files grouped by source directory, largest group first. */
function rooms(): readonly (readonly string[])[] {
  const globs = ['src/**/*.test.ts', 'tools/**/*.test.ts', 'test/{sim,bench,bench-cluster}/**/*.test.ts']
  const files = globSync(globs, { cwd: ROOT }).toSorted()
  return [...Map.groupBy(files, roomOf).values()].toSorted((a, b) => b.length - a.length)
}

function roomOf(file: string): string {
  return /^(?:src\/programs\/[^/]+|src\/[^/]+)(?=\/)/.exec(file)?.[0] ?? dirname(file)
}

/** Returns a command that runs the files in one process, because process startup takes longer than most unit tests. */
function inOneProcess(files: readonly string[]): readonly string[] {
  return runTests(['--test-isolation=none', ...files])
}
