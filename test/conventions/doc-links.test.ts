// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CHECKOUT, checkLinks, checkNamedPages, extractHeadingAnchors, listNamedPages } from '../framework/doc-links.ts'
import { findViolations } from '../framework/repo-files.ts'

const checkMarkdownLinks = (path: string, text: string) => checkLinks(path, text, CHECKOUT)

test('every relative link in the documentation points to an existing file and heading', () => {
  assert.deepEqual(
    findViolations(checkMarkdownLinks, (path) => path.endsWith('.md')),
    [],
  )
})

const checkMentionedPages = (_path: string, text: string) => checkNamedPages(listNamedPages(text), CHECKOUT)

test('every page that a message, an alert, the chart or a comment names exists, with its heading', () => {
  // These tests name pages that they invent, and the redirects name removed ones.
  const exempt = /\.(?:md|png)$|^(?:test\/conventions|tools\/generate)\/.*\.test\.ts$|^site\/redirects\.ts$/
  // The chart's README is read outside the repository, so it names pages instead of linking to them.
  const isChecked = (path: string) => !exempt.test(path) || path === 'deploy/helm/metallb/README.md'

  assert.deepEqual(findViolations(checkMentionedPages, isChecked), [])
})

const FILES: Readonly<Record<string, string>> = {
  'docs/a.md': '# One\n',
  'docs/b/c.md': '## `two`: a *thing*\n',
  'x.ts': '',
}
const FAKE_REPO = { exists: (path: string) => Object.hasOwn(FILES, path), read: (path: string) => FILES[path] ?? '' }
const CASES: Readonly<{ name: string; text: string; expected: string[] }>[] = [
  { name: 'links to existing files', text: '[c](b/c.md) ![x](../x.ts#L1)', expected: [] },
  { name: 'a link to a heading in another file', text: '[c](b/c.md#two-a-thing)', expected: [] },
  { name: 'a link to a heading in the same file', text: '# Here\n[h](#here)', expected: [] },
  { name: 'an external link', text: '[w](https://example.org/#x)', expected: [] },
  { name: 'a link to a missing file', text: '[d](b/d.md)', expected: ['links to b/d.md, which does not exist'] },
  {
    name: 'a link to a missing heading',
    text: '[c](b/c.md#three)',
    expected: ['links to b/c.md#three, but docs/b/c.md has no such heading'],
  },
  { name: 'a broken link inside a code block', text: '```md\n[d](d.md)\n```\n', expected: [] },
]
for (const { name, text, expected } of CASES) {
  test(`the check of links in the documentation ${expected.length === 0 ? 'accepts' : 'rejects'} ${name}`, () => {
    assert.deepEqual(checkLinks('docs/a.md', text, FAKE_REPO), expected)
  })
}

test('extractHeadingAnchors numbers duplicate headings and ignores code blocks', () => {
  assert.deepEqual([...extractHeadingAnchors('# A b\n## A b\n```sh\n# c\n```\n')], ['a-b', 'a-b-1'])
})
