// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { OperationalError } from '../lib/errors.ts'
import { getNestedString } from '../lib/unstructured.ts'
import { JsonLineScanner, JsonListScanner, MAX_OBJECT_BYTES, parseJsonItem } from './json-stream.ts'

type ScanResult = Readonly<{ items: unknown[]; resourceVersion: string; continueToken: string }>

/** Scans a list response that is split into chunks at the given offsets. */
function scanList(text: string | Buffer, cuts: readonly number[]): ScanResult {
  const scanner = new JsonListScanner()
  const items = splitAt(Buffer.from(text), cuts).flatMap((piece) => scanner.feed(piece).map(parseJsonItem))
  return { items, ...scanner.end() }
}

function splitAt(bytes: Buffer, cuts: readonly number[]): Buffer[] {
  const offsets = [0, ...cuts.toSorted((a, b) => a - b), bytes.length]
  return offsets.slice(1).map((end, index) => Buffer.from(bytes.subarray(offsets[index], end)))
}

const ITEMS = [{ metadata: { name: 'a' } }, { metadata: { name: 'ä€👍"\\\n' } }]
const META = { resourceVersion: '7', continue: 'next' }
const EXPECTED: ScanResult = { items: ITEMS, resourceVersion: '7', continueToken: 'next' }
const buildResult = (items: unknown[]): ScanResult => ({ items, resourceVersion: '', continueToken: '' })

const VALID_LIST_CASES: Readonly<{ name: string; text: string; expected: ScanResult }>[] = [
  {
    name: 'metadata before the items',
    text: JSON.stringify({ kind: 'ServiceList', metadata: META, items: ITEMS }),
    expected: EXPECTED,
  },
  {
    name: 'metadata after the items',
    text: JSON.stringify({ items: ITEMS, kind: 'ServiceList', metadata: META }),
    expected: EXPECTED,
  },
  {
    name: 'pretty-printed JSON',
    text: JSON.stringify({ kind: 'List', items: ITEMS, metadata: META }, null, 2),
    expected: EXPECTED,
  },
  { name: 'an empty items array', text: '{"metadata":{},"items":[]}', expected: buildResult([]) },
  { name: 'an items array with only whitespace', text: '{"items":[ \n ]}', expected: buildResult([]) },
  {
    name: 'null items, which is how Go encodes a nil slice',
    text: '{"items":null,"metadata":{}}',
    expected: buildResult([]),
  },
  {
    name: 'nested "items" keys that must be ignored',
    text: '{"metadata":{"items":[1]},"a":[{"items":[2]}],"items":[3]}',
    expected: buildResult([3]),
  },
  {
    name: '"items" as a string value',
    text: '{"kind":"items","a":["items",[1]],"items":[3]}',
    expected: buildResult([3]),
  },
  {
    name: 'an "items" key written with Unicode escapes',
    text: '{"\\u0069\\u0074\\u0065\\u006d\\u0073":[1]}',
    expected: buildResult([1]),
  },
  {
    name: 'brackets inside strings',
    text: '{"a":"[{","items":["]}",{"b":"\\\\"},"\\"]"]}',
    expected: buildResult([']}', { b: '\\' }, '"]']),
  },
  {
    name: 'items that are not objects',
    text: '{"items":[1,null,[[]],"x"]}',
    expected: buildResult([1, null, [[]], 'x']),
  },
  {
    name: 'a __proto__ key',
    text: '{"items":[{"__proto__":{"x":1}}]}',
    expected: buildResult([JSON.parse('{"__proto__":{"x":1}}')]),
  },
]
for (const { name, text, expected } of VALID_LIST_CASES) {
  test(`JsonListScanner parses a list with ${name}, split at every byte`, () => {
    const length = Buffer.byteLength(text)
    for (let cut = 0; cut <= length; cut++) assert.deepEqual(scanList(text, [cut]), expected)
    const all = Array.from({ length }, (_, index) => index)
    assert.deepEqual(scanList(text, all), expected)
  })
}

const INVALID_LIST_CASES: Readonly<{ name: string; text: string; code: string }>[] = [
  { name: 'nothing', text: '', code: 'malformed' },
  { name: 'an object without items', text: '{"kind":"Status","metadata":{}}', code: 'malformed' },
  { name: 'input truncated inside an item', text: '{"items":[{"a":1},{"b"', code: 'cut' },
  { name: 'input truncated inside a string', text: '{"a":"', code: 'cut' },
  { name: 'a top-level array', text: '[{"items":[1]}]', code: 'malformed' },
  { name: 'items that are an object instead of an array', text: '{"items":{"a":1}}', code: 'malformed' },
  { name: 'a duplicate items key', text: '{"items":[1],"items":[2]}', code: 'malformed' },
  {
    name: '100 spaces between the items key and its colon',
    text: `{"items"${' '.repeat(100)}:[1]}`,
    code: 'malformed',
  },
  { name: 'a missing comma', text: '{"items":[{} {}]}', code: 'malformed' },
  { name: 'two consecutive commas', text: '{"items":[1,,2]}', code: 'malformed' },
  { name: 'a trailing comma', text: '{"items":[1,]}', code: 'malformed' },
  { name: 'a mismatched bracket after the items', text: '{"items":[1}}', code: 'malformed' },
  { name: 'a mismatched bracket inside an item', text: '{"items":[{"a":1]]}', code: 'malformed' },
  { name: 'an extra closing bracket', text: '{"items":[]}}', code: 'malformed' },
  { name: 'trailing garbage', text: '{"items":[]} x', code: 'malformed' },
  { name: 'an HTML page', text: '<html>it works</html>', code: 'malformed' },
  { name: 'unterminated nesting', text: `{"items":[${'['.repeat(100_000)}`, code: 'cut' },
  {
    name: 'deep nesting in the envelope',
    text: `{"a":${'['.repeat(1000)}${']'.repeat(1000)},"items":[]}`,
    code: 'malformed',
  },
  { name: 'an oversized unterminated item', text: `{"items":["${'x'.repeat(MAX_OBJECT_BYTES)}`, code: 'tooLarge' },
  { name: 'an oversized item', text: `{"items":["${'x'.repeat(MAX_OBJECT_BYTES)}"]}`, code: 'tooLarge' },
  { name: 'an oversized unterminated envelope', text: `{"a":"${'x'.repeat(MAX_OBJECT_BYTES)}`, code: 'tooLarge' },
]
for (const { name, text, code } of INVALID_LIST_CASES) {
  test(`JsonListScanner rejects ${name} with code ${code}`, () => {
    for (const cuts of [[], [1], [text.length >> 1]]) {
      assert.throws(
        () => scanList(text, cuts),
        (thrown) => thrown instanceof OperationalError && 'code' in thrown.kind && thrown.kind.code === code,
      )
    }
  })
}

/** Returns the reference result from JSON.parse, or null if it rejects the text. */
function tryJsonParse(text: string): ScanResult | null {
  try {
    const { items, metadata } = JSON.parse(text)
    return {
      items: items === null ? [] : items,
      resourceVersion: metadata?.resourceVersion,
      continueToken: metadata?.continue,
    }
  } catch (thrown) {
    assert(thrown instanceof SyntaxError || thrown instanceof TypeError)
    return null
  }
}

function tryScanList(bytes: Buffer, cuts: readonly number[]): ScanResult | null {
  try {
    return scanList(bytes, cuts)
  } catch (thrown) {
    assert(thrown instanceof OperationalError)
    return null
  }
}

const cuts = fc.array(fc.nat(400), { maxLength: 12 })
const spaces = fc.constantFrom(0, 1, '\t', '\n')
const list = fc
  .record({ items: fc.array(fc.jsonValue({ maxDepth: 4 })), kind: fc.string(), extra: fc.jsonValue() })
  .chain((fields) => fc.shuffledSubarray(Object.entries({ ...fields, metadata: META }), { minLength: 4 }))
  .map((entries) => Object.fromEntries(entries))

test('JsonListScanner agrees with JSON.parse for any list, key order and chunk boundaries', async () => {
  await fc.assert(
    fc.property(list, spaces, cuts, (value, space, offsets) => {
      const text = JSON.stringify(value, null, space)
      const bytes = Buffer.from(text)
      const cutOffsets = offsets.map((offset) => offset % (bytes.length + 1))
      // Compare with the decoded bytes, because the JSON and UTF-8 round trip loses -0 and lone surrogates.
      assert.deepEqual(tryScanList(bytes, cutOffsets), tryJsonParse(bytes.toString()))
    }),
    { numRuns: 2000 },
  )
})

test('JsonListScanner rejects a list with one mutated byte exactly when JSON.parse does', async () => {
  const text = JSON.stringify({
    kind: 'ServiceList',
    metadata: META,
    items: [{ a: [1, 'x\\"'] }, {}],
    z: { items: [] },
  })
  const tokenArbitrary = fc.constantFrom('{', '}', '[', ']', ',', ':', '"', ' ', '1', '\\')

  await fc.assert(
    fc.property(fc.nat(text.length - 1), tokenArbitrary, fc.boolean(), cuts, (at, piece, replaces, offsets) => {
      const changed = text.slice(0, at) + piece + text.slice(at + Number(replaces))
      const expected = tryJsonParse(changed)
      // Valid JSON that is not a list is rejected for other reasons, which the invalid-list cases cover.
      if (expected && (typeof expected.resourceVersion !== 'string' || !Array.isArray(expected.items))) return

      const cutOffsets = offsets.map((offset) => offset % (changed.length + 1))
      const found = tryScanList(Buffer.from(changed), cutOffsets)
      if (expected === null) assert.equal(found, null, changed)
      else assert.deepEqual(found?.items, expected.items, changed)
    }),
    { numRuns: 5000 },
  )
})

test('JsonLineScanner returns complete lines for any chunk boundaries', async () => {
  const events = [{ type: 'ADDED', object: ITEMS[1] }, { type: 'BOOKMARK' }, { type: 'MODIFIED', object: ITEMS[0] }]
  const bytes = Buffer.from(`\n${events.map((event) => `${JSON.stringify(event)}\n`).join('\r\n')}{"type":"half`)
  await fc.assert(
    fc.property(fc.array(fc.nat(bytes.length)), (offsets) => {
      const scanner = new JsonLineScanner()
      const read = splitAt(bytes, offsets).flatMap((piece) => scanner.feed(piece).map(parseJsonItem))
      assert.deepEqual(read, events)
    }),
  )
})

test('JsonLineScanner throws when an unterminated line exceeds the size limit', () => {
  const scanner = new JsonLineScanner()
  const chunk = Buffer.alloc(2 ** 20, 'x')
  assert.throws(() => {
    for (let fed = 0; fed <= MAX_OBJECT_BYTES; fed += chunk.length) scanner.feed(chunk)
  }, OperationalError)
})

/** Scans the same objects as a list and as a watch stream, each split at the given offsets. */
function scanAsListAndWatch(objects: readonly string[], offsets: readonly number[]): readonly unknown[][] {
  const scanner = new JsonLineScanner()
  const lines = splitAt(Buffer.from(`${objects.join('\n')}\n`), offsets).flatMap((piece) => scanner.feed(piece))
  return [scanList(`{"items":[${objects.join(',')}]}`, offsets).items, lines.map(parseJsonItem)]
}

function measureDepth(value: unknown): number {
  return typeof value === 'object' && value !== null ? 1 + Math.max(0, ...Object.values(value).map(measureDepth)) : 0
}

test('JSON scanners drop only the excessively deep levels of an object, which a tenant can put into managedFields', async () => {
  const level = fc.constantFrom(['{"f:a":', '}'], ['[', ']'], ['{"]\\"}":[],"b":', ',"c":{}}'])
  await fc.assert(
    fc.property(level, fc.integer({ min: 190, max: 9000 }), cuts, ([open, close], depth, offsets) => {
      const deep = `${open.repeat(depth)}1${close.repeat(depth)}`
      const hostile = `{"first":${deep},"name":"hostile","second":${deep}}`
      for (const [read, next] of scanAsListAndWatch([hostile, '{"name":"next"}'], offsets)) {
        assert.equal(getNestedString(read, 'name'), 'hostile')
        assert.ok(measureDepth(read) <= 201)
        assert.deepEqual(next, { name: 'next' })
      }
    }),
    { numRuns: 30 },
  )
})

test('JSON scanners preserve brackets inside strings and many non-nested brackets', () => {
  const objects = [`"\\"${'['.repeat(5000)}${']'.repeat(5000)}"`, `[${'[{}],'.repeat(5000)}[]]`]
  const expected = objects.map((text): unknown => JSON.parse(text))
  assert.deepEqual(scanAsListAndWatch(objects, []), [expected, expected])
})

test('JSON scanners accept the largest object that etcd stores, even with every character escaped', () => {
  const chars = 1.5 * 2 ** 20
  for (const [read, next] of scanAsListAndWatch([`{"name":"${'\\u003c'.repeat(chars)}"}`, '{}'], [])) {
    assert.equal(getNestedString(read, 'name').length, chars)
    assert.deepEqual(next, {})
  }
})
