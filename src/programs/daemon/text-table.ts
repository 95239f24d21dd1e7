// SPDX-License-Identifier: Apache-2.0

export type Row = readonly string[]

/**
 * Formats a section of CLI output: a title, an indented table with headers, and an empty line. Prints `none` instead of
 * the table if there are no rows.
 */
export function section(title: string, heads: Row, rows: readonly Row[]): string {
  if (rows.length === 0) return `${title}\n  none\n\n`
  return `${title}\n${aligned(heads, rows)
    .map((line) => `  ${line}\n`)
    .join('')}\n`
}

/**
 * Formats items as a table with aligned columns. `cells` maps each column header to a function that returns the cell
 * text for an item.
 */
export function columns<T>(items: readonly T[], cells: Readonly<Record<string, (item: T) => string>>): string {
  const rows = items.map((item) => Object.values(cells).map((cell) => cell(item)))
  return `${aligned(Object.keys(cells), rows).join('\n')}\n`
}

function aligned(heads: Row, rows: readonly Row[]): readonly string[] {
  const widths = heads.map((head, at) =>
    rows.reduce((most, row) => Math.max(most, (row[at] ?? '').length), head.length),
  )
  return [heads, ...rows].map((row) => {
    const cells = row.map((text, at) => printable(text).padEnd(widths[at] ?? 0))
    return cells.join('  ').trimEnd()
  })
}

/** Replaces the characters that a terminal would interpret, such as control characters and bidirectional text marks. */
export function printable(text: string): string {
  return text.replaceAll('\t', ' ').replaceAll(/[\p{Cc}\p{Cf}\u2028\u2029]/gu, '\u{fffd}')
}
