// SPDX-License-Identifier: Apache-2.0
/**
 * Measures how long a daemon runs without yielding. Node preloads this file with `--import`.
 *
 * The first SIGUSR2 starts a timer that is due in every iteration of a busy event loop. The second one logs the most
 * CPU time that the main thread has used between two ticks, and its total. Other processes do not affect either figure.
 */
import { writeSync } from 'node:fs'

function readThreadCpuMs(): number {
  const { user, system } = process.threadCpuUsage()
  return (user + system) / 1000
}

function startMeasuring(): void {
  const startMs = readThreadCpuMs()
  let lastMs = startMs
  let longestMs = 0

  const timer = setInterval(() => {
    const nowMs = readThreadCpuMs()
    longestMs = Math.max(longestMs, nowMs - lastMs)
    lastMs = nowMs
  }, 1)

  process.once('SIGUSR2', () => {
    clearInterval(timer)
    process.once('SIGUSR2', startMeasuring)
    writeSync(1, `${JSON.stringify({ msg: 'event loop probe', longestMs, totalMs: lastMs - startMs })}\n`)
  })
}

// Without a lasting listener, a signal between two `once` calls would end the process.
process.on('SIGUSR2', () => {})
process.once('SIGUSR2', startMeasuring)
