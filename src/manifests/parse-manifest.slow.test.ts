// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runToCompletion } from '../lib/steps.ts'
import { parseManifestFile } from './parse-manifest.ts'

const OPTIONS = { namespace: 'metallb-system', allowForeignDocuments: true }
const parseText = (text: string) =>
  runToCompletion(parseManifestFile({ file: 'a.yaml', bytes: Buffer.from(text) }, OPTIONS))

/** Each line of a comment is two tokens, and the cheapest way to reach the limit of two million. */
const buildComments = (tokens: number) => '#\n'.repeat(tokens / 2)
const SERVICE = '{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {type: LoadBalancer}}\n'

test('parseManifestFile warns about an unrelated document that is too large, and reads the next one', () => {
  const { entries, problems } = parseText(`${buildComments(2_000_002)}---\n${SERVICE}`)

  assert.equal(entries.length, 1)
  assert.partialDeepStrictEqual(problems, [{ severity: 'warning', code: 'tooLarge' }])
})

test('parseManifestFile applies the limit on tokens to each item of a List', () => {
  const { entries, problems } = parseText(`kind: List\nitems:\n${`- ${SERVICE}${buildComments(2000)}`.repeat(1100)}`)

  assert.deepEqual([entries.length, problems], [1100, []])
})

test('parseManifestFile refuses the rest of a file that has far more documents than objects would fit into it', () => {
  const { entries, problems, broken } = parseText(`${'a\n---\n'.repeat(10_000)}${SERVICE}`)

  assert.deepEqual([entries, broken], [[], true])
  assert.partialDeepStrictEqual(problems, [{ severity: 'error', code: 'tooLarge', line: 20_001 }])
})

test('parseManifestFile reads any number of the shortest objects', () => {
  const { entries, problems } = parseText('{apiVersion: v1,kind: Node,metadata: {name: a}}\n---\n'.repeat(10_001))

  assert.deepEqual([entries.length, problems], [10_001, []])
})

const LONG_LISTS = [
  { name: 'JSON', text: JSON.stringify({ kind: 'List', items: Array.from({ length: 10_001 }, () => ({})) }) },
  { name: 'YAML', text: `kind: List\nitems:\n${'- {}\n'.repeat(10_001)}` },
]
for (const { name, text } of LONG_LISTS) {
  test(`parseManifestFile counts the items of a ${name} List as documents, before it reads any of them`, () => {
    const steps = parseManifestFile({ file: 'a.yaml', bytes: Buffer.from(text) }, OPTIONS)

    const first = steps.next()

    assert.partialDeepStrictEqual(first, { done: true, value: { problems: [{ code: 'tooLarge' }] } })
  })
}

test('parseManifestFile adds up the items of several Lists', () => {
  const list = JSON.stringify({ kind: 'List', items: Array.from({ length: 6000 }, () => ({})) })

  assert.partialDeepStrictEqual(parseText(`${list}\n---\n${list}`).problems, [{ code: 'tooLarge', line: 3 }])
})
