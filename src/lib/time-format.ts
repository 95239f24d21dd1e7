// SPDX-License-Identifier: Apache-2.0
/** Formats times and durations for display, and timestamps for API objects. */

const SECOND_MS = 1000
const MINUTE_S = 60
const HOUR_S = 3600
const DAY_S = 86_400

/** Formats an RFC 3339 timestamp or milliseconds since the epoch as `2026-01-31 09:05:00 UTC`. */
export function formatTime(time: string | number): string {
  const date = new Date(time)
  if (Number.isNaN(date.getTime())) return 'an unknown time'

  const withoutFraction = date.toISOString().slice(0, -'.000Z'.length)
  return `${withoutFraction.replace('T', ' ')} UTC`
}

/** Formats a duration in a single unit, rounded down: `12 s`, `5 min`, `3 h` or `4 d`. A negative one is `0 s`. */
export function formatApproximateDuration(ms: number): string {
  if (Number.isNaN(ms)) return 'an unknown time'

  const seconds = Math.max(0, Math.floor(ms / SECOND_MS))
  if (seconds < 2 * MINUTE_S) return `${seconds} s`
  if (seconds < 2 * HOUR_S) return `${Math.floor(seconds / MINUTE_S)} min`
  if (seconds < 2 * DAY_S) return `${Math.floor(seconds / HOUR_S)} h`
  return `${Math.floor(seconds / DAY_S)} d`
}

/** Formats a measured duration, rounded down: `3 ms`, `4.78 s`, `5 min 12 s`, `3 h` or `4 d 3 h`. */
export function formatPreciseDuration(ms: number): string {
  if (ms < SECOND_MS) return `${Math.max(0, Math.floor(ms))} ms`

  const seconds = Math.floor(ms / SECOND_MS)
  if (seconds < MINUTE_S) return `${(Math.floor(ms / 10) / 100).toFixed(2)} s`

  if (seconds < HOUR_S) return joinUnits(seconds / MINUTE_S, 'min', seconds % MINUTE_S, 's')
  if (seconds < DAY_S) return joinUnits(seconds / HOUR_S, 'h', (seconds % HOUR_S) / MINUTE_S, 'min')
  return joinUnits(seconds / DAY_S, 'd', (seconds % DAY_S) / HOUR_S, 'h')
}

function joinUnits(whole: number, unit: string, rest: number, restUnit: string): string {
  const first = `${Math.floor(whole)} ${unit}`
  return rest < 1 ? first : `${first} ${Math.floor(rest)} ${restUnit}`
}

/** Formats the time from an RFC 3339 timestamp, or from milliseconds since the epoch, to `nowMs`, such as `5 min`. */
export function formatApproximateAge(time: string | number, nowMs: number): string {
  return formatApproximateDuration(nowMs - new Date(time).getTime())
}

/** Formats milliseconds since the epoch as a Kubernetes Time: RFC 3339 in whole seconds. */
export function formatApiTime(wallMs: number): string {
  return `${new Date(wallMs).toISOString().slice(0, 'YYYY-MM-DDThh:mm:ss'.length)}Z`
}

/** Formats milliseconds since the epoch as a Kubernetes MicroTime, which requires six fractional digits. */
export function formatApiMicroTime(wallMs: number): string {
  return new Date(wallMs).toISOString().replace('Z', '000Z')
}
