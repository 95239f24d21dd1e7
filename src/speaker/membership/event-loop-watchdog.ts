// SPDX-License-Identifier: Apache-2.0
/**
 * The watchdog for the event loop. The native threads that reply to ARP/NDP and send BFD keep running when JavaScript
 * hangs, which would prevent a failover. These threads therefore stop unless they receive regular heartbeats from the
 * event loop.
 */
import type { Clock, Timer } from '../../lib/clock.ts'
import type { SpeakerList } from './speaker-list.ts'

const HEARTBEAT_INTERVAL_MS = 500
const MIN_TIMEOUT_MS = 2500
/**
 * CPU time that the event loop must get before the watchdog may time out. Long tasks yield every 20 ms, but garbage
 * collections can take 250 ms.
 */
const MIN_CPU_TIME_MS = 500

/**
 * Calls `sendHeartbeat` to feed the speaker's watchdog: now, periodically, and after each memberlist change, until the
 * returned timer is cancelled. While no peer speaker is alive that could take over, the timeout is 0, which disables
 * the watchdog. A CPU limit below 200m extends the timeout in proportion.
 */
export function startEventLoopWatchdog(
  speakerList: Pick<SpeakerList, 'isAlone' | 'onChange'>,
  { clock, cpuLimitMillicores }: Readonly<{ clock: Clock; cpuLimitMillicores?: number | null }>,
  sendHeartbeat: (timeoutMs: number) => void,
): Timer {
  const cores = (cpuLimitMillicores ?? Infinity) / 1000
  const timeoutMs = Math.max(MIN_TIMEOUT_MS, Math.round(MIN_CPU_TIME_MS / cores))

  let timer: Timer | undefined
  const tick = (): void => {
    timer?.cancel()
    sendHeartbeat(speakerList.isAlone ? 0 : timeoutMs)
    timer = clock.after(HEARTBEAT_INTERVAL_MS, tick)
  }

  tick()
  speakerList.onChange(tick)
  return { cancel: () => timer?.cancel() }
}
