// SPDX-License-Identifier: Apache-2.0
/** Lets short real timers fire, in tests that cannot use SimClock. */
import { setTimeout as sleep } from 'node:timers/promises'

/**
 * Waits for `count` consecutive timers of 1 ms. A stall of the process uses up only one of these timers, whereas it
 * could use up most of one long timer. A chain of short timers in the code under test therefore gets as far on a busy
 * machine as on an idle one.
 */
export async function waitTimerTicks(count: number): Promise<void> {
  for (let tick = 0; tick < count; tick++) await sleep(1)
}
