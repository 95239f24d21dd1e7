// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { computeSlope, type GrowthAllowance, isRising, type TimedSample } from './leak-detection.ts'

const SECOND_MS = 1000
const HOUR_S = 3600

function generateSamples(seconds: number, getValue: (second: number) => number): TimedSample[] {
  return Array.from({ length: seconds + 1 }, (_, second) => ({ atMs: second * SECOND_MS, value: getValue(second) }))
}

/** Returns deterministic pseudo-random noise between -1 and 1. */
function noise(second: number): number {
  return ((((second * 2_654_435_761) % 4_294_967_296) + 4_294_967_296) % 4_294_967_296) / 2_147_483_648 - 1
}

/** Rises from 0 to 1 over `period` seconds and then drops, like a heap between two garbage collections. */
const sawtooth = (second: number, period: number) => (second % period) / period

/** Allowance for a memory metric in megabytes. */
const MEMORY: GrowthAllowance = { perHour: 3, oscillation: { amplitude: 2, hours: 1 / 60 } }

/** Each case has a name, a duration in seconds, the value at each second, and whether growth is detected. */
const CASES: Readonly<{ name: string; seconds: number; getValue: (second: number) => number; isRising: boolean }>[] = [
  { name: 'ignores a constant value', seconds: HOUR_S, getValue: () => 70, isRising: false },
  {
    name: 'ignores noise around a constant value',
    seconds: HOUR_S,
    getValue: (s) => 70 + 2 * noise(s),
    isRising: false,
  },
  { name: 'ignores a decreasing value', seconds: HOUR_S, getValue: (s) => 70 - (10 * s) / HOUR_S, isRising: false },
  {
    name: 'detects growth of 10 MB per hour',
    seconds: HOUR_S,
    getValue: (s) => 70 + (10 * s) / HOUR_S,
    isRising: true,
  },
  {
    name: 'detects noisy growth of 10 MB per hour',
    seconds: HOUR_S,
    getValue: (s) => 70 + (10 * s) / HOUR_S + 2 * noise(s),
    isRising: true,
  },
  {
    name: 'ignores growth of 2 MB per hour, which is below the allowance',
    seconds: HOUR_S,
    getValue: (s) => 70 + (2 * s) / HOUR_S,
    isRising: false,
  },
  {
    name: 'ignores a sawtooth with a period of 30 s',
    seconds: HOUR_S,
    getValue: (s) => 70 + 8 * sawtooth(s, 30),
    isRising: false,
  },
  {
    name: 'ignores a sawtooth with a period of seven minutes',
    seconds: HOUR_S,
    getValue: (s) => 70 + 8 * sawtooth(s, 420),
    isRising: false,
  },
  {
    name: 'ignores a sawtooth with a period longer than half the run',
    seconds: HOUR_S,
    getValue: (s) => 70 + 8 * sawtooth(s + 300, 2400),
    isRising: false,
  },
  {
    name: 'detects growth of 20 MB per hour under a sawtooth',
    seconds: HOUR_S,
    getValue: (s) => 70 + 8 * sawtooth(s, 60) + (20 * s) / HOUR_S,
    isRising: true,
  },
  {
    name: 'ignores a ten-minute warm-up followed by a constant value',
    seconds: HOUR_S,
    getValue: (s) => 90 - 30 * Math.exp(-s / 200) + noise(s),
    isRising: false,
  },
  {
    name: 'detects a leak that continues after the warm-up',
    seconds: HOUR_S,
    getValue: (s) => 80 - 30 * Math.exp(-s / 200) + (12 * s) / HOUR_S + noise(s),
    isRising: true,
  },
  {
    name: 'ignores a step in the first half of the run',
    seconds: HOUR_S,
    getValue: (s) => (s < 1700 ? 70 : 85) + noise(s),
    isRising: false,
  },
  {
    name: 'detects repeated steps throughout the run',
    seconds: HOUR_S,
    getValue: (s) => 70 + 2 * Math.floor(s / 300) + noise(s),
    isRising: true,
  },
  { name: 'ignores noise in a 30 s run', seconds: 30, getValue: (s) => 70 + noise(s), isRising: false },
  {
    name: 'ignores a 7 s sawtooth in a 30 s run',
    seconds: 30,
    getValue: (s) => 70 + 4 * sawtooth(s, 7),
    isRising: false,
  },
  {
    name: 'ignores 0.1 MB per second in a 30 s run, which normal oscillation can explain',
    seconds: 30,
    getValue: (s) => 70 + 0.1 * s,
    isRising: false,
  },
  {
    name: 'detects 0.1 MB per minute in a ten-minute run, which outlasts normal oscillation',
    seconds: 600,
    getValue: (s) => 70 + s / 600,
    isRising: true,
  },
  { name: 'detects 1 MB per second in a 30 s run', seconds: 30, getValue: (s) => 70 + s + noise(s), isRising: true },
]
for (const { name, seconds, getValue, isRising: rises } of CASES) {
  test(`the benchmark's memory leak detection ${name}`, () => {
    const slope = computeSlope(generateSamples(seconds, getValue))
    assert.equal(isRising(slope, MEMORY), rises, JSON.stringify(slope))
  })
}

test("the memory leak detector's slope calculation returns the exact slope and no noise for samples on a straight line", () => {
  const { perHour, noisePerHour, hours } = computeSlope(generateSamples(HOUR_S, (s) => 5 + s / 100))
  assert.ok(Math.abs(perHour - 36) < 1e-6 && noisePerHour < 1e-6, `${perHour} ± ${noisePerHour}`)
  assert.equal(hours, 0.5)
})

test("the memory leak detector's slope calculation estimates enough noise to cover the random slope of constant samples", () => {
  let outliers = 0
  for (let run = 0; run < 200; run++) {
    const { perHour, noisePerHour } = computeSlope(generateSamples(120, (s) => noise(s + 1000 * run)))
    if (Math.abs(perHour) > noisePerHour) outliers++
  }
  assert.ok(outliers <= 2, `${outliers} of 200 slopes exceed the noise estimate`)
})

test("the memory leak detector's slope calculation throws for too few samples or for samples with identical timestamps", () => {
  assert.throws(() => computeSlope(generateSamples(10, () => 1)), RangeError)
  assert.throws(() => computeSlope(Array.from({ length: 40 }, () => ({ atMs: 5, value: 1 }))), RangeError)
})
