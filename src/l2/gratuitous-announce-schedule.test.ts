// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { GratuitousAnnounceSchedule } from './gratuitous-announce-schedule.ts'

const REPAIR = { rounds: 5, isUrgent: false }
const ONE_ROUND = { rounds: 1, isUrgent: false }
const ADDRESSES = Array.from({ length: 25 }, (_, index) => String(index))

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

test('GratuitousAnnounceSchedule does not let a single round replace the pending rounds of an address', () => {
  const schedule = new GratuitousAnnounceSchedule()
  schedule.announce('7', 100, ONE_ROUND)
  assert.deepEqual(collectRounds(schedule), [[100, '7']])
  schedule.announce('7', 1000)
  schedule.announce('7', 1500, ONE_ROUND)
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
  assert.deepEqual(collectRounds(schedule, 1400), [[1320, '8']])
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
  assert.equal(schedule.nextMs(), 5500)
})

test('GratuitousAnnounceSchedule returns no address before its next round of gratuitous announcements is due', () => {
  const schedule = new GratuitousAnnounceSchedule()
  schedule.announce('7', 100)
  assert.deepEqual(schedule.takeDue(99, 10), [])
})

/** Returns the addresses of each batch, by the time at which it is sent. */
function collectBatches(schedule: GratuitousAnnounceSchedule): Map<number, string[]> {
  const batches = Map.groupBy(collectRounds(schedule), ([atMs]) => atMs)

  return new Map(batches.entries().map(([atMs, rounds]) => [atMs, rounds.map(([, ip]) => ip)]))
}

test('GratuitousAnnounceSchedule sends the first round of a move at once, and each later one in five batches', () => {
  const schedule = new GratuitousAnnounceSchedule()
  for (const ip of ADDRESSES) schedule.announce(ip, 0)

  const batches = collectBatches(schedule)

  const laterTimesMs = Array.from({ length: 20 }, (_, index) => 660 + index * 220)
  assert.deepEqual([...batches.keys()], [0, ...laterTimesMs])
  assert.deepEqual(batches.get(0), ADDRESSES)
})

test('GratuitousAnnounceSchedule puts each address first in one batch of a repair', () => {
  const schedule = new GratuitousAnnounceSchedule()
  for (const ip of ADDRESSES) schedule.announce(ip, 0, REPAIR)

  const batches = collectBatches(schedule)

  const firstAddresses = batches.values().map(([ip]) => ip)
  assert.deepEqual(new Set(firstAddresses), new Set(ADDRESSES))
  assert.equal(Math.max(...batches.keys()), 5280)
})

test('GratuitousAnnounceSchedule spreads a single round over less than 1.1 s', () => {
  const schedule = new GratuitousAnnounceSchedule()
  for (const ip of ADDRESSES) schedule.announce(ip, 0, ONE_ROUND)

  assert.deepEqual([...collectBatches(schedule).keys()], [0, 220, 440, 660, 880])
})

test('GratuitousAnnounceSchedule lets addresses that have moved at different times share their batches', () => {
  const schedule = new GratuitousAnnounceSchedule()
  for (const [index, ip] of ADDRESSES.entries()) {
    schedule.announce(ip, index * 1.5)
    schedule.takeDue(index * 1.5, 1)
  }

  assert.equal(collectBatches(schedule).size, 20)
})

test('GratuitousAnnounceSchedule does not let a repair postpone the first round of a move', () => {
  const schedule = new GratuitousAnnounceSchedule()
  for (const ip of ADDRESSES) schedule.announce(ip, 0)
  for (const ip of ADDRESSES) schedule.announce(ip, 0, REPAIR)

  assert.deepEqual(schedule.takeDue(0, 100), ADDRESSES)
})

test('GratuitousAnnounceSchedule.cancel also drops an address from a batch that is being sent', () => {
  const schedule = new GratuitousAnnounceSchedule()
  for (const ip of ['7', '8', '9']) schedule.announce(ip, 0)
  schedule.takeDue(0, 1)

  schedule.cancel('8')

  assert.deepEqual(schedule.takeDue(0, 100), ['9'])
})

/** Lets one address arrive every 10 ms, as on a slow node. Returns the rounds that are sent in the meantime. */
function moveSlowly(schedule: GratuitousAnnounceSchedule, count: number): string[] {
  const sent: string[] = []
  for (let index = 0; index < count; index++) {
    schedule.announce(String(index), 10 * index)
    sent.push(...schedule.takeDue(10 * index, count))
  }
  return sent
}

test('GratuitousAnnounceSchedule sends the later rounds of a mass move after its last address, in their batches', () => {
  const schedule = new GratuitousAnnounceSchedule()

  // The first hundred addresses could be a small move, and some of them get their second round.
  const during = moveSlowly(schedule, 500)
  const first = Array.from({ length: 400 }, (_, index) => String(100 + index))
  assert.deepEqual(during.slice(-400), first)

  const batches = [...collectBatches(schedule).values()]
  assert.equal(during.length + batches.flat().length, 5 * 500)
  assert.equal(Math.max(...batches.map(({ length }) => length)), 100)
})

test('GratuitousAnnounceSchedule sends later rounds although addresses never stop arriving', () => {
  const sent = moveSlowly(new GratuitousAnnounceSchedule(), 1300)

  assert.ok(sent.filter((ip) => ip === '200').length > 1)
})
