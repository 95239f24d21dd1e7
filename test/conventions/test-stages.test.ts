// SPDX-License-Identifier: Apache-2.0
/** Checks that every test runs regularly: each test file belongs to a stage, and a scheduled workflow runs each stage. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parse } from 'yaml'
import { findStages, TEST_STAGES, type TestStage } from '../../tools/test/test-stages.ts'
import { isTest, listRepoFiles, readRepoFile } from '../framework/repo-files.ts'

type Workflow = Readonly<{ jobs: { test: { strategy: { matrix: { stage: readonly string[] } } } } }>

const TEST_FILES = listRepoFiles().filter(isTest)
const isInMatrix = (path: string) => path.startsWith('test/matrix/')
const listFiles = (stages: readonly TestStage[]) => stages.flatMap(({ commands }) => commands.flat().filter(isTest))
const listNames = (stages: readonly TestStage[]) => stages.map(({ name }) => name)

test('make test-all runs each test file outside test/matrix/ exactly once', () => {
  // This stage repeats files of the stage `simulation` with other seeds.
  const stages = findStages('test-all').filter(({ name }) => name !== 'random-faults-new')

  assert.deepEqual(
    listFiles(stages).toSorted(),
    TEST_FILES.filter((path) => !isInMatrix(path)),
  )
})

test('make test-matrix runs each test file in test/matrix/', () => {
  const staged = new Set(listFiles(findStages('test-matrix')))
  assert.deepEqual(
    TEST_FILES.filter((path) => isInMatrix(path) && !staged.has(path)),
    [],
  )
})

test('make test-matrix names only test files that exist', () => {
  assert.deepEqual(
    listFiles(findStages('test-matrix')).filter((path) => !TEST_FILES.includes(path)),
    [],
  )
})

test('each stage has a command, so that none passes without running anything', () => {
  assert.deepEqual(listNames(TEST_STAGES.filter(({ commands }) => commands.length === 0)), [])
})

const SCHEDULED_WORKFLOWS = [
  { path: '.github/workflows/nightly.yaml', target: 'test-all' },
  { path: '.github/workflows/weekly.yaml', target: 'test-matrix' },
]
for (const { path, target } of SCHEDULED_WORKFLOWS) {
  test(`${path} runs each stage of make ${target}`, () => {
    const { jobs }: Workflow = parse(readRepoFile(path))
    assert.deepEqual(listNames(jobs.test.strategy.matrix.stage.flatMap(findStages)), listNames(findStages(target)))
  })
}
