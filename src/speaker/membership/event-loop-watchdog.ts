// SPDX-License-Identifier: Apache-2.0
/**
 * The watchdog for the event loop. The native threads that reply to ARP/NDP and send BFD keep running when JavaScript
 * hangs, which would prevent a failover. So they stop unless they receive regular heartbeats from the event loop.
 */
import type { Clock, Timer } from '../../lib/clock.ts'
import type { SpeakerList } from './speaker-list.ts'

const HEARTBEAT_INTERVAL_MS = 500
/** Long work yields every 20 ms, so a healthy process stays far below this timeout, even with a tenth of a CPU. */
const WATCHDOG_TIMEOUT_MS = 2500

/**
 * Calls `sendHeartbeat` to feed the speaker's watchdog: now, periodically, and after each memberlist change, until the
 * returned timer is cancelled. While no peer speaker is alive that could take over, the timeout is 0, which disables
 * the watchdog.
 */
export function startEventLoopWatchdog(
  speakerList: Pick<SpeakerList, 'isAlone' | 'onChange'>,
  clock: Clock,
  sendHeartbeat: (timeoutMs: number) => void,
): Timer {
  let timer: Timer | undefined
  const tick = (): void => {
    timer?.cancel()
    sendHeartbeat(speakerList.isAlone ? 0 : WATCHDOG_TIMEOUT_MS)
    timer = clock.after(HEARTBEAT_INTERVAL_MS, tick)
  }
  tick()
  speakerList.onChange(tick)
  return { cancel: () => timer?.cancel() }
}
