// SPDX-License-Identifier: Apache-2.0
/** Formats benchmark measurements for the terminal and for docs/dev/benchmarks.md and its CSV file. */
import type { Measurement } from './measurement.ts'

/**
 * The measurements of one benchmark run with its date and commit. `machine` describes the hardware and never contains a
 * hostname.
 */
export type BenchRun = Readonly<{ date: string; commit: string; machine: string; measurements: readonly Measurement[] }>

/** A longer note, such as the values of all runs, stands only in the CSV file. */
const MAX_PAGE_NOTE_LENGTH = 50

/** Reports whether the measurement exceeds its threshold. */
export function exceedsThreshold({ value, threshold }: Measurement): boolean {
  // Do not use `value > …`: a failed measurement (NaN) must also exceed the threshold.
  return threshold !== null && !(value <= threshold)
}

/**
 * Reports whether the measurement counts events that must never happen (threshold 0), as opposed to a time that machine
 * load can inflate.
 */
function isInvariant({ threshold }: Measurement): boolean {
  return threshold === 0
}

/** Reports whether a measurement exceeds its threshold and could have done so because of other load on the machine. */
export function shouldRerun(measurement: Measurement): boolean {
  return exceedsThreshold(measurement) && !isInvariant(measurement)
}

/**
 * Merges an odd number of runs by keeping the median of each measurement. For a threshold of 0 it keeps the worst value,
 * because one violation is a failure. A measurement that only the first run has stays as it is.
 */
export function mergeRuns(runs: readonly (readonly Measurement[])[]): readonly Measurement[] {
  return (runs[0] ?? []).map((first) => {
    const isRepeated = runs.slice(1).some((run) => run.some(({ name }) => name === first.name))
    if (!isRepeated) return first

    const missing = { ...first, value: Number.NaN }
    const sorted = runs
      .map((run) => run.find(({ name }) => name === first.name) ?? missing)
      .toSorted((a, b) => computeExcess(a) - computeExcess(b))
    const selected = sorted.at(isInvariant(first) ? -1 : Math.floor(runs.length / 2)) ?? missing
    return appendNote(selected, `${isInvariant(first) ? 'worst' : 'median'} of ${runs.length} runs`)
  })
}

/** Returns how far a value is above its threshold, which may differ between runs. A failed measurement is the worst. */
function computeExcess({ value, threshold }: Measurement): number {
  return Number.isNaN(value) ? Number.MAX_VALUE : value - (threshold ?? 0)
}

function appendNote(measurement: Measurement, text: string): Measurement {
  return { ...measurement, note: measurement.note ? `${measurement.note}, ${text}` : text }
}

/**
 * Formats the measurements as a terminal table, followed by the summary line that tools/test/stage-results.ts parses.
 */
export function formatReport(measurements: readonly Measurement[]): string {
  const width = Math.max(0, ...measurements.map(({ name }) => name.length))
  const lines = measurements.map((measurement) => {
    const mark = exceedsThreshold(measurement) ? '✖' : ' '
    const cells = [
      measurement.name.padEnd(width),
      formatAmount(measurement.value, measurement.unit).padStart(12),
      formatThreshold(measurement).padStart(14),
    ]
    return `${mark} ${cells.join(' ')}${measurement.note === undefined ? '' : `  ${measurement.note}`}`
  })
  const withThreshold = measurements.filter(({ threshold }) => threshold !== null)
  const failedCount = withThreshold.filter(exceedsThreshold).length
  return [...lines, `${withThreshold.length - failedCount} within bounds, ${failedCount} beyond`, ''].join('\n')
}

/**
 * Returns the text of docs/dev/benchmarks.md with these measurements in the rows that have their names. The page shows
 * only selected figures, so it gains no row.
 */
export function updateResultsPage(page: string, measurements: readonly Measurement[]): string {
  const rows = new Map(
    measurements.map((measurement) => {
      const { name, value, unit, note = '' } = measurement
      const result = note.length > MAX_PAGE_NOTE_LENGTH ? formatAmount(value, unit) : formatResult(measurement)
      return [name, `| ${name} | ${result} | ${formatThreshold(measurement)} |`]
    }),
  )

  return page.replaceAll(/^\| (.+?) \|.*$/gm, (row, name: string) => rows.get(name) ?? row)
}

/** Returns the text of docs/dev/benchmarks.csv with this run. Each figure replaces the row of its name, or is appended. */
export function updateResultsCsv(
  csv: string,
  { date, commit, machine, measurements }: BenchRun,
  command: string,
): string {
  const lines = csv.trimEnd().split('\n')
  const rows = new Map(lines.map((line) => [line.split('","')[0]?.slice(1), line]))

  for (const measurement of measurements) {
    const { name } = measurement
    const cells = [name, formatResult(measurement), formatThreshold(measurement), command, date, commit, machine]
    rows.set(name, cells.map((cell) => `"${cell}"`).join(','))
  }
  return [...rows.values(), ''].join('\n')
}

/** Formats the value of a measurement with its note. */
export function formatResult({ value, unit, note }: Measurement): string {
  return formatAmount(value, unit) + (note ? ` (${note})` : '')
}

/** Formats the bound of a measurement, or a dash if it has none. */
export function formatThreshold({ threshold, unit }: Measurement): string {
  return threshold === null ? '–' : `≤ ${formatAmount(threshold, unit)}`
}

/** Formats a value with about three significant digits and its unit. */
export function formatAmount(value: number, unit: string): string {
  const text = value.toLocaleString('en-US', selectPrecision(value))
  return unit === '' ? text : `${text} ${unit}`
}

/** Returns number format options for about three significant digits. */
function selectPrecision(value: number): Intl.NumberFormatOptions {
  if (value < 0.1) return { maximumSignificantDigits: 2 }
  const digits = Number.isInteger(value) || value >= 100 ? 0 : value >= 10 ? 1 : 2
  return { minimumFractionDigits: digits, maximumFractionDigits: digits }
}
