// SPDX-License-Identifier: Apache-2.0
/**
 * Leak detection for soak tests: decides whether a sampled value grows over time, without mistaking garbage collection
 * for a leak.
 *
 * The slope is the least-squares fit through the second half of the samples. Filling caches and compiling code make the
 * first half rise in every process, whereas a leak continues to the end. The uncertainty of the slope is its standard
 * error s / √Σ(t - t̄)², multiplied by √((1 + r) / (1 - r)), where r is the lag-1 autocorrelation of the residuals.
 * Memory samples are not independent: a one-minute sawtooth sampled every second carries far less information than its
 * sample count suggests. The noise is three standard errors.
 *
 * Growth above the noise is a failure only if it also exceeds the metric's hourly allowance. If the second half is
 * shorter than a few periods of the metric's normal oscillation (such as the heap between two collections), it may
 * contain only one rising edge, so the growth must also exceed the oscillation's amplitude. A run of seconds thus finds
 * fast leaks, and a run of an hour finds the rest.
 */
export type TimedSample = Readonly<{ atMs: number; value: number }>

/**
 * Allowed growth per hour and the normal oscillation of a metric. Values are in the metric's unit, except for the
 * period `hours`.
 */
export type GrowthAllowance = Readonly<{ perHour: number; oscillation: Readonly<{ amplitude: number; hours: number }> }>

export type GrowthSlope = Readonly<{
  perHour: number
  /** Uncertainty of the slope, in either direction. */
  noisePerHour: number
  /** Time span of the samples to which the slope was fitted. */
  hours: number
}>

const HOUR_MS = 3_600_000
const NOISE_STANDARD_ERRORS = 3
/** Fewer samples do not allow an estimate of the noise. */
const MIN_SAMPLES = 8
/** If the fitted samples span this many oscillation periods, the oscillation is part of the noise. */
const MIN_OSCILLATION_PERIODS = 3
/** An autocorrelation of 1 would make the noise infinite. */
const MAX_AUTOCORRELATION = 0.99

/**
 * Returns the least-squares slope and its noise for the second half of the samples. Throws RangeError if that half has
 * fewer than eight samples or spans no time.
 */
export function computeSlope(samples: readonly TimedSample[]): GrowthSlope {
  const secondHalf = samples.slice(Math.floor(samples.length / 2))
  if (secondHalf.length < MIN_SAMPLES) throw new RangeError(`${samples.length} samples are too few for a slope`)
  const timesHours = secondHalf.map(({ atMs }) => atMs / HOUR_MS)
  const hours = (timesHours.at(-1) ?? 0) - (timesHours[0] ?? 0)
  if (!(hours > 0)) throw new RangeError('all samples have the same timestamp')
  const [meanTime, meanValue] = [mean(timesHours), mean(secondHalf.map(({ value }) => value))]
  const timeSumOfSquares = sum(timesHours.map((time) => (time - meanTime) ** 2))
  const perHour =
    sum(secondHalf.map(({ value }, index) => ((timesHours[index] ?? 0) - meanTime) * (value - meanValue))) /
    timeSumOfSquares
  const residuals = secondHalf.map(
    ({ value }, index) => value - meanValue - perHour * ((timesHours[index] ?? 0) - meanTime),
  )
  const squares = sum(residuals.map((residual) => residual ** 2))
  const standardError = Math.sqrt(squares / (secondHalf.length - 2) / timeSumOfSquares)
  const autocorrelation = computeAutocorrelation(residuals, squares)
  const noisePerHour = NOISE_STANDARD_ERRORS * standardError * Math.sqrt((1 + autocorrelation) / (1 - autocorrelation))
  return { perHour, noisePerHour, hours }
}

/**
 * Reports whether the slope, minus its noise, exceeds both the hourly allowance and what one rising edge of the normal
 * oscillation can explain.
 */
export function isRising(
  { perHour, noisePerHour, hours }: GrowthSlope,
  { perHour: allowed, oscillation }: GrowthAllowance,
): boolean {
  const minSlope = perHour - noisePerHour
  const minRise = hours < MIN_OSCILLATION_PERIODS * oscillation.hours ? oscillation.amplitude : 0
  return minSlope > allowed && minSlope * hours > minRise
}

/** Returns the lag-1 autocorrelation of the residuals, clamped to the range from 0 to `MAX_AUTOCORRELATION`. */
function computeAutocorrelation(residuals: readonly number[], squares: number): number {
  if (squares === 0) return 0
  const products = sum(residuals.slice(1).map((residual, index) => residual * (residuals[index] ?? 0)))
  return Math.min(MAX_AUTOCORRELATION, Math.max(0, products / squares))
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0)
}

function mean(values: readonly number[]): number {
  return sum(values) / values.length
}
