// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { GlobalService } from './global-service.ts'
import { type Standing, whyServing } from './why.ts'

type Fields = Partial<Standing>
const FINE: Fields = {}
const FAILING: Fields = { flaw: 'failing', why: 'status 500' }

/**
 * Each case has the failback setting, the clusters that receive traffic, the members a, b, c, and the expected message.
 */
const CASES: readonly (readonly [GlobalService['failbackMs'], string, readonly Fields[], string])[] = [
  [0, 'abc', [FINE, FINE, FINE], 'a, b and c serve'],
  [0, 'a', [FINE, FINE, FINE], 'a serves; b and c stand by'],
  [0, 'b', [FAILING, FINE], 'b serves; a fails the health check (status 500)'],
  [0, 'c', [FAILING, { flaw: 'drained' }, FINE], 'c serves; a fails the health check (status 500); b is drained'],
  [0, 'b', [{ code: 'clusterUnreachable', ...FAILING }, FINE], 'b serves; a fails the health check (status 500)'],
  [0, 'b', [{ code: 'clusterUnreachable', flaw: 'unknown' }, FINE], 'b serves; a cannot be reached and may serve, too'],
  [0, '', [{ flaw: 'withoutEndpoints' }, { flaw: 'withoutEndpoints' }], 'no cluster serves; a and b have no endpoints'],
  [0, 'ab', [FAILING, FINE], 'b serves; a gets traffic, but fails the health check (status 500)'],
  ['manual', 'b', [FINE, FINE, FINE], 'b serves; a can serve again and waits for its failback; c stands by'],
  [60_000, 'b', [FINE, FINE], 'b serves; a can serve again and waits for its failback'],
  [0, 'a', [FINE, { code: 'clocksDiffer' }], 'a serves; b stands by'],
  [0, 'a', [FINE, { code: 'memberMissing', flaw: 'withoutEndpoints' }], 'a serves; b has no such Service'],
]
for (const [failbackMs, serving, members, expected] of CASES) {
  test(expected, () => {
    const standings = members.map((fields, index): Standing => {
      return { cluster: 'abc'[index] ?? '', flaw: null, why: '', code: null, ...fields }
    })
    assert.equal(whyServing({ address: null, isStrict: false, failbackMs }, serving.split(''), standings), expected)
  })
}
