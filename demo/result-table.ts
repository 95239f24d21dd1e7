// SPDX-License-Identifier: Apache-2.0
/** Result of one demo step. `ms` is the duration of the step. */
export type StepResult = Readonly<{
  name: string
  observed: string
  ms: number
  outcome: 'ok' | 'FAILED' | 'skipped'
}>

/** Formats step results as a table with aligned columns. */
export function formatResultTable(rows: readonly StepResult[]): string {
  const cells = rows.map(({ name, observed, ms, outcome }) => [name, observed, ms.toFixed(0), outcome])
  const lines = [['step', 'observed', 'ms', ''], ...cells]
  const widths = [0, 1, 2, 3].map((column) => Math.max(...lines.map((line) => line[column]?.length ?? 0)))

  const rule = widths.map((width) => '-'.repeat(width))
  const aligned = [lines[0] ?? [], rule, ...cells].map((line) =>
    line.map((cell, column) => (column === 2 ? cell.padStart(widths[2] ?? 0) : cell.padEnd(widths[column] ?? 0))),
  )
  return aligned.map((line) => line.join('  ').trimEnd()).join('\n')
}
