// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Inquiry } from './inquiry.ts'

const IP = '10.0.0.1'
const HOLDER = '02:00:00:00:00:01'
const NEXT = '02:00:00:00:00:02'
const STEP_MS = 10

type Case = Readonly<{
  name: string
  /** The time windows in milliseconds during which a host replies, each with its MAC address. */
  answers: readonly (readonly [fromMs: number, toMs: number, mac: string])[]
  /** When the address is expected to be considered free. */
  freeMs: number
  /** The time of each probe, followed by `all` for a broadcast or by the last byte of the destination MAC address. */
  asked: string
}>

const CASES: readonly Case[] = [
  {
    name: 'ProbeSchedule considers an address free after two unanswered probes',
    answers: [],
    freeMs: 100,
    asked: '0 all, 50 all',
  },
  {
    name: 'ProbeSchedule considers an address in use if a host replies only to the second probe',
    answers: [[50, 60, HOLDER]],
    freeMs: 1100,
    asked: '0 all, 50 all, 100 01, 600 all',
  },
  {
    name: 'ProbeSchedule probes the holder by unicast and frees the address after it stops replying',
    answers: [[0, 700, HOLDER]],
    freeMs: 2050,
    asked: '0 all, 50 01, 550 01, 1050 01, 1550 all',
  },
  {
    name: 'ProbeSchedule follows an address that another host takes over',
    answers: [
      [0, 700, HOLDER],
      [1000, 2000, NEXT],
    ],
    freeMs: 3050,
    asked: '0 all, 50 01, 550 01, 1050 01, 1550 all, 2050 02, 2550 all',
  },
]

for (const { name, answers, freeMs, asked } of CASES) {
  test(name, () => {
    const inquiry = new Inquiry(50)
    inquiry.begin(IP, 0)
    const questions: string[] = []
    let nowMs = 0
    for (; inquiry.has(IP) && nowMs < 10_000; nowMs += STEP_MS) {
      for (const { ip, to } of inquiry.take(nowMs, 10)) {
        questions.push(`${nowMs} ${to?.slice(-2) ?? 'all'}`)
        for (const [fromMs, toMs, mac] of answers) {
          if (nowMs >= fromMs && nowMs < toMs && (to === null || to === mac)) inquiry.answered(ip, mac)
        }
      }
    }
    assert.deepEqual([questions.join(', '), nowMs - STEP_MS], [asked, freeMs])
  })
}

test('ProbeSchedule returns probes in batches and probes each address once before repeating any', () => {
  const inquiry = new Inquiry(50)
  const ips = Array.from({ length: 10 }, (_, at) => `10.0.0.${at}`)
  for (const ip of ips) inquiry.begin(ip, 0)
  const first = [...inquiry.take(0, 4), ...inquiry.take(0, 4), ...inquiry.take(0, 4)].map(({ ip }) => ip)
  assert.deepEqual(first, ips)
  assert.deepEqual(inquiry.take(0, 4), [])
})

test('ProbeSchedule.recordReply returns true only for the first reply for an address that is being probed', () => {
  const inquiry = new Inquiry(50)
  assert.equal(inquiry.answered(IP, HOLDER), false)
  inquiry.begin(IP, 0)
  assert.deepEqual([inquiry.answered(IP, HOLDER), inquiry.answered(IP, HOLDER)], [true, false])
  inquiry.end(IP)
  assert.ok(!inquiry.has(IP))
})
