// SPDX-License-Identifier: Apache-2.0
/** Checks the navigation of the documentation site, and tests the parts of site/ that need no VitePress. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkSiteLinks } from '../../site/check-links.ts'
import { buildNavigation, listNavigationPaths, parseContents } from '../../site/navigation.ts'
import { getPageUrl, isPage } from '../../site/pages.ts'
import { REDIRECTS, renderRedirect } from '../../site/redirects.ts'
import { parseSiteSettings } from '../../site/settings.ts'
import { stripPromptsAndOutput } from '../../site/transcripts.ts'
import { CHECKOUT, checkNamedPages } from '../framework/doc-links.ts'
import { findViolations, listRepoFiles, readRepoFile } from '../framework/repo-files.ts'

const pages = listRepoFiles().filter(isPage)
const { user, developer } = buildNavigation(readRepoFile)
/** The site's header and sidebars link to these pages themselves. */
const ENTRY_PAGES = ['docs/index.md', 'docs/README.md', 'docs/dev/README.md']

test('docs/README.md or docs/dev/README.md lists every page exactly once, so that it is in the navigation', () => {
  const listed = [...ENTRY_PAGES, ...listNavigationPaths([...user, ...developer])]
  assert.deepEqual(
    pages.filter((page) => listed.filter((path) => path === page).length !== 1),
    [],
  )
})

test('the navigation for users has at most ten entries, and each section lists the pages of its folder', () => {
  assert.ok(user.length <= 10)
  const misplaced = user.flatMap(({ text, items }) =>
    listNavigationPaths(items).filter((path) => !path.startsWith(`docs/${text.toLowerCase()}/`)),
  )
  assert.deepEqual(misplaced, [])
})

test('no two pages have the same URL', () => assert.equal(new Set(pages.map(getPageUrl)).size, pages.length))

test('every redirect leads from a removed page to an existing page and heading', () => {
  assert.deepEqual(Object.keys(REDIRECTS).filter(CHECKOUT.exists), [])
  assert.deepEqual(checkNamedPages(Object.values(REDIRECTS), CHECKOUT), [])
})

test("renderRedirect sends the browser to the heading, below the site's base", () => {
  const html = renderRedirect('docs/guides/bgp.md#vrf', '/fork/')
  assert.ok(html.includes('<meta http-equiv="refresh" content="0; url=/fork/guides/bgp.html#vrf">'), html)
})

function findTemplateSyntax(_path: string, text: string): string[] {
  const prose = text.replaceAll(/^[ \t>]*```[\s\S]*?^[ \t>]*```|(`+)[\s\S]+?\1/gm, '')
  return prose.match(/\{\{|(?<!\\)<(?!https?:|br>)\/?[a-z][^>\n]*>/gi) ?? []
}

test('no page has an HTML tag or {{ outside code, which the site would compile as a Vue template', () => {
  assert.deepEqual(findViolations(findTemplateSyntax, isPage), [])
})

test('parseContents nests pages under sections and groups, and ignores other links', () => {
  const text = '# T\n[x](x.md)\n## A\n- [`One`](one.md): see [y](y.md).\n### G\n- [Two](../TWO.md)\n- [Dir](dir/)\n'
  const one = { text: 'One', path: 'docs/one.md', items: [] }
  const two = { text: 'Two', path: 'TWO.md', items: [] }
  assert.deepEqual(parseContents('docs/README.md', text), [{ text: 'A', items: [one, { text: 'G', items: [two] }] }])
})

test('parseContents takes a heading that is a link for a page beside the sections', () => {
  assert.deepEqual(parseContents('docs/README.md', '## A\n## [FAQ](faq.md)\n'), [
    { text: 'A', items: [] },
    { text: 'FAQ', path: 'docs/faq.md', items: [] },
  ])
})

const LINK_CASES: Readonly<{ name: string; html: string; expected: RegExp | null }>[] = [
  { name: 'a link to a heading', html: '<a href="/fork/#top">', expected: null },
  { name: 'a relative link to a file', html: '<a class="x" href="../files/a.txt">', expected: null },
  { name: 'a link to another site', html: '<a href="https://example.org/#x">', expected: null },
  { name: 'a missing page', html: '<a href="/fork/b.html">', expected: /does not exist/ },
  { name: 'a link without the base', html: '<a href="/index.html">', expected: /does not exist/ },
  { name: 'a missing heading', html: '<a href="/fork/#bottom">', expected: /no such heading/ },
  { name: 'a missing image', html: '<img src="a.svg">', expected: /does not exist/ },
  { name: 'a script from a CDN', html: '<script src="https://example.org/a.js">', expected: /another server/ },
]
for (const { name, html, expected } of LINK_CASES) {
  test(`checkSiteLinks ${expected === null ? 'accepts' : 'rejects'} ${name}`, () => {
    const files = { 'index.html': '<h1 id="top">', 'files/a.txt': '', 'guides/a.html': html }
    assert.match(checkSiteLinks(new Map(Object.entries(files)), '/fork/').join('\n'), expected ?? /^$/)
  })
}

test('parseSiteSettings has defaults, and normalizes the base and the repository URL', () => {
  assert.deepEqual(parseSiteSettings({ DOCS_REPOSITORY_URL: '' }), { base: '/', repositoryUrl: null })
  assert.deepEqual(parseSiteSettings({ DOCS_BASE: '/fork', DOCS_REPOSITORY_URL: 'https://example.org/a/b.git' }), {
    base: '/fork/',
    repositoryUrl: 'https://example.org/a/b',
  })
})

test('parseSiteSettings rejects a URL as the base, and an SSH address as the repository URL', () => {
  assert.throws(() => parseSiteSettings({ DOCS_BASE: 'https://example.org/' }), /DOCS_BASE.*expected a path/)
  assert.throws(() => parseSiteSettings({ DOCS_REPOSITORY_URL: 'git@example.org:a/b' }), /DOCS_REPOSITORY_URL/)
})

test('stripPromptsAndOutput keeps continuation lines, and drops prompts and output', () => {
  const transcript = '$ helm install \\\n    --wait\nSTATUS: costs 5$ a day\nrouter$ ip route\ndefault\n'
  assert.equal(stripPromptsAndOutput(transcript), 'helm install \\\n    --wait\nip route')
})
