// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type TornMember, tornFindings } from './torn-ring.ts'

const direct = (name: string): TornMember => ({ name, state: 'alive' })
const relayed = (name: string): TornMember => ({ name, state: 'alive', detour: { way: 'relay', by: 'n3' } })
const watched = (name: string): TornMember => ({ name, state: 'suspect', detour: { way: 'watch' } })
const TORN =
  'error ringTorn: n1 and n2 reach each other only by the watch, so a restart or a drain gives addresses two owners'

/** Name, the other members as n2 knows them, and the findings without their last words. */
const CASES: readonly (readonly [string, readonly TornMember[], readonly string[]])[] = [
  ['all answer', [direct('n1'), direct('n3')], []],
  ['an answer by TCP is another finding', [{ ...direct('n1'), detour: { way: 'tcp' } }], []],
  ['one relay', [relayed('n1'), direct('n3')], ['warning speakerRelayed: n1 and n2 reach each other only through n3']],
  [
    'several closed paths and relays',
    [relayed('n5'), relayed('n1'), direct('n4'), direct('n3')],
    ['warning speakerRelayed: n2 reaches n1 and n5 only through n3 and n4'],
  ],
  ['the relay has just died', [relayed('n1'), { name: 'n3', state: 'dead' }], [TORN]],
  ['only the watch answers', [watched('n1'), direct('n3')], [TORN]],
  ['the member behind the relay has left', [{ ...relayed('n1'), state: 'left' }, direct('n3')], []],
]

for (const [name, others, expected] of CASES) {
  test(`a torn ring: ${name}`, () => {
    const found = tornFindings('n2', 7946, [direct('n2'), ...others])
    assert.deepEqual(
      found.map(({ severity, code, message }) => `${severity} ${code}: ${message}`),
      expected.map((start) => `${start}: open port 7946 (TCP and UDP) between these nodes`),
    )
  })
}
