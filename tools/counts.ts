// SPDX-License-Identifier: Apache-2.0
export type Counts = Readonly<{ passed: number; failed: number }>
export type Outcome = Readonly<{ counts: Counts; complaints: readonly string[] }>

/**
 * How a CI stage's results are counted: from the node:test summary, from the benchmark summary, or as one check based
 * on the exit code.
 */
export type Counting = 'tests' | 'figures' | 'one'

/**
 * Evaluates a CI stage from its output and exit code. The stage failed if `failed` is not 0, which includes a missing
 * summary, no tests run, skipped tests, and a non-zero exit code without a counted failure.
 */
export function outcomeOf(counting: Counting, output: string, code: number): Outcome {
  switch (counting) {
    case 'one':
      return judge({ passed: code === 0 ? 1 : 0, failed: code === 0 ? 0 : 1 }, code, [])
    case 'figures':
      return judge(figureCounts(output), code, [])
    case 'tests':
      return judge(testCounts(output), code, leftOut(output))
  }
}

/** Combines the results of a CI stage's commands. */
export function sumOf(outcomes: readonly Outcome[]): Outcome {
  const sum = (count: keyof Counts) => outcomes.reduce((total, { counts }) => total + counts[count], 0)
  return {
    counts: { passed: sum('passed'), failed: sum('failed') },
    complaints: outcomes.flatMap(({ complaints }) => complaints),
  }
}

function judge(counts: Counts | undefined, code: number, leftOuts: readonly string[]): Outcome {
  const complaints = [...leftOuts]
  if (counts === undefined) complaints.push('it ended without its closing lines')
  else if (counts.passed + counts.failed === 0) complaints.push('it ran nothing')
  else if (code !== 0 && counts.failed === 0) complaints.push(`it exited with status ${code}`)
  const { passed, failed } = counts ?? { passed: 0, failed: 0 }
  return { counts: { passed, failed: failed + complaints.length }, complaints }
}

function testCounts(output: string): Counts | undefined {
  const [tests, passed] = [closing(output, 'tests'), closing(output, 'pass')]
  const left = (closing(output, 'skipped') ?? 0) + (closing(output, 'todo') ?? 0)
  return tests === undefined || passed === undefined ? undefined : { passed, failed: tests - passed - left }
}

/** Reports skipped and todo tests, which this project forbids both locally and in CI. */
function leftOut(output: string): string[] {
  return ['skipped', 'todo'].flatMap((name) => {
    const count = closing(output, name) ?? 0
    return count === 0 ? [] : [`${count} marked ${name}: every test has to run`]
  })
}

function figureCounts(output: string): Counts | undefined {
  // Use the last summary, because a benchmark that is retried first prints the failed attempt.
  const line = [...output.matchAll(/^(\d+) within bounds, (\d+) beyond$/gm)].at(-1)
  return line ? { passed: Number(line[1]), failed: Number(line[2]) } : undefined
}

/** Returns N from the last `ℹ name N` line. A test may print such a line too, but node's summary comes last. */
function closing(output: string, name: string): number | undefined {
  const last = [...output.matchAll(new RegExp(`^ℹ ${name} (\\d+)$`, 'gm'))].at(-1)
  return last ? Number(last[1]) : undefined
}

/** Removes the lines of passed tests from test output, leaving what explains a failure. */
export function withoutPassed(output: string): string {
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
 * Returns each failed test with the first and last lines of its error. Wrapper tests that run other tests in a child
 * process are omitted, because the failed inner tests are listed.
 */
export function reasonsOf(output: string): string[] {
  const lines = output.split('\n').map((line) => line.trim())
  return lines.flatMap((line, index) => {
    const place = /^test at (\S+?):\d+$/.exec(line)?.[1]
    if (place === undefined) return []
    const after = lines.slice(index + 2)
    const end = after.findIndex((text) => /^(?:at |test at |✖)/u.test(text))
    const reason = (end < 0 ? after : after.slice(0, end)).filter((text) => text !== '')
    const isLong = reason.length > FIRST_LINES + LAST_LINES
    const shown = isLong ? [...reason.slice(0, FIRST_LINES), '…', ...reason.slice(-LAST_LINES)] : reason
    const isListed =
      /^(?:test at |✖)/u.test(after[end] ?? '') && /in (?:its sandbox|a namespace):$/.test(reason[0] ?? '')
    if (isListed || /subtests? failed/.test(reason[0] ?? '')) return []
    return [`${lines[index + 1]} ${place}`, ...shown.map((text) => `    ${text}`)]
  })
}
