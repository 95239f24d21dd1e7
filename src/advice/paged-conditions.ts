// SPDX-License-Identifier: Apache-2.0
/** Long lists in a speaker's ConfigurationState: the conditions `metallb.io/CODE`, `metallb.io/CODE2` and so on. */
import { MOST_PAGES, toPages } from '../lib/named-lines.ts'
import { conditionOf } from '../lib/object.ts'
import { textAt } from '../lib/unchecked.ts'
import type { Finding } from './finding.ts'
import { CONDITION_PREFIX } from './node-codes.ts'

/** The conditions that say these sentences by name; none for an empty list. */
export function pagedFindings(code: string, sentences: Parameters<typeof toPages>[0]): readonly Finding[] {
  return toPages(sentences).map((message, at) => ({ code: pageCode(code, at), severity: 'warning', message, fix: '' }))
}

/** The pages of this code in a ConfigurationState, for `fromPages`. */
export function pagesIn(state: unknown, code: string): readonly string[] {
  const pages: string[] = []
  while (pages.length < MOST_PAGES) {
    const page = textAt(conditionOf(state, `${CONDITION_PREFIX}${pageCode(code, pages.length)}`), 'message')
    if (page === '') break
    pages.push(page)
  }
  return pages
}

function pageCode(code: string, at: number): string {
  return at === 0 ? code : `${code}${at + 1}`
}
