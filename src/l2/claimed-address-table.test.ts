// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type AddressClaim, type AddressClaimChange, ClaimedAddressTable } from './claimed-address-table.ts'

const A = '192.0.2.1'
const B = '192.0.2.2'
const buildClaim = (ip: string, interfaces: AddressClaim['interfaces'] = 'all'): AddressClaim => ({ ip, interfaces })
const buildChange = (
  ip: string,
  before: AddressClaim['interfaces'] | null,
  after: AddressClaim['interfaces'] | null,
): AddressClaimChange => ({
  ip,
  before: before && buildClaim(ip, before),
  after: after && buildClaim(ip, after),
})

const ALL_AND_NAMED: AddressClaim = { ip: A, interfaces: 'all', namedInterfaces: ['eth0', 'eth1'] }

type Step = [service: string, claims: AddressClaim[], changes: AddressClaimChange[]]
const SCENARIOS: Readonly<{ name: string; steps: Step[] }>[] = [
  {
    name: 'ClaimedAddressTable reports the first claim of an address as a change',
    steps: [['s', [buildClaim(A)], [buildChange(A, null, 'all')]]],
  },
  {
    name: 'ClaimedAddressTable reports no change for a repeated claim',
    steps: [
      ['s', [buildClaim(A)], [buildChange(A, null, 'all')]],
      ['s', [buildClaim(A)], []],
    ],
  },
  {
    name: 'ClaimedAddressTable reports the release of a claim',
    steps: [
      ['s', [buildClaim(A)], [buildChange(A, null, 'all')]],
      ['s', [], [buildChange(A, 'all', null)]],
    ],
  },
  {
    name: 'ClaimedAddressTable reports a release and a new claim when a Service changes its address',
    steps: [
      ['s', [buildClaim(A)], [buildChange(A, null, 'all')]],
      ['s', [buildClaim(B)], [buildChange(A, 'all', null), buildChange(B, null, 'all')]],
    ],
  },
  {
    name: 'ClaimedAddressTable keeps a shared address until the last Service releases it',
    steps: [
      ['s', [buildClaim(A)], [buildChange(A, null, 'all')]],
      ['t', [buildClaim(A)], []],
      ['s', [], []],
      ['t', [], [buildChange(A, 'all', null)]],
    ],
  },
  {
    name: 'ClaimedAddressTable uses the union of the interfaces of Services that share an address',
    steps: [
      ['s', [buildClaim(A, ['eth0'])], [buildChange(A, null, ['eth0'])]],
      ['t', [buildClaim(A, ['eth1', 'eth0'])], [buildChange(A, ['eth0'], ['eth0', 'eth1'])]],
      ['u', [buildClaim(A)], [{ ip: A, before: buildClaim(A, ['eth0', 'eth1']), after: ALL_AND_NAMED }]],
      ['u', [], [{ ip: A, before: ALL_AND_NAMED, after: buildClaim(A, ['eth0', 'eth1']) }]],
      ['t', [], [buildChange(A, ['eth0', 'eth1'], ['eth0'])]],
    ],
  },
  {
    name: 'ClaimedAddressTable reports a change of only the named interfaces',
    steps: [
      ['s', [ALL_AND_NAMED], [{ ip: A, before: null, after: ALL_AND_NAMED }]],
      ['s', [buildClaim(A)], [{ ip: A, before: ALL_AND_NAMED, after: buildClaim(A) }]],
    ],
  },
  {
    name: 'ClaimedAddressTable ignores the order of interfaces',
    steps: [
      ['s', [buildClaim(A, ['eth1', 'eth0'])], [buildChange(A, null, ['eth0', 'eth1'])]],
      ['s', [buildClaim(A, ['eth0', 'eth1'])], []],
    ],
  },
  {
    name: 'ClaimedAddressTable fully releases an address that one Service claimed twice',
    steps: [
      ['s', [buildClaim(A), buildClaim(A)], [buildChange(A, null, 'all')]],
      ['s', [], [buildChange(A, 'all', null)]],
    ],
  },
  { name: 'ClaimedAddressTable reports no change when an unknown Service is removed', steps: [['s', [], []]] },
]
for (const { name, steps } of SCENARIOS) {
  test(name, () => {
    const claims = new ClaimedAddressTable()
    for (const [service, wanted, expected] of steps) {
      assert.deepEqual(
        claims.set(service, wanted).toSorted((a, b) => a.ip.localeCompare(b.ip)),
        expected,
      )
    }
  })
}

test("the Layer 2 responder's address table iterates over each announced address once", () => {
  const claims = new ClaimedAddressTable()
  claims.set('s', [buildClaim(A), buildClaim(B, ['eth0'])])
  claims.set('t', [buildClaim(A)])
  assert.deepEqual([...claims], [buildClaim(A), buildClaim(B, ['eth0'])])
})
