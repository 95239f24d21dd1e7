// SPDX-License-Identifier: Apache-2.0

export type TableRow = readonly string[]

/**
 * Formats a section of CLI output: a title, an indented table with headers, and an empty line. Prints `none` instead of
 * the table if there are no rows.
 */
export function formatTableSection(title: string, headers: TableRow, rows: readonly TableRow[]): string {
  if (rows.length === 0) return `${title}\n  none\n\n`
  return `${title}\n${alignColumns(headers, rows)
    .map((line) => `  ${line}\n`)
    .join('')}\n`
}

/**
 * Formats items as a table with aligned columns. `cells` maps each column header to a function that returns the cell
 * text for an item.
 */
export function formatTable<T>(items: readonly T[], cells: Readonly<Record<string, (item: T) => string>>): string {
  const rows = items.map((item) => Object.values(cells).map((cell) => cell(item)))
  return `${alignColumns(Object.keys(cells), rows).join('\n')}\n`
}

function alignColumns(headers: TableRow, rows: readonly TableRow[]): readonly string[] {
  const widths = headers.map((header, index) =>
    rows.reduce((max, row) => Math.max(max, (row[index] ?? '').length), header.length),
  )
  return [headers, ...rows].map((row) => {
    const cells = row.map((text, index) => sanitizeForTerminal(text).padEnd(widths[index] ?? 0))
    return cells.join('  ').trimEnd()
  })
}

/** Replaces the characters that a terminal would interpret, such as control characters and bidirectional text marks. */
export function sanitizeForTerminal(text: string): string {
  return text.replaceAll('\t', ' ').replaceAll(/[\p{Cc}\p{Cf}\u2028\u2029]/gu, '\u{fffd}')
}
