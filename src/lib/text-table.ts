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
      const headers = Object.keys(cells)
      const rows = items.map((item) => Object.values(cells).map((formatCell) => formatCell(item)))
      const lines = alignColumns([headers, ...rows], measureWidth)
      return `${lines.join('\n')}\n`
    },
    formatTableSection(title, headers, rows) {
      const lines = rows.length === 0 ? ['none'] : alignColumns([headers, ...rows], measureWidth)
      const indentedTable = lines.map((line) => `  ${line}\n`).join('')
      return `${title}\n${indentedTable}\n`
    },
  }
}

/** Returns one line per row, with each cell padded to the widest cell of its column. The first row is the header. */
function alignColumns(rows: readonly TableRow[], measureWidth: (text: string) => number): readonly string[] {
  const measureCell = (text: string) => ({ text, width: measureWidth(text) })
  const measuredRows = rows.map((row) => row.map(sanitizeForTerminal).map(measureCell))

  const [headers = []] = rows
  const columnWidths = headers.map((_, column) =>
    measuredRows.reduce((widest, row) => Math.max(widest, row[column]?.width ?? 0), 0),
  )

  return measuredRows.map((row) => {
    const paddedCells = row.map(({ text, width }, column) => {
      const columnWidth = columnWidths[column] ?? width
      return text + ' '.repeat(columnWidth - width)
    })
    return paddedCells.join('  ').trimEnd()
  })
}

/** Replaces the characters that a terminal would interpret, such as control characters and bidirectional text marks. */
export function sanitizeForTerminal(text: string): string {
  return text.replaceAll('\t', ' ').replaceAll(/[\p{Cc}\p{Cf}\u2028\u2029]/gu, '\u{fffd}')
}
