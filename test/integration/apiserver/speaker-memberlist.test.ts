// SPDX-License-Identifier: Apache-2.0
import { test } from 'node:test'
import { runTestsWithHosts } from './run-with-netns-hosts.ts'

const CASES = {
  'speaker-memberlist-cases.ts':
    'speakers form a memberlist and fail over on real links, with and without the API server',
  'drain-cases.ts': 'the kubectl plugin drains, undrains and fails back a node',
}

for (const [file, what] of Object.entries(CASES)) {
  test(`with speakers in a memberlist and a real API server, ${what} (${file})`, () => runTestsWithHosts(file))
}
