// SPDX-License-Identifier: Apache-2.0

const SECOND_MS = 1000
const MINUTE_S = 60
const HOUR_S = 3600
const DAY_S = 86_400
const WEEK_S = 7 * DAY_S

/**
 * Formats a duration in milliseconds with three components, such as `01:02:03`, `1d02h03m` or `12w3d04h`. Returns ''
 * for NaN.
 */
export function formatUptime(ms: number): string {
  if (Number.isNaN(ms)) return ''

  const seconds = Math.max(0, Math.floor(ms / SECOND_MS))
  const days = Math.floor(seconds / DAY_S)
  const hours = Math.floor((seconds % DAY_S) / HOUR_S)
  const minutes = Math.floor((seconds % HOUR_S) / MINUTE_S)

  if (days === 0) return [hours, minutes, seconds % MINUTE_S].map(padTwoDigits).join(':')
  if (days < 7) return `${days}d${padTwoDigits(hours)}h${padTwoDigits(minutes)}m`
  return `${Math.floor(seconds / WEEK_S)}w${days % 7}d${padTwoDigits(hours)}h`
}

/** Formats the time from an ISO 8601 timestamp to `nowMs` as an uptime, such as `01:02:03`. */
export function formatUptimeSince(iso: string, nowMs: number): string {
  return formatUptime(nowMs - Date.parse(iso))
}

function padTwoDigits(count: number): string {
  return String(count).padStart(2, '0')
}
