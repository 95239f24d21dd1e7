// SPDX-License-Identifier: Apache-2.0
/** Defines the stages of the test tiers in the order in which they run. docs/dev/testing.md describes the tiers. */
import { globSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { CountingMode } from './stage-results.ts'

/** The first Make target that runs a stage: `make check`, `make test`, `make test-integration` or `make test-all`. */
export type TestTier = 'check' | 'test' | 'test-integration' | 'test-all'

/** One stage of the test run. Up to three of its commands run concurrently, since tests often wait. */
export type TestStage = Readonly<{
  name: string
  tier: TestTier
  counting: CountingMode
  commands: readonly (readonly string[])[]
}>

const ROOT = join(import.meta.dirname, '..')
/** Timeout of a single test or hook in node:test. In the e2e tests, one hook starts a cluster, and one test may upgrade it. */
const TEST_TIMEOUT_MS = 900_000
const UNIT_TEST_DIRECTORIES = '{src,tools,test/bench,test/e2e/lifecycle,test/framework/fake}'
/** The tests with real packets that `make test` runs. They may use only the packages of `tools/setup test`. */
const SMOKE_TESTS = 'demo|speaker|responder-arp|responder-ndp|bfd-sessions-bird'
/** Tests that run one file at a time, because they need much CPU or suffer from another test's use of it. */
const SERIAL_TESTS = {
  contract: 'arp-ndp-kernel|bfd-fast-path|bfd-mesh|bfd-router-kernel|unauthenticated-flood',
  netns: 'multi-cluster-bgp',
  long: 'attacks-gossip-*|conn-forwarding-attack|*-stress|*-kill|demo|speaker-host',
}

/** The unit tests that need neither Linux nor the native addon, relative to the repository's root. */
export const PORTABLE_UNIT_TESTS = findFiles(`${UNIT_TEST_DIRECTORIES}/**/!(*.linux).test.ts`)

export const TEST_STAGES: readonly TestStage[] = [
  ...assignTier('check', [
    defineCheckStage('types', 'tsc'),
    // The web UI is checked against browser types instead of Node's.
    defineCheckStage('ui', 'tsc', '--project', 'src/ui'),
    defineCheckStage('lint', 'oxlint', '--type-aware', '--deny-warnings'),
    defineCheckStage('format', 'biome', 'check', '--error-on-warnings'),
    defineCheckStage('generated', process.execPath, 'tools/generate.ts', '--check'),
    defineTestStage('conventions', 2, 'test/conventions/**/*.test.ts'),
    defineUnitStage('unit', PORTABLE_UNIT_TESTS),
    defineUnitStage('unit-linux', findFiles(`${UNIT_TEST_DIRECTORIES}/**/*.linux.test.ts`)),
  ]),
  ...assignTier('test', [
    defineTestStage('golden', 2, 'test/golden/**/!(*.long).test.ts'),
    defineTestStage('smoke', 1, `test/integration/{netns,interop}/@(${SMOKE_TESTS}).test.ts`),
  ]),
  ...assignTier('test-integration', [
    defineTestStage('simulation', 2, 'test/simulation/**/!(*.long).test.ts'),
    defineTestStage('fuzz', 2, 'test/fuzz/**/*.test.ts'),
    defineTestStage(
      'serial',
      1,
      `test/integration/contract/@(${SERIAL_TESTS.contract}).test.ts`,
      `test/integration/netns/@(${SERIAL_TESTS.netns}).test.ts`,
    ),
    defineTestStage('contract', 2, `test/integration/contract/!(${SERIAL_TESTS.contract}|*.long).test.ts`),
    // These tests mostly wait for protocol timers, so four run at a time.
    defineTestStage(
      'netns',
      4,
      `test/integration/netns/!(${SMOKE_TESTS}|${SERIAL_TESTS.netns}|*.long).test.ts`,
      `test/integration/interop/!(${SMOKE_TESTS}|*.long).test.ts`,
      'test/framework/{cluster,netns,routers}/**/*.test.ts',
    ),
    defineTestStage('apiserver', 2, 'test/integration/apiserver/!(*.long).test.ts'),
    defineTestStage('packaging', 1, 'test/packaging/!(*.long).test.ts'),
    defineTestStage('e2e', 1, 'test/e2e/!(*.long).test.ts'),
  ]),
  ...assignTier('test-all', [
    defineCheckStage('workflows', 'tools/lint-workflows'),
    defineTestStage('offline-long', 2, 'test/{golden,simulation}/**/*.long.test.ts'),
    defineTestStage('serial-long', 1, `test/integration/{contract,netns}/@(${SERIAL_TESTS.long}).long.test.ts`),
    defineTestStage('netns-long', 2, `test/integration/{contract,netns,interop}/!(${SERIAL_TESTS.long}).long.test.ts`),
    defineTestStage('apiserver-long', 2, 'test/integration/apiserver/*.long.test.ts'),
    defineTestStage('packaging-long', 1, 'test/packaging/*.long.test.ts'),
    defineTestStage('e2e-long', 1, 'test/e2e/*.long.test.ts'),
    defineTestStage('disruption', 1, 'test/e2e/disruption/**/*.test.ts'),
    { name: 'bench', counting: 'benchmarks', commands: [[process.execPath, 'test/bench/run.ts', '--brief']] },
  ]),
]

type StageWithoutTier = Omit<TestStage, 'tier'>

/** Returns the command that runs node:test with `args`, which are further flags and then files or globs. */
export function buildTestCommand(args: readonly string[]): readonly string[] {
  return [process.execPath, '--test', '--test-reporter=spec', `--test-timeout=${TEST_TIMEOUT_MS}`, ...args]
}

function findFiles(glob: string): readonly string[] {
  return globSync(glob, { cwd: ROOT }).toSorted()
}

function assignTier(tier: TestTier, stages: readonly StageWithoutTier[]): readonly TestStage[] {
  return stages.map((stage) => ({ ...stage, tier }))
}

function defineCheckStage(name: string, ...command: readonly string[]): StageWithoutTier {
  return { name, counting: 'one', commands: [command] }
}

/** Defines a stage that runs each test file in a separate process, `concurrency` at a time. */
function defineTestStage(name: string, concurrency: number, ...globs: readonly string[]): StageWithoutTier {
  return { name, counting: 'tests', commands: [buildTestCommand([`--test-concurrency=${concurrency}`, ...globs])] }
}

/**
 * Defines a stage with one process for each source directory, largest first, because starting a process takes longer
 * than most unit tests.
 */
function defineUnitStage(name: string, files: readonly string[]): StageWithoutTier {
  const groups = [...Map.groupBy(files, getTestGroup).values()].toSorted((a, b) => b.length - a.length)
  return {
    name,
    counting: 'tests',
    commands: groups.map((group) => buildTestCommand(['--test-isolation=none', ...group])),
  }
}

function getTestGroup(file: string): string {
  return /^src\/[^/]+(?=\/)/.exec(file)?.[0] ?? dirname(file)
}
