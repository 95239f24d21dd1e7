// SPDX-License-Identifier: Apache-2.0
/**
 * Measures the duration of event-loop iterations, during which no other work can run. Measuring in C costs about 100 ns
 * per iteration and causes no wakeups, whereas perf_hooks.monitorEventLoopDelay wakes an idle process 50 times per
 * second.
 */
import { asByteView } from '../net/mac-and-hex.ts'
import { loadNativeAddon } from './native-addon.ts'

export type EventLoopStats = Readonly<{
  maxMs: number
  totalMs: number
  /**
   * Non-cumulative histogram of iteration durations. Each count covers the range above the previous bound and up to its
   * own; the last one covers longer iterations.
   */
  counts: readonly number[]
}>

/**
 * Starts measuring event-loop iterations with the given histogram bounds. Returns a function that reads the statistics
 * collected since then. Throws an OperationalError with code `noAddon`.
 */
export function monitorEventLoop(boundsMs: readonly number[]): () => EventLoopStats {
  const native = loadNativeAddon()
  const handle = native.eventLoopWatch(asByteView(Float64Array.from(boundsMs)))
  return () => {
    // The maximum, the total, and one more count than there are bounds.
    const values = new Float64Array(boundsMs.length + 3)
    native.eventLoopRead(handle, asByteView(values))
    const [maxMs = 0, totalMs = 0, ...counts] = values
    return { maxMs, totalMs, counts }
  }
}
