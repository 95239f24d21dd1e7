// SPDX-License-Identifier: Apache-2.0
/**
 * Named timers of a memberlist member, with pause detection. A late timer shows that the process was paused (SIGSTOP, a
 * frozen VM, a CPU-starved container). It could not receive acks meanwhile, so expired timeouts do not indicate that
 * other members have failed.
 */
import type { Clock, Timer } from '../lib/clock.ts'

type TimerName = 'probe' | 'gossip' | 'pushPull' | 'suspicion' | 'relays' | 'directPathChecks' | 'handoff'

export class GossipTimers {
  readonly #clock: Clock
  readonly #pauseThresholdMs: number
  readonly #onPause: (pausedMs: number, nowMs: number) => void
  /** When a timer last fired, in monotonic milliseconds. */
  #lastFiringMs: number
  readonly #armed = new Map<TimerName, Timer>()
  #isClosed = false

  /**
   * Creates the timer set. A timer that fires more than `pauseThresholdMs` late indicates a pause, and `onPause` is
   * called with an upper bound of its duration.
   */
  constructor(clock: Clock, pauseThresholdMs: number, onPause: (pausedMs: number, nowMs: number) => void) {
    this.#clock = clock
    this.#pauseThresholdMs = pauseThresholdMs
    this.#lastFiringMs = clock.monotonicMs()
    this.#onPause = onPause
  }

  isArmed(name: TimerName): boolean {
    return this.#armed.has(name)
  }

  /** Schedules a timer for the monotonic time `atMs`, replacing any timer with the same name. */
  arm(name: TimerName, atMs: number, fire: (nowMs: number) => void): void {
    if (this.#isClosed) return
    this.cancel(name)

    const armedMs = this.#clock.monotonicMs()
    const dueMs = Math.max(atMs, armedMs)

    const timer = this.#clock.after(dueMs - armedMs, () => {
      this.#armed.delete(name)
      const nowMs = this.#clock.monotonicMs()
      const previousFiringMs = this.#lastFiringMs
      this.#lastFiringMs = nowMs

      // Several timers are late after one pause, but only the first should report the pause. So if any timer has fired
      // since this one was due, lateness is measured from that firing. The previous firing is also the last time at
      // which the process is known to have run.
      const lateByMs = nowMs - Math.max(dueMs, previousFiringMs)
      if (lateByMs > this.#pauseThresholdMs) this.#onPause(nowMs - previousFiringMs, nowMs)
      fire(nowMs)
    })
    this.#armed.set(name, timer)
  }

  cancel(name: TimerName): void {
    this.#armed.get(name)?.cancel()
    this.#armed.delete(name)
  }

  close(): void {
    this.#isClosed = true
    for (const timer of this.#armed.values()) timer.cancel()
    this.#armed.clear()
  }
}
