// SPDX-License-Identifier: Apache-2.0
/**
 * Renders the sectioned output of `status` and `fleet status`. Sections with problems come first, and each healthy
 * section is summarized in one line.
 */

import { printable } from '../daemon/text-table.ts'
import { EXIT, type Printout } from './exit.ts'
import { type Item, itemLines } from './finding-text.ts'
import { type Layout, wrapped } from './layout.ts'

/**
 * One titled section of the `status` output. `items` are the problems that need attention, and `rest` are additional
 * informational lines.
 */
export type ScreenSection = Readonly<{
  title: string
  summary: string
  items: readonly Item[]
  rest?: readonly string[]
}>

const TITLE_WIDTH = 'CONFIGURATION'.length

/**
 * Renders the headline and sections of a status report, with exit code 1 if any section has a problem. Control
 * characters in text from the cluster are escaped.
 */
export function screenWith(headline: string, sections: readonly ScreenSection[], layout: Layout): Printout {
  const { width, paint } = layout
  const sorted = sections.toSorted((a, b) => Number(b.items.length > 0) - Number(a.items.length > 0))
  const lines = sorted.flatMap(({ title, summary, items, rest = [] }) => {
    const beside = wrapped(summary, { width, indent: TITLE_WIDTH + 2 })
      .join('\n')
      .trimStart()
    return [
      `${paint('title', title.padEnd(TITLE_WIDTH))}  ${beside}`.trimEnd(),
      ...itemLines(items, layout),
      ...rest.map((line) => `  ${printable(line)}`),
    ]
  })
  return {
    text: `${[headline, '', ...lines].join('\n')}\n`,
    status: sections.some(({ items }) => items.length > 0) ? EXIT.refused : EXIT.fine,
  }
}

/** Formats a number with a singular or plural noun, such as `1 warning` or `2 warnings`. */
export function count(number: number, what: string, plural = `${what}${what.endsWith('s') ? 'es' : 's'}`): string {
  return `${number} ${number === 1 ? what : plural}`
}
