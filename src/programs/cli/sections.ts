// SPDX-License-Identifier: Apache-2.0
/** The screen of `status` and `fleet status`: sections with trouble first, and one line for each section without. */

import { printable } from '../daemon/text-table.ts'
import { EXIT, type Printout } from './exit.ts'
import { type Item, itemLines } from './finding-text.ts'
import { type Layout, wrapped } from './layout.ts'

/** `items` are what needs attention: a headline, and sentences about it. `rest` are lines about everything else. */
export type ScreenSection = Readonly<{
  title: string
  summary: string
  items: readonly Item[]
  rest?: readonly string[]
}>

const TITLE_WIDTH = 'CONFIGURATION'.length

/** Returns the screen, and status 1 if something needs attention. Text from the cluster cannot control the terminal. */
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

/** `1 warning`, `2 warnings`. */
export function count(number: number, what: string, plural = `${what}${what.endsWith('s') ? 'es' : 's'}`): string {
  return `${number} ${number === 1 ? what : plural}`
}
