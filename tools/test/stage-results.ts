// SPDX-License-Identifier: Apache-2.0
type StageCounts = Readonly<{ passed: number; failed: number }>
export type StageResult = Readonly<{ counts: StageCounts; problems: readonly string[] }>

/** How a stage's results are counted: from the node:test summary, or as one check per command based on its exit code. */
export type CountingMode = 'tests' | 'one'

/**
 * Evaluates a stage from its output and exit code. The stage failed if `failed` is not 0, which includes a missing
 * summary, no tests run, skipped tests, and a non-zero exit code without a counted failure.
 */
export function evaluateStageOutput(mode: CountingMode, output: string, code: number): StageResult {
  switch (mode) {
    case 'one':
      return buildResult({ passed: code === 0 ? 1 : 0, failed: code === 0 ? 0 : 1 }, code, [])
    case 'tests':
      return buildResult(parseTestCounts(output), code, findSkippedTests(output))
  }
}

/** Combines the results of a stage's commands. */
export function sumStageResults(results: readonly StageResult[]): StageResult {
  const sum = (count: keyof StageCounts) => results.reduce((total, { counts }) => total + counts[count], 0)
  return {
    counts: { passed: sum('passed'), failed: sum('failed') },
    problems: results.flatMap(({ problems }) => problems),
  }
}

function buildResult(counts: StageCounts | undefined, code: number, skippedProblems: readonly string[]): StageResult {
  const problems = [...skippedProblems]
  if (counts === undefined) problems.push('it exited without printing a summary')
  else if (counts.passed + counts.failed === 0) problems.push('it ran no tests')
  else if (code !== 0 && counts.failed === 0) problems.push(`it exited with status ${code}`)

  const { passed, failed } = counts ?? { passed: 0, failed: 0 }
  return { counts: { passed, failed: failed + problems.length }, problems }
}

function parseTestCounts(output: string): StageCounts | undefined {
  const tests = parseSummaryCount(output, 'tests')
  const passed = parseSummaryCount(output, 'pass')
  if (tests === undefined || passed === undefined) return undefined

  const notRun = (parseSummaryCount(output, 'skipped') ?? 0) + (parseSummaryCount(output, 'todo') ?? 0)
  return { passed, failed: tests - passed - notRun }
}

/** Reports skipped and todo tests, which this project forbids both locally and in CI. */
function findSkippedTests(output: string): string[] {
  return ['skipped', 'todo'].flatMap((name) => {
    const count = parseSummaryCount(output, name) ?? 0
    return count === 0 ? [] : [`${count} marked ${name}: every test has to run`]
  })
}

/** Returns N from the last `ℹ name N` line. A test may print such a line too, but node's summary comes last. */
function parseSummaryCount(output: string, name: string): number | undefined {
  const last = [...output.matchAll(new RegExp(`^ℹ ${name} (\\d+)$`, 'gm'))].at(-1)
  return last ? Number(last[1]) : undefined
}

/** Removes the lines of passed tests from test output, leaving what explains a failure. */
export function stripPassedTests(output: string): string {
  return output
    .split('\n')
    .filter((line) => !/^\s*[✔▶]/u.test(line))
    .join('\n')
}

/**
 * The first lines of an error state the expectation, and the last lines show the last observed state. The stack trace
 * and the repeated values that follow are omitted.
 */
const FIRST_LINES = 5
const LAST_LINES = 8

/**
 * Returns each failed test with the first and last lines of its error. Omits a test that failed only because its
 * subtests did.
 */
export function extractTestFailures(output: string): string[] {
  const lines = output.split('\n').map((line) => line.trim())
  return lines.flatMap((line, index) => {
    const location = /^test at (\S+?):\d+$/.exec(line)?.[1]
    if (location === undefined) return []

    // The line after the location has the test's title. The error follows, up to its stack trace or the next test.
    const after = lines.slice(index + 2)
    const end = after.findIndex((text) => /^(?:at |test at |✖)/u.test(text))
    const reason = (end < 0 ? after : after.slice(0, end)).filter((text) => text !== '')
    if (/subtests? failed/.test(reason[0] ?? '')) return []

    const isLong = reason.length > FIRST_LINES + LAST_LINES
    const shown = isLong ? [...reason.slice(0, FIRST_LINES), '…', ...reason.slice(-LAST_LINES)] : reason
    return [`${lines[index + 1]} ${location}`, ...shown.map((text) => `    ${text}`)]
  })
}
