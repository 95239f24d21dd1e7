// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type TornMember, tornFindings } from './torn-ring.ts'

const direct = (name: string): TornMember => ({ name, state: 'alive' })
const relayed = (name: string): TornMember => ({ name, state: 'alive', detour: { way: 'relay', by: 'n3' } })
const watched = (name: string): TornMember => ({ name, state: 'suspect', detour: { way: 'watch' } })
const TORN =
  'error ringTorn: n1 and n2 reach each other only by the watch, so a restart or a drain gives addresses two owners'

/** Test cases: name, the other members as n2 sees them, and the expected findings without the common remediation. */
const CASES: readonly (readonly [string, readonly TornMember[], readonly string[]])[] = [
  ['reports nothing if all members are directly reachable', [direct('n1'), direct('n3')], []],
  ['leaves a member that responds only over TCP to another check', [{ ...direct('n1'), detour: { way: 'tcp' } }], []],
  [
    'warns about a member that is reachable only through a relay',
    [relayed('n1'), direct('n3')],
    ['warning speakerRelayed: n1 and n2 reach each other only through n3'],
  ],
  [
    'lists several blocked paths and relays in one warning',
    [relayed('n5'), relayed('n1'), direct('n4'), direct('n3')],
    ['warning speakerRelayed: n2 reaches n1 and n5 only through n3 and n4'],
  ],
  ['reports an error when the last relay dies', [relayed('n1'), { name: 'n3', state: 'dead' }], [TORN]],
  ['reports an error for a member that is reachable only by BFD', [watched('n1'), direct('n3')], [TORN]],
  ['ignores a relayed member that has left', [{ ...relayed('n1'), state: 'left' }, direct('n3')], []],
]

for (const [name, others, expected] of CASES) {
  test(`checkGossipPort ${name}`, () => {
    const found = tornFindings('n2', 7946, [direct('n2'), ...others])
    assert.deepEqual(
      found.map(({ severity, code, message }) => `${severity} ${code}: ${message}`),
      expected.map((start) => `${start}: open port 7946 (TCP and UDP) between these nodes`),
    )
  })
}
