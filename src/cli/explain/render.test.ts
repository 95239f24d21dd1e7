// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ExplainResponse } from '../../diagnostics/explain-response.ts'
import { loadErrorCodeDocs, parseErrorCodeDocs } from './error-code-docs.ts'
import { renderExplanation } from './render.ts'

const POOL_FULL_RESPONSE: ExplainResponse = {
  at: '2026-12-21T12:00:00.000Z',
  version: '1.0.0',
  kind: 'service',
  name: 'default/web',
  found: true,
  summary: 'it has no address: no available IPs: pool lan is full, with 2 of 2 in use',
  isUnhealthy: true,
  findings: [],
  code: 'poolExhausted',
  since: '2026-12-21T11:50:00Z',
  steps: [
    {
      title: 'Pools',
      facts: [
        { ok: false, subject: 'lan', text: 'pool lan is full' },
        { ok: null, subject: '', text: 'and 3 more' },
      ],
    },
  ],
  history: [{ at: '2026-12-21T11:50:00.123Z', message: 'Failed to allocate IP' }],
  remediation: {
    fix: "kubectl apply -f - <<'END'\nkind: IPAddressPool\nEND",
    message: 'Check the range first.\nVerified in a dry run: the Service then has 192.0.2.3, and node-1 announces it.',
    addresses: ['192.0.2.3'],
  },
}

const plain = { width: 72, paint: (_: unknown, text: string) => text }

test('renderExplanation prints the result, then the suggested fix, then the reasoning', () => {
  const text = renderExplanation(
    POOL_FULL_RESPONSE,
    ['The pools have no free address.', 'Add a range\nto the pool.'],
    plain,
  )
  assert.equal(
    text,
    `Service default/web has no address: no available IPs: pool lan is full,
with 2 of 2 in use (for 10 min).

SUGGESTED FIX
kubectl apply -f - <<'END'
kind: IPAddressPool
END
  Check the range first.
  Verified in a dry run: the Service then has 192.0.2.3, and node-1
  announces it.

POOLS
  ✗ lan: pool lan is full
    and 3 more

HISTORY
  2026-12-21 11:50:00 UTC  Failed to allocate IP
`,
  )
})

test('renderExplanation prints a cause once, and the advice for its code if there is no fix', () => {
  const message = 'pool lan is full'
  const response: ExplainResponse = {
    ...POOL_FULL_RESPONSE,
    headline: 'it has no address',
    findings: [{ code: 'poolExhausted', severity: 'error', message, fix: '' }],
    steps: [{ title: 'Pools', facts: [{ ok: false, subject: 'lan', text: message, restates: 'poolExhausted' }] }],
    remediation: null,
  }
  const text = renderExplanation(response, ['No address is free.', 'Add a range\nto the pool.'], plain)
  assert.equal(text.split(message).length - 1, 1)
  assert.match(
    text,
    /✗ lan: see the problem above \(poolExhausted\)\n.*ABOUT poolExhausted\n {2}No address is free\.\n\n {2}Add a range to the pool\.\n$/s,
  )
})

test('renderExplanation refers to the root cause that has replaced the finding which a fact restates', () => {
  const fact = { ok: false, subject: 'node-1', text: 'no advertisement', restates: 'noMatchingAdvertisement' } as const
  const response: ExplainResponse = {
    ...POOL_FULL_RESPONSE,
    code: 'unadvertisedPool',
    symptom: 'noMatchingAdvertisement',
    findings: [{ code: 'unadvertisedPool', severity: 'error', message: 'nothing advertises pool lan', fix: '' }],
    steps: [{ title: 'Layer 2', facts: [fact] }],
  }
  const text = renderExplanation({ ...response, remediation: null }, ['General advice for the symptom.'], plain)
  assert.match(text, /✗ node-1: see the problem above \(unadvertisedPool\)\n/)
  assert.doesNotMatch(text, /ABOUT|General advice/)
})

test('parseErrorCodeDocs splits the Markdown by error code and omits headings', () => {
  const markdown = '# A\n\n## `one`\n\nText.\n\nDo it.\n\n*IPAddressPool*\n\n## `two`\n\nMore.\n\n# B\n\nB.\n'
  assert.deepEqual(
    [...parseErrorCodeDocs(markdown)],
    [
      ['one', ['Text.', 'Do it.']],
      ['two', ['More.']],
    ],
  )
})

test('loadErrorCodeDocs finds docs/reference/errors.md in a source checkout', () => {
  assert.match(loadErrorCodeDocs().get('poolExhausted')?.join(' ') ?? '', /no free address\. Add a range/)
})
