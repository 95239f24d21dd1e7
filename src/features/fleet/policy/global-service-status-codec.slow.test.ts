// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { parseGlobalServiceStatus, serializeGlobalServiceStatus } from './global-service-status-codec.ts'

test('parseGlobalServiceStatus never throws on arbitrary input', async () => {
  const key = fc.constantFrom(
    'cluster',
    'members',
    'endpoints',
    'since',
    'health',
    'probeAt',
    'traffic',
    'rank',
    'code',
  )
  const value = fc.letrec((tie) => ({
    any: fc.oneof(
      { maxDepth: 4 },
      fc.constant('b'),
      fc.jsonValue(),
      fc.array(tie('any')),
      fc.dictionary(key, tie('any')),
    ),
  })).any

  const property = fc.property(fc.dictionary(key, value), (status) => {
    const parsed = parseGlobalServiceStatus(Object.assign({ cluster: 'b' }, status))
    if (parsed) {
      assert.deepEqual(
        parseGlobalServiceStatus(serializeGlobalServiceStatus(parsed))?.report.cluster,
        parsed.report.cluster,
      )
    }
  })

  await fc.assert(property, { numRuns: 1000 })
})
