// SPDX-License-Identifier: Apache-2.0
/** Formats benchmark measurements for the terminal and for docs/dev/benchmarks.md. */
import type { Figure } from './figure.ts'

/**
 * The measurements of one benchmark run with its date and commit. `machine` describes the hardware and never contains a
 * hostname.
 */
export type Run = Readonly<{ date: string; commit: string; machine: string; figures: readonly Figure[] }>

const OF_RUNS = /(?:, )?(?:best|worst) of \d+ runs$/

const HEAD = `# Runs of the benchmarks

\`make bench\` and \`make bench-cluster\` measure these figures. With \`BENCH=--record\` they add a run to the top of this
page. Smaller figures are better. A run fails if a figure is above its bound. \`make test\` allows twice the bound,
because machines differ. Figures without a unit are ratios of two measurements in the same run, or counts.
`

/** Reports whether the measurement exceeds its threshold multiplied by `tolerance`. */
export function isBeyond({ value, bound }: Figure, tolerance: number): boolean {
  // Do not use `value > …`: a failed measurement (NaN) must also exceed the threshold.
  return bound !== null && !(value <= bound * tolerance)
}

/**
 * Reports whether the measurement counts events that must never happen (threshold 0), as opposed to a time that machine
 * load can inflate.
 */
function isPromise({ bound }: Figure): boolean {
  return bound === 0
}

/** Reports whether a measurement exceeds its threshold and could have done so because of other load on the machine. */
export function isWorthAnotherRun(figure: Figure, tolerance: number): boolean {
  return isBeyond(figure, tolerance) && !isPromise(figure)
}

/**
 * Merges the measurements of `runs` runs by keeping the smaller value of each. For a threshold of 0 it keeps the larger
 * value, because one violation is a failure.
 */
export function bestOf(before: readonly Figure[], after: readonly Figure[], runs: number): readonly Figure[] {
  return before.map((figure) => {
    const again = after.find(({ name }) => name === figure.name) ?? figure
    const { note = '', ...kept } = isPromise(figure)
      ? worse(figure, again)
      : figure.value <= again.value
        ? figure
        : again
    const words = note.replace(OF_RUNS, '')
    return {
      ...kept,
      note: `${words}${words === '' ? '' : ', '}${isPromise(figure) ? 'worst' : 'best'} of ${runs} runs`,
    }
  })
}

function worse(one: Figure, other: Figure): Figure {
  // A failed measurement (NaN) is the worst value.
  return one.value >= other.value || Number.isNaN(one.value) ? one : other
}

/** Formats the measurements as a terminal table, followed by the summary line that tools/test.ts parses. */
export function report(figures: readonly Figure[], tolerance: number): string {
  const width = Math.max(0, ...figures.map(({ name }) => name.length))
  const lines = figures.map((figure) => {
    const mark = isBeyond(figure, tolerance) ? '✖' : ' '
    const cells = [
      figure.name.padEnd(width),
      amount(figure.value, figure.unit).padStart(12),
      limit(figure).padStart(14),
    ]
    return `${mark} ${cells.join(' ')}${figure.note === undefined ? '' : `  ${figure.note}`}`
  })
  const bounded = figures.filter(({ bound }) => bound !== null)
  const beyond = bounded.filter((figure) => isBeyond(figure, tolerance)).length
  const rule = tolerance === 1 ? [] : [`(failing above ${tolerance} times the bound)`]
  return [...lines, ...rule, `${bounded.length - beyond} within bounds, ${beyond} beyond`, ''].join('\n')
}

/**
 * Returns the text of docs/dev/benchmarks.md with this run inserted above the earlier ones. `document` is '' if the
 * file does not exist yet.
 */
export function withRun(page: string, run: Run): string {
  const text = page === '' ? HEAD : page
  const newest = text.indexOf('\n## ')
  const at = newest < 0 ? text.length : newest + 1
  const older = text.slice(at)
  return `${text.slice(0, at).trimEnd()}\n\n${section(run)}${older === '' ? '' : `\n${older}`}`
}

function section({ date, commit, machine, figures }: Run): string {
  const rows = figures.map((figure) => `| ${figure.name} | ${amount(figure.value, figure.unit)} | ${limit(figure)} |`)
  return [`## ${date}, ${commit}`, '', machine, '', '| figure | measured | bound |', '|---|---|---|', ...rows, ''].join(
    '\n',
  )
}

function limit({ bound, unit }: Figure): string {
  return bound === null ? '–' : `≤ ${amount(bound, unit)}`
}

function amount(value: number, unit: string): string {
  const text = value.toLocaleString('en-US', precision(value))
  return unit === '' ? text : `${text} ${unit}`
}

/** Returns number format options for about three significant digits. */
function precision(value: number): Intl.NumberFormatOptions {
  if (value < 0.1) return { maximumSignificantDigits: 2 }
  const digits = Number.isInteger(value) || value >= 100 ? 0 : value >= 10 ? 1 : 2
  return { minimumFractionDigits: digits, maximumFractionDigits: digits }
}
