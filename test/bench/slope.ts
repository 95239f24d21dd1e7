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
export type Sample = Readonly<{ atMs: number; value: number }>

/**
 * Allowed growth per hour and the normal oscillation of a metric. Values are in the metric's unit, except for the
 * period `hours`.
 */
export type Allowance = Readonly<{ perHour: number; wave: Readonly<{ height: number; hours: number }> }>

export type Slope = Readonly<{
  perHour: number
  /** Uncertainty of the slope, in either direction. */
  noisePerHour: number
  /** Time span of the samples to which the slope was fitted. */
  hours: number
}>

const HOUR_MS = 3_600_000
const ERRORS_OF_NOISE = 3
/** Fewer samples do not allow an estimate of the noise. */
const LEAST_SAMPLES = 8
/** If the fitted samples span this many oscillation periods, the oscillation is part of the noise. */
const WAVES = 3
/** An autocorrelation of 1 would make the noise infinite. */
const MOST_RESEMBLANCE = 0.99

/**
 * Returns the least-squares slope and its noise for the second half of the samples. Throws RangeError if that half has
 * fewer than eight samples or spans no time.
 */
export function slopeOf(samples: readonly Sample[]): Slope {
  const later = samples.slice(Math.floor(samples.length / 2))
  if (later.length < LEAST_SAMPLES) throw new RangeError(`${samples.length} samples are too few for a slope`)
  const atH = later.map(({ atMs }) => atMs / HOUR_MS)
  const hours = (atH.at(-1) ?? 0) - (atH[0] ?? 0)
  if (!(hours > 0)) throw new RangeError('all samples have the same timestamp')
  const [middle, level] = [mean(atH), mean(later.map(({ value }) => value))]
  const spread = sum(atH.map((at) => (at - middle) ** 2))
  const perHour = sum(later.map(({ value }, index) => ((atH[index] ?? 0) - middle) * (value - level))) / spread
  const residuals = later.map(({ value }, index) => value - level - perHour * ((atH[index] ?? 0) - middle))
  const squares = sum(residuals.map((residual) => residual ** 2))
  const error = Math.sqrt(squares / (later.length - 2) / spread)
  const resemblance = resemblanceOf(residuals, squares)
  const noisePerHour = ERRORS_OF_NOISE * error * Math.sqrt((1 + resemblance) / (1 - resemblance))
  return { perHour, noisePerHour, hours }
}

/**
 * Reports whether the slope, minus its noise, exceeds both the hourly allowance and what one rising edge of the normal
 * oscillation can explain.
 */
export function isRising({ perHour, noisePerHour, hours }: Slope, { perHour: allowed, wave }: Allowance): boolean {
  const certain = perHour - noisePerHour
  const flank = hours < WAVES * wave.hours ? wave.height : 0
  return certain > allowed && certain * hours > flank
}

/** Returns the lag-1 autocorrelation of the residuals, clamped to the range from 0 to `MOST_RESEMBLANCE`. */
function resemblanceOf(residuals: readonly number[], squares: number): number {
  if (squares === 0) return 0
  const products = sum(residuals.slice(1).map((residual, index) => residual * (residuals[index] ?? 0)))
  return Math.min(MOST_RESEMBLANCE, Math.max(0, products / squares))
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0)
}

function mean(values: readonly number[]): number {
  return sum(values) / values.length
}
