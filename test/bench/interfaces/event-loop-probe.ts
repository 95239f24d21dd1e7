// SPDX-License-Identifier: Apache-2.0
/**
 * Measures how long a daemon runs without yielding. Node preloads this file with `--import`.
 *
 * The first SIGUSR2 starts a timer that is due in every iteration of a busy event loop. The second one logs the most
 * CPU time that the main thread has used between two ticks, with and without garbage collection, and its total. Other
 * processes do not count towards these figures.
 */
import { writeSync } from 'node:fs'
import { type PerformanceEntry, PerformanceObserver } from 'node:perf_hooks'

/** The time between two ticks, on the clock of `performance.now()`, and the CPU time that was used in it. */
type Pause = Readonly<{ startMs: number; endMs: number; cpuMs: number }>

function readThreadCpuMs(): number {
  const { user, system } = process.threadCpuUsage()
  return (user + system) / 1000
}

/** Returns the time of a pause in which the daemon's own code ran. */
function computeOwnMs({ startMs, endMs, cpuMs }: Pause, collections: readonly PerformanceEntry[]): number {
  const inPause = collections.filter(({ startTime }) => startTime >= startMs && startTime < endMs)
  const collectionMs = inPause.reduce((sum, { duration }) => sum + duration, 0)

  // The kernel may update the CPU time only every few milliseconds, so it can exceed the elapsed time.
  return Math.min(cpuMs, endMs - startMs) - collectionMs
}

function startMeasuring(): void {
  const collections: PerformanceEntry[] = []
  const observer = new PerformanceObserver((list) => collections.push(...list.getEntries()))
  observer.observe({ type: 'gc' })

  const pauses: Pause[] = []
  let last = { atMs: performance.now(), cpuMs: readThreadCpuMs() }
  const timer = setInterval(() => {
    const now = { atMs: performance.now(), cpuMs: readThreadCpuMs() }
    pauses.push({ startMs: last.atMs, endMs: now.atMs, cpuMs: now.cpuMs - last.cpuMs })
    last = now
  }, 1)

  process.once('SIGUSR2', () => {
    clearInterval(timer)
    observer.disconnect()
    process.once('SIGUSR2', startMeasuring)

    const result = {
      longestMs: Math.max(...pauses.map(({ cpuMs }) => cpuMs)),
      longestOwnMs: Math.max(...pauses.map((pause) => computeOwnMs(pause, collections))),
      totalMs: pauses.reduce((sum, { cpuMs }) => sum + cpuMs, 0),
    }
    writeSync(1, `${JSON.stringify({ msg: 'event loop probe', ...result })}\n`)
  })
}

// Without a lasting listener, a signal between two `once` calls would end the process.
process.on('SIGUSR2', () => {})
process.once('SIGUSR2', startMeasuring)
