// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'

/** Replaces a passage as `String.replace` does, and fails if the text does not change. */
export function replaceOrFail(text: string, from: string | RegExp, to: string): string {
  const result = text.replace(from, to)
  assert.notEqual(result, text, `the text does not contain ${String(from)}`)
  return result
}
