// SPDX-License-Identifier: Apache-2.0
/** The screen of `fleet status`, and the titles of `status`: sections with trouble first, and one line for each section without. */
import { printable } from '../daemon/text-table.ts'
import { EXIT, type Printout } from './exit.ts'
import { type Layout, wrapped } from './layout.ts'

/** `items` are what needs attention: a headline, and sentences about it. `rest` are lines about everything else. */
export type ScreenSection = Readonly<{
  title: string
  summary: string
  items: readonly Item[]
  rest?: readonly string[]
}>
export type Item = Readonly<{
  head: string
  sentences: readonly string[]
}>

/** Most items of a section, so that all of it stays on one screen. */
const MOST_ITEMS = 8
const TITLE_WIDTH = 'CONFIGURATION'.length

/** Returns the screen, and status 1 if something needs attention. Text from the cluster cannot control the terminal. */
export function screenWith(headline: string, sections: readonly ScreenSection[], { width, paint }: Layout): Printout {
  const sorted = sections.toSorted((a, b) => Number(b.items.length > 0) - Number(a.items.length > 0))
  const texts = sorted.map(({ title, summary, items, rest = [] }) => {
    const shown = items
      .slice(0, MOST_ITEMS)
      .flatMap(({ head, sentences }) => [
        paint('bad', `  ${printable(head)}`),
        ...sentences.flatMap((sentence) => wrapped(printable(sentence), { width, indent: 6 })),
      ])
    const left = items.length - MOST_ITEMS
    const more = left > 0 ? [`  and ${left} more: -o json has all`] : []
    return [
      `${paint('title', title.padEnd(TITLE_WIDTH))}  ${summary}`.trimEnd(),
      ...shown,
      ...more,
      ...rest.map((line) => `  ${printable(line)}`),
    ]
  })
  return {
    text: `${[headline, '', ...texts.flat()].join('\n')}\n`,
    status: sections.some(({ items }) => items.length > 0) ? EXIT.refused : EXIT.fine,
  }
}

/** The title of a section, and its summary, which continues below itself if it is long. */
export function titleLine(title: string, summary: string, { width, paint }: Layout): string {
  const lines = wrapped(summary, { width, indent: TITLE_WIDTH + 2 })
  return `${paint('title', title.padEnd(TITLE_WIDTH))}  ${lines.join('\n').trimStart()}`.trimEnd()
}

/** `1 warning`, `2 warnings`. */
export function count(number: number, what: string): string {
  return `${number} ${what}${number === 1 ? '' : what.endsWith('s') ? 'es' : 's'}`
}
