// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DuplicateAddressProbeSchedule } from './duplicate-address-probe-schedule.ts'

const IP = '10.0.0.1'
const HOLDER = '02:00:00:00:00:01'
const NEXT = '02:00:00:00:00:02'
const STEP_MS = 10

type Case = Readonly<{
  name: string
  /** The time windows in milliseconds during which a host replies, each with its MAC address. */
  replies: readonly (readonly [fromMs: number, toMs: number, mac: string])[]
  /** When the address is expected to be considered free. */
  freeMs: number
  /** The time of each probe, followed by `all` for a broadcast or by the last byte of the destination MAC address. */
  expectedProbes: string
}>

const CASES: readonly Case[] = [
  {
    name: 'DuplicateAddressProbeSchedule considers an address free after two unanswered probes',
    replies: [],
    freeMs: 100,
    expectedProbes: '0 all, 50 all',
  },
  {
    name: 'DuplicateAddressProbeSchedule considers an address in use if a host replies only to the second probe',
    replies: [[50, 60, HOLDER]],
    freeMs: 1100,
    expectedProbes: '0 all, 50 all, 100 01, 600 all',
  },
  {
    name: 'DuplicateAddressProbeSchedule probes the holder by unicast and frees the address after it stops replying',
    replies: [[0, 700, HOLDER]],
    freeMs: 2050,
    expectedProbes: '0 all, 50 01, 550 01, 1050 01, 1550 all',
  },
  {
    name: 'DuplicateAddressProbeSchedule follows an address that another host takes over',
    replies: [
      [0, 700, HOLDER],
      [1000, 2000, NEXT],
    ],
    freeMs: 3050,
    expectedProbes: '0 all, 50 01, 550 01, 1050 01, 1550 all, 2050 02, 2550 all',
  },
]

for (const { name, replies, freeMs, expectedProbes } of CASES) {
  test(name, () => {
    const schedule = new DuplicateAddressProbeSchedule(50)
    schedule.start(IP, 0)
    const probes: string[] = []
    let nowMs = 0
    for (; schedule.has(IP) && nowMs < 10_000; nowMs += STEP_MS) {
      for (const { ip, to } of schedule.takeDue(nowMs, 10)) {
        probes.push(`${nowMs} ${to?.slice(-2) ?? 'all'}`)
        for (const [fromMs, toMs, mac] of replies) {
          if (nowMs >= fromMs && nowMs < toMs && (to === null || to === mac)) schedule.recordReply(ip, mac)
        }
      }
    }
    assert.deepEqual([probes.join(', '), nowMs - STEP_MS], [expectedProbes, freeMs])
  })
}

test('DuplicateAddressProbeSchedule returns ARP/NDP probes in batches and probes each address once before repeating any', () => {
  const schedule = new DuplicateAddressProbeSchedule(50)
  const ips = Array.from({ length: 10 }, (_, at) => `10.0.0.${at}`)
  for (const ip of ips) schedule.start(ip, 0)
  const first = [...schedule.takeDue(0, 4), ...schedule.takeDue(0, 4), ...schedule.takeDue(0, 4)].map(({ ip }) => ip)
  assert.deepEqual(first, ips)
  assert.deepEqual(schedule.takeDue(0, 4), [])
})

test('DuplicateAddressProbeSchedule.recordReply returns true only for the first ARP/NDP reply for an address that is being probed', () => {
  const schedule = new DuplicateAddressProbeSchedule(50)
  assert.equal(schedule.recordReply(IP, HOLDER), false)
  schedule.start(IP, 0)
  assert.deepEqual([schedule.recordReply(IP, HOLDER), schedule.recordReply(IP, HOLDER)], [true, false])
  schedule.stop(IP)
  assert.ok(!schedule.has(IP))
})
