// SPDX-License-Identifier: Apache-2.0
/**
 * Compares this version with the released one, which it reads from Git's history. The two must have different numbers,
 * and the released version's references to the documentation must still lead somewhere.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { test } from 'node:test'
import manifest from '../../package.json' with { type: 'json' }
import { isDeveloperPage, isPage } from '../../site/pages.ts'
import { REDIRECTS } from '../../site/redirects.ts'
import { CHECKOUT, checkNamedPages, listNamedPages } from '../framework/doc-links.ts'
import { ROOT, readRepoFile } from '../framework/repo-files.ts'

const RELEASED_COMMIT = readRepoFile('test/released-commit').trim()

/** The chart, the programs, the examples, and the scripts that users run. */
const SHIPPED_FILES = ['deploy', 'bin', 'src', 'examples', 'tools/quickstart', 'tools/install-plugin']
const NOT_SHIPPED_FILES = [':!*.test.ts', ':!src/*README.md', ':!examples/*README.md']

/** Users see the comments of the chart's values, but not those of the TypeScript and C sources. */
const isSourceComment = (line: string) => /^\s*(?:\/\/|\/?\*)/.test(line)

function runGit(...args: readonly string[]): string[] {
  // CI may run as a user who does not own the checkout.
  const output = execFileSync('git', ['-c', 'safe.directory=*', ...args], { cwd: ROOT, encoding: 'utf8' })
  return output.trimEnd().split('\n')
}

// The version is the default tag of the images. With the same tag, an upgrade would replace no Pod.
test('the version differs from that of the released commit', () => {
  const released = JSON.parse(runGit('show', `${RELEASED_COMMIT}:package.json`).join(''))

  assert.notEqual(manifest.version, released.version, 'set the next version, as docs/dev/release.md describes')
})

test('every page for users that the released chart or programs name keeps its path and its heading', () => {
  const lines = runGit('grep', '-h', '-I', 'docs/', RELEASED_COMMIT, '--', ...SHIPPED_FILES, ...NOT_SHIPPED_FILES)
  const shownText = lines.filter((line) => !isSourceComment(line)).join('\n')
  const pages = new Set(listNamedPages(shownText).filter((page) => !isDeveloperPage(page)))

  assert.ok(pages.has('docs/reference/errors.md'))
  assert.deepEqual(checkNamedPages([...pages], CHECKOUT), [])
})

const releasedPages = runGit('ls-tree', '-r', '--name-only', RELEASED_COMMIT).filter(isPage)
const removedPages = releasedPages.filter((page) => !isDeveloperPage(page) && !CHECKOUT.exists(page))

test('every runbook keeps its path, because the released alerts link to it', () => {
  assert.deepEqual(
    removedPages.filter((page) => page.startsWith('docs/runbooks/')),
    [],
  )
})

test('every other released page for users still exists, or has a redirect in site/redirects.ts', () => {
  assert.ok(releasedPages.includes('docs/index.md'))
  assert.deepEqual(
    removedPages.filter((page) => !Object.hasOwn(REDIRECTS, page)),
    [],
  )
})
