// SPDX-License-Identifier: Apache-2.0
/**
 * A sentence for each of many names, as pages that fit into the message of a condition. Names share their sentence:
 *
 *   default/web, shop/cart: SENTENCE       a line for each sentence
 */
import { interleave } from './fair-share.ts'

/** Kubernetes allows 32,768 characters in a message. */
const LONGEST_PAGE = 32_000
const LONGEST_SENTENCE = 1000
/** A name has at most 127 characters, so a line always fits on a page. */
const NAMES_IN_LINE = 200
/** Enough for 10,000 Services of one speaker. What does not fit is left out, from the namespaces that have most. */
export const MOST_PAGES = 16

/** The pages for these sentences by name. Equal input in any order gives equal pages. */
export function toPages(sentences: Iterable<readonly [name: string, sentence: string]>): readonly string[] {
  const sorted = [...sentences].toSorted(([a], [b]) => (a < b ? -1 : 1))
  let pages = formatPages(sorted)
  if (pages.length <= MOST_PAGES) return pages
  const fair = interleave(sorted, ([name]) => name)
  while (pages.length > MOST_PAGES) {
    fair.length = Math.floor((fair.length * MOST_PAGES) / pages.length)
    pages = formatPages(fair)
  }
  return pages
}

function formatPages(sorted: readonly (readonly [name: string, sentence: string])[]): readonly string[] {
  const pages: string[] = []
  for (const [sentence, all] of Map.groupBy(sorted, ([, text]) => text)) {
    for (let at = 0; at < all.length; at += NAMES_IN_LINE) {
      const names = all.slice(at, at + NAMES_IN_LINE).map(([name]) => name)
      const line = `${names.join(', ')}: ${plain(sentence)}`
      const last = pages.at(-1)
      if (last !== undefined && last.length + line.length < LONGEST_PAGE) pages[pages.length - 1] = `${last}\n${line}`
      else pages.push(line)
    }
  }
  return pages
}

/** The sentences by name. The pages may come from anybody: what cannot be read is left out, and the rest is bounded. */
export function fromPages(pages: readonly string[]): Map<string, string> {
  const sentences = new Map<string, string>()
  for (const line of pages.slice(0, MOST_PAGES).flatMap((page) => page.slice(0, LONGEST_PAGE).split('\n'))) {
    const end = line.indexOf(': ')
    if (end <= 0) continue
    const sentence = plain(line.slice(end + 2))
    for (const name of line.slice(0, end).split(', ')) sentences.set(name, sentence)
  }
  return sentences
}

function plain(sentence: string): string {
  return sentence.slice(0, LONGEST_SENTENCE).replaceAll(/[\p{Cc}\p{Cf}]/gu, ' ')
}
