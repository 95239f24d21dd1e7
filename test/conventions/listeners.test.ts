// SPDX-License-Identifier: Apache-2.0
/** Checks that a second subscriber to an event of the speaker cannot silence the first. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isTest, listRepoFiles, readRepoFile } from '../framework/repo-files.ts'

const SPEAKER_SOURCE = /^src\/(?:speaker\/|features\/[^/]+\/speaker\/|l2\/responder).*\.ts$/
/** Matches a method such as `onChange` whose first statement assigns its only parameter. */
const REPLACING_METHOD = /\b(?:on[A-Z]\w*|listen)(?:: )?\((listener|callback|handler)\b.*\{\n.* = \1$/m

test("the speaker's parts add a listener, and never replace one", () => {
  const sources = listRepoFiles().filter((path) => SPEAKER_SOURCE.test(path) && !isTest(path))

  const replacing = sources.filter((path) => REPLACING_METHOD.test(readRepoFile(path)))

  assert.match('onChange(listener: () => void): void {\n  this.#notify = listener\n}', REPLACING_METHOD)
  assert.notEqual(sources.length, 0)
  assert.deepEqual(replacing, [], 'use `Listeners` from src/lib/listeners.ts')
})
