// SPDX-License-Identifier: Apache-2.0
/** Checks the project's rules for GitHub workflows. actionlint checks their syntax, in the stage `workflows`. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parse } from 'yaml'
import { listRepoFiles, readRepoFile } from '../framework/repo-files.ts'

type Step = Readonly<{ run?: string; uses?: string; with?: Readonly<Record<string, unknown>> }>
type Job = Readonly<{
  container?: Readonly<{ image: string }>
  steps?: readonly Step[]
  permissions?: Readonly<Record<string, string>>
}>
type Workflow = Readonly<{ permissions?: unknown; jobs: Readonly<Record<string, Job>> }>

const MAKEFILE = readRepoFile('Makefile')
const TARGETS = MAKEFILE.match(/^[a-z/-]+(?=:)/gm) ?? []
const AUDIT = 'npm audit --omit=dev'
const COMMANDS = new Set([...TARGETS.map((target) => `make ${target}`), 'npm ci --ignore-scripts && npm test', AUDIT])
const PATHS = listRepoFiles().filter((path) => path.startsWith('.github/workflows/'))
const GO_VERSION = readRepoFile('.go-version').trim()
const WORKFLOWS = PATHS.map((path): Workflow => parse(readRepoFile(path)))
const ALL_JOBS = WORKFLOWS.flatMap(({ jobs }) => Object.values(jobs))
const ALL_STEPS = ALL_JOBS.flatMap((job) => job.steps ?? [])

const listInputs = (action: string) =>
  ALL_STEPS.filter(({ uses }) => uses?.startsWith(`actions/${action}@`)).map((step) => step.with)

for (const path of PATHS) {
  const workflow: Workflow = parse(readRepoFile(path))
  const jobs = Object.values(workflow.jobs)
  const steps = jobs.flatMap((job) => job.steps ?? [])

  test(`${path} runs only targets of the Makefile, npm test or npm audit, and only GitHub's own actions`, () => {
    const others = steps.filter(({ run, uses }) =>
      run === undefined ? !uses?.startsWith('actions/') : !COMMANDS.has(run),
    )
    assert.deepEqual(others, [])
  })

  test(`${path} is read-only by default, and leaves no token in a checkout`, () => {
    assert.deepEqual(workflow.permissions, { contents: 'read' })
    for (const step of steps.filter(({ uses }) => uses?.startsWith('actions/checkout@'))) {
      assert.equal(step.with?.['persist-credentials'], false)
    }
  })

  test(`${path} fetches the history for each job whose tests build the released version`, () => {
    const upgradeJobs = jobs.filter((job) =>
      job.steps?.some(({ run = '' }) => /^make test-(?:integration|all)$/.test(run)),
    )
    for (const job of upgradeJobs) {
      const checkout = job.steps?.find(({ uses }) => uses?.startsWith('actions/checkout@'))
      assert.equal(checkout?.with?.['fetch-depth'], 0)
    }
  })

  test(`${path} allows user namespaces before it runs a tier of the tests`, () => {
    for (const job of jobs) {
      const commands = job.steps?.flatMap(({ run }) => run ?? []) ?? []
      const firstTier = commands.findIndex((command) => /^make test(?:-integration|-all|-matrix)?$/.test(command))
      if (firstTier !== -1) assert.equal(commands[firstTier - 1], 'make allow-user-namespaces')
    }
  })

  test(`${path} sets up Go in each job with a container`, () => {
    for (const job of jobs.filter(({ container }) => container)) {
      assert.ok(job.steps?.some(({ uses }) => uses?.startsWith('actions/setup-go@')))
    }
  })

  test(`${path} grants write permissions only to jobs that install no npm packages`, () => {
    const writers = jobs.filter(({ permissions = {} }) => Object.values(permissions).includes('write'))
    const commands = writers.flatMap((job) => job.steps ?? []).flatMap(({ run }) => run ?? [])
    assert.deepEqual(
      commands.filter((command) => !/^make (?:publish(?:-github|-npm)?|build\/node-version)$/.test(command)),
      [],
    )
  })
}

test('the workflows take the versions of Go and Node from files', () => {
  // A module can require a newer patch release of Go than the runner has.
  for (const inputs of listInputs('setup-go')) {
    assert.deepEqual(inputs, { 'go-version-file': '.go-version', 'check-latest': true, cache: false })
  }
  for (const inputs of listInputs('setup-node')) {
    assert.deepEqual(inputs, { 'node-version-file': 'build/node-version', 'package-manager-cache': false })
  }
})

test('the workflows use one container image, which brings no Go of its own', () => {
  const images = new Set(ALL_JOBS.flatMap(({ container }) => container?.image ?? []))

  assert.deepEqual([...images], ['buildpack-deps:bookworm'])
})

test('the workflows use one version of each action', () => {
  const actions = new Set(ALL_STEPS.flatMap(({ uses }) => uses?.replace('/restore@', '@') ?? []))
  const names = [...actions].map((action) => action.split('@')[0])

  assert.deepEqual(names, [...new Set(names)])
})

test('the Go modules and the dev container have the Go of .go-version', () => {
  const modules = listRepoFiles().filter((path) => path.endsWith('/go.mod'))

  for (const path of [...modules, '.devcontainer/devcontainer.json']) {
    assert.equal(/(?:^go |golang:)(\d+\.\d+)/m.exec(readRepoFile(path))?.[1], GO_VERSION, path)
  }
})

test("the release publishes to npm with the job's identity, and no workflow uses a stored secret", () => {
  const { jobs }: Workflow = parse(readRepoFile('.github/workflows/release.yaml'))

  assert.equal(jobs['npm']?.permissions?.['id-token'], 'write')
  assert.ok(jobs['npm']?.steps?.some(({ uses }) => uses?.startsWith('actions/setup-node@')))
  for (const path of PATHS) assert.doesNotMatch(readRepoFile(path), /\bsecrets\./, path)
})

test('the weekly workflow audits the runtime dependencies', () => {
  const { jobs }: Workflow = parse(readRepoFile('.github/workflows/weekly.yaml'))
  assert.equal(jobs['audit']?.steps?.at(-1)?.run, AUDIT)
})

test("the weekly workflow compares this project with MetalLB's latest release", () => {
  const { jobs }: Workflow = parse(readRepoFile('.github/workflows/weekly.yaml'))
  assert.deepEqual(jobs['compare-metallb']?.steps?.at(-1), { run: 'make compare-metallb' })
})

test("the scripts behind the workflows' targets run no install scripts of npm packages", () => {
  for (const path of ['Makefile', 'tools/third-party/install', 'deploy/image/build-step']) {
    assert.doesNotMatch(readRepoFile(path), /^[^#\n]*(?:npm|"\$@") (?:ci|install)\b(?!.*--ignore-scripts)/m, path)
  }
})

test('the weekly workflow has a step for each benchmark target of the Makefile', () => {
  const { jobs }: Workflow = parse(readRepoFile('.github/workflows/weekly.yaml'))
  assert.deepEqual(
    jobs['bench']?.steps?.flatMap(({ run }) => run ?? []),
    [...COMMANDS].filter((command) => command.startsWith('make bench')),
  )
})
