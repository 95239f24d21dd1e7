// SPDX-License-Identifier: Apache-2.0
/** Derives the site's sidebars from docs/README.md and docs/dev/README.md, so that each list of pages exists once. */
import { resolveLink } from './pages.ts'

/** A heading with its entries, or a page. `path` is relative to the repository root. */
export type NavigationItem = Readonly<{ text: string; path?: string; items: NavigationItem[] }>

const ENTRY = /^(?:(#{2,3}|-) \[([^\]]+)\]\(([^)#]+\.md)\).*|(#{2,3}) (.+))$/gm

/**
 * Parses a table of contents. A `##` heading starts a section, a `###` heading starts a group within it, and each
 * list item or heading that begins with a link to a Markdown file is a page. Other text and links are left out.
 */
export function parseContents(path: string, markdown: string): NavigationItem[] {
  const sections: NavigationItem[] = []
  let parent: NavigationItem | undefined
  for (const [, marker, label = '', href, level, heading = ''] of markdown.matchAll(ENTRY)) {
    if (href !== undefined) {
      const target = resolveLink(path, href)
      const siblings = marker === '##' ? sections : parent?.items
      if (target !== null) siblings?.push({ text: label.replaceAll('`', ''), path: target.path, items: [] })
      continue
    }
    parent = { text: heading, items: [] }
    const siblings = level === '##' ? sections : sections.at(-1)?.items
    siblings?.push(parent)
  }
  return sections
}

/** Returns the paths of all pages below the items, in reading order. */
export function listNavigationPaths(items: readonly NavigationItem[]): string[] {
  return items.flatMap((item) => (item.path === undefined ? listNavigationPaths(item.items) : [item.path]))
}

/** The sections of both sidebars. */
export type Navigation = Readonly<{ user: NavigationItem[]; developer: NavigationItem[] }>

/** Builds both sidebars from the two tables of contents. */
export function buildNavigation(read: (path: string) => string): Navigation {
  const parse = (path: string) => parseContents(path, read(path))
  return { user: parse('docs/README.md'), developer: parse('docs/dev/README.md') }
}
