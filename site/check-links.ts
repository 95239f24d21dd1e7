// SPDX-License-Identifier: Apache-2.0
/**
 * Checks the built site. test/framework/doc-links.ts checks the Markdown as GitHub shows it; this check finds what
 * went wrong on the way to HTML, and also covers the navigation and the resources that a page loads.
 */

const ELEMENT_WITH_URL = /<(a|img|script|link)\b[^>]*? (?:href|src)="([^"]*)"/g
const ORIGIN = 'https://site.invalid'

/**
 * Returns a message for each link to a missing file or anchor, and for each resource on another server. `files` maps
 * every path below the output directory to its HTML, or to '' if it is not a page. `base` starts and ends with a slash.
 */
export function checkSiteLinks(files: ReadonlyMap<string, string>, base: string): string[] {
  const checkLink = (page: string, element: string, href: string): string | null => {
    if (href.startsWith('data:')) return null
    const url = new URL(href, ORIGIN + base + page)
    if (url.origin !== ORIGIN) return element === 'a' ? null : `loads ${href} from another server`
    const path = decodeURI(url.pathname).replace(/\/$/, '/index.html')
    const target = path.startsWith(base) ? files.get(path.slice(base.length)) : undefined
    if (target === undefined) return `links to ${href}, which does not exist`
    const anchor = decodeURIComponent(url.hash.slice(1))
    const hasAnchor = anchor === '' || target === '' || target.includes(` id="${anchor}"`)
    return hasAnchor ? null : `links to ${href}, but that page has no such heading`
  }
  // A broken link in the sidebar is on every page, and is reported once.
  const firstPageByProblem = new Map<string, string>()
  for (const [page, html] of files) {
    for (const [, element = '', href = ''] of html.matchAll(ELEMENT_WITH_URL)) {
      const problem = checkLink(page, element, href)
      if (problem !== null && !firstPageByProblem.has(problem)) firstPageByProblem.set(problem, page)
    }
  }
  return [...firstPageByProblem].map(([problem, page]) => `${page}: ${problem}`)
}
