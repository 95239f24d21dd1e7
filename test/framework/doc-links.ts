// SPDX-License-Identifier: Apache-2.0
/** Checks that every relative link in a Markdown file points to an existing file and heading. */
import { existsSync } from 'node:fs'
import { join, posix } from 'node:path'
import { slugifyHeading } from '../../site/pages.ts'
import { ROOT, readRepoFile } from './repo-files.ts'

const CODE_BLOCK = /^[ \t]*```[\s\S]*?^[ \t]*```/gm
const HEADING = /^#{1,6} (.+)$/gm
const LINK = /\]\(([^)\s]+)\)/g

/** Read access to the repository files that Markdown links may point to. */
export type RepoReader = Readonly<{ exists(path: string): boolean; read(path: string): string }>

/** The files of this checkout. */
export const CHECKOUT: RepoReader = { exists: (path) => existsSync(join(ROOT, path)), read: readRepoFile }

/** Returns the pages that a text names by their path from the repository root, such as `docs/faq.md#the-project`. */
export function listNamedPages(text: string): string[] {
  return text.match(/(?<![\w/.-])docs\/[\w/-]+\.md(?:#[\w-]+)?/g) ?? []
}

/** Returns a message for each of these pages whose file or heading does not exist. */
export function checkNamedPages(pages: readonly string[], repo: RepoReader): string[] {
  return pages.flatMap((page) => checkLinks('README.md', `[](${page})`, repo))
}

/** Returns a message for each relative link in a Markdown file whose target file or heading does not exist. */
export function checkLinks(docPath: string, text: string, repo: RepoReader): string[] {
  return extractRelativeLinks(text).flatMap((link) => {
    const [file = '', anchor] = link.split('#')
    const path = file === '' ? docPath : posix.join(posix.dirname(docPath), file)
    if (!repo.exists(path)) return [`links to ${link}, which does not exist`]
    if (anchor === undefined || !path.endsWith('.md')) return []
    const headings = extractHeadingAnchors(path === docPath ? text : repo.read(path))
    return headings.has(anchor) ? [] : [`links to ${link}, but ${path} has no such heading`]
  })
}

/** Returns the targets of the relative links in Markdown text, ignoring code blocks. */
function extractRelativeLinks(markdown: string): string[] {
  const links = [...markdown.replaceAll(CODE_BLOCK, '').matchAll(LINK)].map(([, link = '']) => link)
  return links.filter((link) => !/^[a-z]+:/.test(link))
}

/**
 * Returns the anchors that GitHub and GitLab generate for the headings of a Markdown file. Duplicate headings get a
 * numeric suffix.
 */
export function extractHeadingAnchors(markdown: string): ReadonlySet<string> {
  const anchors = new Set<string>()
  for (const [, heading = ''] of markdown.replaceAll(CODE_BLOCK, '').matchAll(HEADING)) {
    const name = slugifyHeading(heading.replaceAll(/\[([^\]]*)\]\([^)]*\)/g, '$1'))
    let [anchor, number] = [name, 0]
    while (anchors.has(anchor)) anchor = `${name}-${++number}`
    anchors.add(anchor)
  }
  return anchors
}
