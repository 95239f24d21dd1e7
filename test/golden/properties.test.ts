// SPDX-License-Identifier: Apache-2.0
/** Property tests of `metallb simulate` that must hold for any manifests. */
import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import * as fc from 'fast-check'
import { parseDocument } from 'yaml'
import { parseJsonLossless, runSimulate } from '../framework/run-simulate.ts'

const CONTRACT = join(import.meta.dirname, 'contract')
const scratch = mkdtempSync(join(tmpdir(), 'metallb-golden-'))
after(() => rmSync(scratch, { recursive: true }))

/** Excludes the case with duplicate objects, where the order is significant. */
const names = readdirSync(CONTRACT).filter((name) => name.endsWith('.yaml') && name !== 'twice.yaml')

/** Returns the objects of a manifest file, including the items of Lists. */
function readObjects(name: string): unknown[] {
  const chunks = readFileSync(join(CONTRACT, name), 'utf8').split(/^---$/m)
  return chunks.flatMap((chunk): unknown[] => {
    const value: unknown = parseDocument(chunk).toJS()
    return typeof value === 'object' && value !== null && 'items' in value && Array.isArray(value.items)
      ? value.items
      : [value]
  })
}

/**
 * Parses the output and blanks the file and line of each problem, the only values that depend on where an object is.
 */
function stripLocations(text: string): unknown {
  const value = parseJsonLossless(text)
  assert(typeof value === 'object' && value !== null && 'problems' in value && Array.isArray(value.problems))
  const problems = value.problems.map((problem: object) => ({ ...problem, file: '', line: 0 }))
  return { ...value, problems }
}

for (const name of names) {
  test(`simulate output for ${name} does not depend on the order of objects or their distribution over files`, async () => {
    const objects = readObjects(name)
    const expected = stripLocations((await runSimulate(join(CONTRACT, name))).text)
    const shuffled = fc.shuffledSubarray(objects, { minLength: objects.length })

    await fc.assert(
      fc.property(
        shuffled,
        fc.integer({ min: 0, max: objects.length }),
        fc.boolean(),
        async (list, cut, isReversed) => {
          const files = [list.slice(0, cut), list.slice(cut)].map((part, at) => {
            const file = join(scratch, `${at}.yaml`)
            writeFileSync(file, part.map((object) => JSON.stringify(object)).join('\n---\n'))
            return file
          })

          const found = await runSimulate((isReversed ? files.toReversed() : files).join(' '))
          assert.deepEqual(stripLocations(found.text), expected)
        },
      ),
      { numRuns: 20 },
    )
  })

  test(`simulate output for ${name} is canonical and deterministic`, async () => {
    const [one, two] = [await runSimulate(join(CONTRACT, name)), await runSimulate(join(CONTRACT, name))]
    assert.equal(one.text, two.text)

    const lists = ['services', 'pools'] as const
    const value = parseJsonLossless(one.text)
    assert(typeof value === 'object' && value !== null)
    assert.deepEqual(Object.keys(value), [
      'problems',
      'configured',
      'services',
      'pools',
      'changes',
      'ignored',
      'assumptions',
    ])

    for (const key of lists) {
      const list: unknown = Reflect.get(value, key)
      assert(Array.isArray(list))
      const keys: string[] = list.map(
        (entry: { namespace?: string; name: string }) => `${entry.namespace ?? ''}/${entry.name}`,
      )
      assert.deepEqual(keys, keys.toSorted())
    }
  })
}
