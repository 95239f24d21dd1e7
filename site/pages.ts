// SPDX-License-Identifier: Apache-2.0
/** Decides which Markdown files of the repository are pages of the site, and where each of them is published. */
import { posix } from 'node:path'

/** Pages whose path on the site is not their path below docs/. */
const MOVED_PAGES: Readonly<Record<string, string>> = {
  'docs/README.md': 'contents.md',
  'docs/dev/README.md': 'dev/index.md',
  'SECURITY.md': 'security.md',
  'CHANGELOG.md': 'changelog.md',
  'ARCHITECTURE.md': 'dev/architecture.md',
  'CONTRIBUTING.md': 'dev/contributing.md',
}

/** Returns true if the file, given relative to the repository root, is a page of the site. */
export function isPage(path: string): boolean {
  return Object.hasOwn(MOVED_PAGES, path) || /^docs\/.*\.md$/.test(path)
}

/** Returns the path of a page on the site, such as `guides/bgp.md` for `docs/guides/bgp.md`. */
export function getSitePath(path: string): string {
  return MOVED_PAGES[path] ?? path.replace(/^docs\//, '')
}

/** Returns the URL of a page without the site's base, such as `/guides/bgp.html`. */
export function getPageUrl(path: string): string {
  return `/${getSitePath(path)}`.replace(/\/index\.md$/, '/').replace(/\.md$/, '.html')
}

/** Returns true for the pages about developing the project, which have their own sidebar and are not searched. */
export function isDeveloperPage(path: string): boolean {
  return getSitePath(path).startsWith('dev/')
}

/** A link's target as a path relative to the repository root. `fragment` is empty or starts with `#`. */
export type LinkTarget = Readonly<{ path: string; fragment: string }>

/** Resolves a link in the file `from`. Returns null for an absolute URL and for a link within the page. */
export function resolveLink(from: string, href: string): LinkTarget | null {
  if (/^(?:[a-z]+:|\/\/|#)/.test(href)) return null
  const [file = '', anchor] = href.split('#')
  const path = posix.join(posix.dirname(from), decodeURI(file)).replace(/\/$/, '')
  return { path, fragment: anchor === undefined ? '' : `#${anchor}` }
}

/** Returns the anchor that GitHub and GitLab generate for the text of a heading. The site uses the same anchors. */
export function slugifyHeading(text: string): string {
  return text
    .toLowerCase()
    .replaceAll(/[^\p{L}\p{N}\s_-]/gu, '')
    .replaceAll(' ', '-')
}
