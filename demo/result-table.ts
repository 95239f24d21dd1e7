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
  const header = ['step', 'observed', 'ms', '']
  const cells = rows.map(({ name, observed, ms, outcome }) => [name, observed, ms.toFixed(0), outcome])

  const widths = header.map((_, column) => Math.max(...[header, ...cells].map((line) => line[column]?.length ?? 0)))
  const rule = widths.map((width) => '-'.repeat(width))
  const alignCell = (cell: string, column: number) => {
    const width = widths[column] ?? 0
    return header[column] === 'ms' ? cell.padStart(width) : cell.padEnd(width)
  }

  return [header, rule, ...cells].map((line) => line.map(alignCell).join('  ').trimEnd()).join('\n')
}
