// SPDX-License-Identifier: Apache-2.0
/** How the page names the state of a Service, and which Services a search finds. */
import type { ServiceRow, ServiceState } from '../../advice/status-document.ts'

export type PageTone = 'bad' | 'warn' | 'quiet' | 'fine'

/** A mark that differs in its form, not only in its colour. */
export const STATES: Readonly<Record<ServiceState, Readonly<{ word: string; mark: string; tone: PageTone }>>> = {
  pending: { word: 'no address', mark: '✕', tone: 'bad' },
  taken: { word: 'has a taken address', mark: '✕', tone: 'bad' },
  silent: { word: 'not announced', mark: '✕', tone: 'bad' },
  disputed: { word: 'others answer for it', mark: '✕', tone: 'bad' },
  elsewhere: { word: 'served by other clusters', mark: '○', tone: 'quiet' },
  refused: { word: 'change refused', mark: '!', tone: 'warn' },
  assigned: { word: 'has an address', mark: '○', tone: 'quiet' },
  announced: { word: 'announced', mark: '●', tone: 'fine' },
}

/** Those in which each word of the search occurs, in their order. */
export function found(services: readonly ServiceRow[], search: string): readonly ServiceRow[] {
  const words = search.toLowerCase().split(/\s+/).filter(Boolean)
  if (words.length === 0) return services
  return services.filter((row) => {
    const { service, addresses, pool, code, state, announcers } = row
    const nodes = announcers?.map(({ node }) => node) ?? []
    const text = [service, ...addresses, pool, code, STATES[state].word, ...nodes].join(' ').toLowerCase()
    return words.every((word) => text.includes(word))
  })
}

/** `1 Service`, `2,000 Services`. */
export function count(number: number, thing: string): string {
  return `${number.toLocaleString('en')} ${thing}${number === 1 ? '' : 's'}`
}
