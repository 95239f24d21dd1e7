// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { AddressConflictDetector, type ConflictDetectionResult } from './conflict-detector.ts'

const IP = '192.0.2.1'
const EXTERNAL_MAC = '02:00:00:00:00:ff'
const OTHER = '02:00:00:00:00:fe'
const MEMBER = '02:00:00:00:00:01'

/**
 * A step at a given time: the address is claimed or released, or a host sends a conflicting frame with the expected
 * result.
 */
type Step = readonly [atMs: number, what: string, verdict?: ConflictDetectionResult]

const SCENARIOS: Readonly<{ title: string; steps: readonly Step[]; frames: number | null }>[] = [
  {
    title: 'AddressConflictDetector does not report a single conflicting frame',
    steps: [
      [0, 'owned'],
      [9000, EXTERNAL_MAC, 'noted'],
    ],
    frames: 0,
  },
  {
    title: 'AddressConflictDetector does not report a second frame within 2 s',
    steps: [
      [0, 'owned'],
      [9000, EXTERNAL_MAC, 'noted'],
      [11_000, EXTERNAL_MAC, 'noted'],
    ],
    frames: 0,
  },
  {
    title: 'AddressConflictDetector reports a second frame after more than 2 s',
    steps: [
      [0, 'owned'],
      [9000, EXTERNAL_MAC, 'noted'],
      [11_001, EXTERNAL_MAC, 'report'],
    ],
    frames: 1,
  },
  {
    title: 'AddressConflictDetector tolerates frames from the previous owner for 2 s after a failover',
    steps: [
      [0, 'owned'],
      [1, EXTERNAL_MAC, 'noted'],
      [900, EXTERNAL_MAC, 'noted'],
      [2000, EXTERNAL_MAC, 'noted'],
    ],
    frames: 0,
  },
  {
    title: 'AddressConflictDetector reports a conflict once a minute and counts every frame',
    steps: [
      [0, 'owned'],
      [0, EXTERNAL_MAC, 'noted'],
      [3000, EXTERNAL_MAC, 'report'],
      [4000, EXTERNAL_MAC, 'noted'],
      [62_999, EXTERNAL_MAC, 'noted'],
      [63_000, EXTERNAL_MAC, 'report'],
    ],
    frames: 4,
  },
  {
    title: 'AddressConflictDetector detects an attacker that changes its MAC address in each frame',
    steps: [
      [0, 'owned'],
      [0, EXTERNAL_MAC, 'noted'],
      [1900, OTHER, 'noted'],
      [3000, '02:00:00:00:00:fd', 'report'],
      [3001, '02:00:00:00:00:fc', 'noted'],
    ],
    frames: 2,
  },
  {
    title: 'AddressConflictDetector ignores frames from memberlist members',
    steps: [
      [0, 'owned'],
      [0, MEMBER, 'ignored'],
      [9000, MEMBER, 'ignored'],
    ],
    frames: 0,
  },
  {
    title: 'AddressConflictDetector ignores an address that this node does not own',
    steps: [
      [0, EXTERNAL_MAC, 'ignored'],
      [9000, EXTERNAL_MAC, 'ignored'],
    ],
    frames: null,
  },
  {
    title: 'AddressConflictDetector disregards frames from before the address was reclaimed',
    steps: [
      [0, 'owned'],
      [0, EXTERNAL_MAC, 'noted'],
      [500, 'given'],
      [600, EXTERNAL_MAC, 'ignored'],
      [3000, 'owned'],
      [3100, EXTERNAL_MAC, 'noted'],
      [5000, EXTERNAL_MAC, 'noted'],
      [5101, EXTERNAL_MAC, 'report'],
    ],
    frames: 1,
  },
  {
    title: 'AddressConflictDetector clears the conflict of a released address',
    steps: [
      [0, 'owned'],
      [0, EXTERNAL_MAC, 'noted'],
      [3000, EXTERNAL_MAC, 'report'],
      [3001, 'given'],
      [3002, EXTERNAL_MAC, 'ignored'],
    ],
    frames: null,
  },
  {
    title: 'AddressConflictDetector keeps its state when an address is tracked twice',
    steps: [
      [0, 'owned'],
      [0, EXTERNAL_MAC, 'noted'],
      [2500, 'owned'],
      [2501, EXTERNAL_MAC, 'report'],
    ],
    frames: 1,
  },
]
for (const { title, steps, frames } of SCENARIOS) {
  test(title, () => {
    const detector = new AddressConflictDetector({ isMember: (mac) => mac === MEMBER })
    for (const [atMs, action, expectedResult] of steps) {
      if (action === 'owned') detector.track(IP)
      else if (action === 'given') detector.untrack(IP)
      else assert.equal(detector.observe({ ip: IP, mac: action, link: 'eth0' }, atMs), expectedResult, `${atMs} ms`)
    }
    assert.deepEqual([...detector.listCounts()], frames === null ? [] : [[IP, frames]])
  })
}

test('AddressConflictDetector.listActive returns confirmed conflicts of the last minute with their timestamps', () => {
  const detector = new AddressConflictDetector({ isMember: () => false })
  const claim = { ip: IP, mac: EXTERNAL_MAC, link: 'eth0' }
  detector.track(IP)
  detector.observe(claim, 1000)
  assert.deepEqual([...detector.listActive(1000)], [], 'once')
  detector.observe(claim, 4000)
  detector.observe({ ...claim, link: 'eth1' }, 5000)
  const expected = { ip: IP, mac: EXTERNAL_MAC, link: 'eth1', sinceMs: 1000, lastMs: 5000, count: 2 }
  assert.deepEqual([...detector.listActive(65_000)], [expected])
  assert.deepEqual([...detector.listActive(65_001)], [], 'the last frame is more than a minute old')
  detector.untrack(IP)
  assert.deepEqual([...detector.listActive(5000)], [], 'the address was released')
})

test('AddressConflictDetector reports no conflict for two conflicting ARP/NDP frames that are more than an hour apart', () => {
  const detector = new AddressConflictDetector({ isMember: () => false })
  const claim = { ip: IP, mac: EXTERNAL_MAC, link: 'eth0' }
  detector.track(IP)
  assert.deepEqual([detector.observe(claim, 1000), detector.observe(claim, 3_602_000)], ['noted', 'noted'])
  assert.equal(detector.observe(claim, 3_605_000), 'report')
})

test('AddressConflictDetector.listActive ignores a single frame long after an earlier conflict', () => {
  const detector = new AddressConflictDetector({ isMember: () => false })
  detector.track(IP)
  for (const atMs of [1000, 4000, 7_200_000]) detector.observe({ ip: IP, mac: EXTERNAL_MAC, link: 'eth0' }, atMs)
  assert.deepEqual([...detector.listActive(7_200_000)], [])
})
