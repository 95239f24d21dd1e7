// SPDX-License-Identifier: Apache-2.0
/** A node:test reporter that fails a run in which no test was selected. Node itself counts each such file as passed. */
import { resolve } from 'node:path'
import type { TestEvent } from 'node:test/reporters'

/** Yields an error message and sets the exit status if `events` has no result of a test. */
// oxlint-disable-next-line import/no-default-export -- node:test loads the default export of a reporter
export default async function* reportEmptyRun(events: AsyncIterable<TestEvent>): AsyncGenerator<string> {
  let hasResult = false
  for await (const event of events) {
    if (event.type === 'test:fail') hasResult = true
    if (event.type !== 'test:pass') continue
    const { name, file, details } = event.data
    // A result that is named after its file stands for the file itself, not for a test.
    if (details.type !== 'suite' && resolve(name) !== file) hasResult = true
  }

  if (hasResult) return
  process.exitCode = 1
  yield 'test: no test was selected; check that the files are *.test.ts files, and that the pattern matches a title in them\n'
}
