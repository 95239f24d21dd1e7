// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatRequestSummary, summarizeRequests } from './request-gaps.ts'

/** Requests are written as `<start in ms> <HTTP status>`. The window lasts from second 1 to second 9. */
const CASES: readonly Readonly<{ name: string; requests: readonly string[]; expected: string }>[] = [
  {
    name: 'reports no failure if every request gets a response',
    requests: ['1000 200', '1200 200', '1400 404'],
    expected: '3 requests, none failed',
  },
  { name: 'reports zero requests for an empty list', requests: [], expected: '0 requests, none failed' },
  {
    name: 'ignores requests outside the window',
    requests: ['999 0', '1000 200', '8999 200', '9000 0'],
    expected: '2 requests, none failed',
  },
  {
    name: 'measures the gap from the first failed request to the next response',
    requests: ['1000 200', '1200 0', '1400 0', '1600 200'],
    expected: '4 requests, 2 failed, longest gap 0.4 s',
  },
  {
    name: 'counts 5xx responses as failures',
    requests: ['1000 503', '1200 500', '2100 200'],
    expected: '3 requests, 2 failed, longest gap 1.1 s',
  },
  {
    name: 'reports the longest of several gaps even if the requests are out of order',
    requests: ['1000 200', '1400 200', '2600 200', '3000 200', '1200 0', '2000 0', '2200 0', '2800 0'],
    expected: '8 requests, 4 failed, longest gap 0.6 s',
  },
  {
    name: 'measures a gap that lasts until the last request',
    requests: ['1000 200', '1200 0', '4000 0', '8200 0'],
    expected: '4 requests, 3 failed, longest gap 7.0 s',
  },
]
for (const { name, requests, expected } of CASES) {
  test(`summarizeRequests ${name}`, () => {
    const samples = requests.map((line) => {
      const [startMs = 0, status = 0] = line.split(' ').map(Number)
      return { startMs, status }
    })
    assert.equal(formatRequestSummary(summarizeRequests(samples, 1000, 9000)), expected)
  })
}
