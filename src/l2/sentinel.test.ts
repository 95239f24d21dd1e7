// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ConflictVerdict, Sentinel } from './sentinel.ts'

const IP = '192.0.2.1'
const STRANGER = '02:00:00:00:00:ff'
const OTHER = '02:00:00:00:00:fe'
const MEMBER = '02:00:00:00:00:01'

/**
 * A step at a given time: the address is claimed or released, or a host sends a conflicting frame with the expected
 * result.
 */
type Step = readonly [atMs: number, what: string, verdict?: ConflictVerdict]

const STORIES: [string, readonly Step[], frames: number | null][] = [
  [
    'AddressConflictDetector does not report a single conflicting frame',
    [
      [0, 'owned'],
      [9000, STRANGER, 'noted'],
    ],
    0,
  ],
  [
    'AddressConflictDetector does not report a second frame within 2 s',
    [
      [0, 'owned'],
      [9000, STRANGER, 'noted'],
      [11_000, STRANGER, 'noted'],
    ],
    0,
  ],
  [
    'AddressConflictDetector reports a second frame after more than 2 s',
    [
      [0, 'owned'],
      [9000, STRANGER, 'noted'],
      [11_001, STRANGER, 'report'],
    ],
    1,
  ],
  [
    'AddressConflictDetector tolerates frames from the previous owner for 2 s after a failover',
    [
      [0, 'owned'],
      [1, STRANGER, 'noted'],
      [900, STRANGER, 'noted'],
      [2000, STRANGER, 'noted'],
    ],
    0,
  ],
  [
    'AddressConflictDetector reports a conflict once a minute and counts every frame',
    [
      [0, 'owned'],
      [0, STRANGER, 'noted'],
      [3000, STRANGER, 'report'],
      [4000, STRANGER, 'noted'],
      [62_999, STRANGER, 'noted'],
      [63_000, STRANGER, 'report'],
    ],
    4,
  ],
  [
    'AddressConflictDetector detects an attacker that changes its MAC address in each frame',
    [
      [0, 'owned'],
      [0, STRANGER, 'noted'],
      [1900, OTHER, 'noted'],
      [3000, '02:00:00:00:00:fd', 'report'],
      [3001, '02:00:00:00:00:fc', 'noted'],
    ],
    2,
  ],
  [
    'AddressConflictDetector ignores frames from memberlist members',
    [
      [0, 'owned'],
      [0, MEMBER, 'ignored'],
      [9000, MEMBER, 'ignored'],
    ],
    0,
  ],
  [
    'AddressConflictDetector ignores an address that this node does not own',
    [
      [0, STRANGER, 'ignored'],
      [9000, STRANGER, 'ignored'],
    ],
    null,
  ],
  [
    'AddressConflictDetector disregards frames from before the address was reclaimed',
    [
      [0, 'owned'],
      [0, STRANGER, 'noted'],
      [500, 'given'],
      [600, STRANGER, 'ignored'],
      [3000, 'owned'],
      [3100, STRANGER, 'noted'],
      [5000, STRANGER, 'noted'],
      [5101, STRANGER, 'report'],
    ],
    1,
  ],
  [
    'AddressConflictDetector clears the conflict of a released address',
    [
      [0, 'owned'],
      [0, STRANGER, 'noted'],
      [3000, STRANGER, 'report'],
      [3001, 'given'],
      [3002, STRANGER, 'ignored'],
    ],
    null,
  ],
  [
    'AddressConflictDetector keeps its state when an address is tracked twice',
    [
      [0, 'owned'],
      [0, STRANGER, 'noted'],
      [2500, 'owned'],
      [2501, STRANGER, 'report'],
    ],
    1,
  ],
]
for (const [title, steps, frames] of STORIES) {
  test(title, () => {
    const sentinel = new Sentinel({ isMember: (mac) => mac === MEMBER })
    for (const [atMs, what, verdict] of steps) {
      if (what === 'owned') sentinel.owned(IP)
      else if (what === 'given') sentinel.released(IP)
      else assert.equal(sentinel.seen({ ip: IP, mac: what, link: 'eth0' }, atMs), verdict, `${atMs} ms`)
    }
    assert.deepEqual([...sentinel.counts()], frames === null ? [] : [[IP, frames]])
  })
}

test('AddressConflictDetector.listActive returns confirmed conflicts of the last minute with their timestamps', () => {
  const sentinel = new Sentinel({ isMember: () => false })
  const claim = { ip: IP, mac: STRANGER, link: 'eth0' }
  sentinel.owned(IP)
  sentinel.seen(claim, 1000)
  assert.deepEqual([...sentinel.active(1000)], [], 'once')
  sentinel.seen(claim, 4000)
  sentinel.seen({ ...claim, link: 'eth1' }, 5000)
  const expected = { ip: IP, mac: STRANGER, link: 'eth1', sinceMs: 1000, lastMs: 5000, count: 2 }
  assert.deepEqual([...sentinel.active(65_000)], [expected])
  assert.deepEqual([...sentinel.active(65_001)], [], 'the last frame is more than a minute old')
  sentinel.released(IP)
  assert.deepEqual([...sentinel.active(5000)], [], 'the address was released')
})

test('AddressConflictDetector does not report two frames that are more than an hour apart', () => {
  const sentinel = new Sentinel({ isMember: () => false })
  const claim = { ip: IP, mac: STRANGER, link: 'eth0' }
  sentinel.owned(IP)
  assert.deepEqual([sentinel.seen(claim, 1000), sentinel.seen(claim, 3_602_000)], ['noted', 'noted'])
  assert.equal(sentinel.seen(claim, 3_605_000), 'report')
})
