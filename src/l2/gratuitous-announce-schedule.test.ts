// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { GratuitousAnnounceSchedule } from './gratuitous-announce-schedule.ts'

/** Returns the time and address of every round up to `until`, assuming a timer that always fires on time. */
function collectRounds(schedule: GratuitousAnnounceSchedule, until = 20_000, from = 0): [number, string][] {
  const sent: [number, string][] = []
  for (let next = schedule.nextMs(); next !== undefined && next <= until; next = schedule.nextMs()) {
    for (const ip of schedule.takeDue(Math.max(next, from), 100)) sent.push([next, ip])
  }
  return sent
}

test('GratuitousAnnounceSchedule sends five rounds of gratuitous announcements per address, 1.1 s apart, the first immediately', () => {
  const schedule = new GratuitousAnnounceSchedule()
  schedule.announce('7', 0)
  assert.deepEqual(collectRounds(schedule), [
    [0, '7'],
    [1100, '7'],
    [2200, '7'],
    [3300, '7'],
    [4400, '7'],
  ])
  assert.equal(schedule.nextMs(), undefined)
})

test('GratuitousAnnounceSchedule restarts the rounds of gratuitous announcements when an address is announced again', () => {
  const schedule = new GratuitousAnnounceSchedule()
  schedule.announce('7', 0)
  assert.deepEqual(collectRounds(schedule, 1500), [
    [0, '7'],
    [1100, '7'],
  ])
  schedule.announce('7', 2000)
  assert.deepEqual(collectRounds(schedule), [
    [2000, '7'],
    [3100, '7'],
    [4200, '7'],
    [5300, '7'],
    [6400, '7'],
  ])
})

test('GratuitousAnnounceSchedule.repeat adds one round of gratuitous announcements only if no rounds are pending', () => {
  const schedule = new GratuitousAnnounceSchedule()
  schedule.repeat('7', 100)
  assert.deepEqual(collectRounds(schedule), [[100, '7']])
  schedule.announce('7', 1000)
  schedule.repeat('7', 1500)
  assert.equal(collectRounds(schedule).length, 5)
})

test('GratuitousAnnounceSchedule.cancel drops the remaining rounds of gratuitous announcements for an address', () => {
  const schedule = new GratuitousAnnounceSchedule()
  schedule.announce('7', 0)
  schedule.announce('8', 10)
  assert.deepEqual(collectRounds(schedule, 100), [
    [0, '7'],
    [10, '8'],
  ])
  schedule.cancel('7')
  assert.deepEqual(collectRounds(schedule, 1200), [[1110, '8']])
})

test('GratuitousAnnounceSchedule returns a long list of addresses that are due for a gratuitous announcement in batches', () => {
  const schedule = new GratuitousAnnounceSchedule()
  for (let ip = 0; ip < 10; ip++) schedule.announce(String(ip), 0)
  assert.deepEqual(
    [
      schedule.takeDue(0, 4).length,
      schedule.takeDue(0, 4).length,
      schedule.takeDue(0, 4).length,
      schedule.takeDue(0, 4).length,
    ],
    [4, 4, 2, 0],
  )
})

test('GratuitousAnnounceSchedule does not send missed rounds of gratuitous announcements back to back', () => {
  const schedule = new GratuitousAnnounceSchedule()
  schedule.announce('7', 0)
  schedule.takeDue(0, 1)
  assert.deepEqual(schedule.takeDue(4000, 1), ['7'])
  assert.equal(schedule.nextMs(), 4550)
})

test('GratuitousAnnounceSchedule returns no address before its next round of gratuitous announcements is due', () => {
  const schedule = new GratuitousAnnounceSchedule()
  schedule.announce('7', 100)
  assert.deepEqual(schedule.takeDue(99, 10), [])
})
