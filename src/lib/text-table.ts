// SPDX-License-Identifier: Apache-2.0

export type TableRow = readonly string[]

export type TableFormatter = Readonly<{
  /**
   * Formats items as a table with aligned columns. `cells` maps each column header to a function that returns the cell
   * text for an item.
   */
  formatTable: <T>(items: readonly T[], cells: Readonly<Record<string, (item: T) => string>>) => string
  /**
   * Formats a section of CLI output: a title, an indented table with headers, and an empty line. Prints `none` instead
   * of the table if there are no rows.
   */
  formatTableSection: (title: string, headers: TableRow, rows: readonly TableRow[]) => string
}>

/** Creates the table functions. `measureWidth` returns the number of terminal columns that a text takes. */
export function createTableFormatter(measureWidth: (text: string) => number): TableFormatter {
  return {
    formatTable(items, cells) {
      const rows = items.map((item) => Object.values(cells).map((cell) => cell(item)))
      return `${alignColumns([Object.keys(cells), ...rows], measureWidth).join('\n')}\n`
    },
    formatTableSection(title, headers, rows) {
      const lines = rows.length === 0 ? ['none'] : alignColumns([headers, ...rows], measureWidth)
      return `${title}\n${lines.map((line) => `  ${line}\n`).join('')}\n`
    },
  }
}

function alignColumns(rows: readonly TableRow[], measureWidth: (text: string) => number): readonly string[] {
  const measured = rows.map((row) => row.map(sanitizeForTerminal).map((text) => ({ text, width: measureWidth(text) })))
  const widths = (rows[0] ?? []).map((_, index) =>
    measured.reduce((max, row) => Math.max(max, row[index]?.width ?? 0), 0),
  )

  return measured.map((row) => {
    const cells = row.map(({ text, width }, index) => text + ' '.repeat((widths[index] ?? width) - width))
    return cells.join('  ').trimEnd()
  })
}

/** Replaces the characters that a terminal would interpret, such as control characters and bidirectional text marks. */
export function sanitizeForTerminal(text: string): string {
  return text.replaceAll('\t', ' ').replaceAll(/[\p{Cc}\p{Cf}\u2028\u2029]/gu, '\u{fffd}')
}
