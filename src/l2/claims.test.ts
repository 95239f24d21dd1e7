// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Claim, type ClaimChange, Claims } from './claims.ts'

const A = '192.0.2.1'
const B = '192.0.2.2'
const claim = (ip: string, interfaces: Claim['interfaces'] = 'all'): Claim => ({ ip, interfaces })
const change = (ip: string, before: Claim['interfaces'] | null, after: Claim['interfaces'] | null): ClaimChange => ({
  ip,
  before: before && claim(ip, before),
  after: after && claim(ip, after),
})

type Step = [service: string, claims: Claim[], changes: ClaimChange[]]
const STORIES: [string, Step[]][] = [
  [
    'ClaimedAddressTable reports the first claim of an address as a change',
    [['s', [claim(A)], [change(A, null, 'all')]]],
  ],
  [
    'ClaimedAddressTable reports no change for a repeated claim',
    [
      ['s', [claim(A)], [change(A, null, 'all')]],
      ['s', [claim(A)], []],
    ],
  ],
  [
    'ClaimedAddressTable reports the release of a claim',
    [
      ['s', [claim(A)], [change(A, null, 'all')]],
      ['s', [], [change(A, 'all', null)]],
    ],
  ],
  [
    'ClaimedAddressTable reports a release and a new claim when a Service changes its address',
    [
      ['s', [claim(A)], [change(A, null, 'all')]],
      ['s', [claim(B)], [change(A, 'all', null), change(B, null, 'all')]],
    ],
  ],
  [
    'ClaimedAddressTable keeps a shared address until the last Service releases it',
    [
      ['s', [claim(A)], [change(A, null, 'all')]],
      ['t', [claim(A)], []],
      ['s', [], []],
      ['t', [], [change(A, 'all', null)]],
    ],
  ],
  [
    'ClaimedAddressTable uses the union of the interfaces of Services that share an address',
    [
      ['s', [claim(A, ['eth0'])], [change(A, null, ['eth0'])]],
      ['t', [claim(A, ['eth1', 'eth0'])], [change(A, ['eth0'], ['eth0', 'eth1'])]],
      ['u', [claim(A)], [change(A, ['eth0', 'eth1'], 'all')]],
      ['u', [], [change(A, 'all', ['eth0', 'eth1'])]],
      ['t', [], [change(A, ['eth0', 'eth1'], ['eth0'])]],
    ],
  ],
  [
    'ClaimedAddressTable ignores the order of interfaces',
    [
      ['s', [claim(A, ['eth1', 'eth0'])], [change(A, null, ['eth0', 'eth1'])]],
      ['s', [claim(A, ['eth0', 'eth1'])], []],
    ],
  ],
  [
    'ClaimedAddressTable fully releases an address that one Service claimed twice',
    [
      ['s', [claim(A), claim(A)], [change(A, null, 'all')]],
      ['s', [], [change(A, 'all', null)]],
    ],
  ],
  ['ClaimedAddressTable reports no change when an unknown Service is removed', [['s', [], []]]],
]
for (const [name, steps] of STORIES) {
  test(name, () => {
    const claims = new Claims()
    for (const [service, wanted, expected] of steps) {
      assert.deepEqual(
        claims.set(service, wanted).toSorted((a, b) => a.ip.localeCompare(b.ip)),
        expected,
      )
    }
  })
}

test('ClaimedAddressTable iterates over each claimed address once', () => {
  const claims = new Claims()
  claims.set('s', [claim(A), claim(B, ['eth0'])])
  claims.set('t', [claim(A)])
  assert.deepEqual([...claims], [claim(A), claim(B, ['eth0'])])
})
