// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { createScratchDirectory } from '../framework/apiserver/scratch-directory.ts'

const RUNNER_FILES = ['run.ts', 'bench-scale.ts', 'bench-subprocess.ts', 'describe-run.ts', 'report.ts']
const BENCHMARK_IMPORTS = "import fs from 'node:fs'\nimport { isRowSelected } from './bench-scale.ts'"
const RESULTS_DOCUMENT = 'docs/dev/benchmarks.md'
const TABLE_HEAD = ['| figure | measured | bound |', '|---|---|---|']

/** Runs `run.ts --record` in a scratch repository, whose benchmarks are given as the bodies of their functions. */
function recordBenchmarks(benchmarks: Readonly<Record<string, string>>, rows: readonly string[]) {
  const root = createScratchDirectory('bench')
  const write = (path: string, text: string, mode = 0o644) => {
    mkdirSync(dirname(join(root, path)), { recursive: true })
    writeFileSync(join(root, path), text, { mode })
  }

  for (const file of RUNNER_FILES) cpSync(join(import.meta.dirname, file), join(root, 'test/bench', file))
  for (const [name, body] of Object.entries(benchmarks)) {
    write(`test/bench/${name}.bench.ts`, `${BENCHMARK_IMPORTS}\nexport async function bench() { ${body} }`)
  }
  write('package.json', '{"type": "module"}')
  write('bin/git', '#!/bin/sh\n', 0o755) // The runner asks Git for the commit.
  write('docs/dev/benchmarks.csv', 'figure\n')
  write(RESULTS_DOCUMENT, [...TABLE_HEAD, ...rows, ''].join('\n'))

  const env = { PATH: join(root, 'bin') }
  const result = spawnSync(process.execPath, ['test/bench/run.ts', '--record'], { cwd: root, env, encoding: 'utf8' })

  const lines = readFileSync(join(root, RESULTS_DOCUMENT), 'utf8').trimEnd().split('\n')
  return { ...result, rows: lines.slice(TABLE_HEAD.length) }
}

const returnFigure = (name: string, value: number) =>
  `return ${JSON.stringify([{ name, value, unit: 'MB', threshold: 10 }])}`
const formatOldRow = (name: string) => `| ${name} | 9 MB | ≤ 10 MB |`

test('the benchmark runner names a crashed benchmark and fails, but prints and records the figures of the others', () => {
  const benchmarks = { a: returnFigure('a', 1), b: "process.kill(process.pid, 'SIGKILL')", c: returnFigure('c', 3) }

  const { status, stdout, stderr, rows } = recordBenchmarks(benchmarks, ['a', 'b', 'c'].map(formatOldRow))

  assert.match(stdout, /^ +a +1 MB .*\n +c +3 MB /)
  assert.equal(stderr, '✖ b.bench.ts failed with SIGKILL before it reported its figures\n')
  assert.equal(status, 1)
  assert.deepEqual(rows, ['| a | 1 MB | ≤ 10 MB |', formatOldRow('b'), '| c | 3 MB | ≤ 10 MB |'])
})

test('the benchmark runner prints the first run of a benchmark that crashes when it is repeated, but does not record it', () => {
  const missThenCrash = `fs.mkdirSync('fails-the-second-time'); ${returnFigure('a', 11)}`

  const { status, stdout, stderr, rows } = recordBenchmarks({ a: missThenCrash }, [formatOldRow('a')])

  assert.match(stdout, /^a\.bench\.ts, first run only:\n✖ a +11 MB /)
  assert.match(stderr, /^✖ a\.bench\.ts failed with status 1 before it reported its figures$/m)
  assert.equal(status, 1)
  assert.deepEqual(rows, [formatOldRow('a')])
})

test('the benchmark runner repeats only the rows that missed their bounds, if the benchmark can select rows', () => {
  const figures = [
    { name: 'a (slow)', value: 11, unit: 'MB', threshold: 10 },
    { name: 'a', value: 1, unit: 'MB', threshold: 10 },
  ]
  const benchmark = `return ${JSON.stringify(figures)}.filter(({ name }) => isRowSelected(name))`

  const { stdout } = recordBenchmarks({ a: benchmark }, [])

  assert.match(stdout, /^✖ a \(slow\) +11 MB +≤ 10 MB +median of 3 runs\n +a +1 MB +≤ 10 MB\n/)
})
