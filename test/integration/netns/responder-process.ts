// SPDX-License-Identifier: Apache-2.0
/**
 * Child process that runs only the layer 2 responder, for packet-level tests. Usage: `responder-process.ts IP
 * [INTERFACE…]`. It prints one JSON line per log entry and event. SIGTERM withdraws the address and exits, and SIGUSR1
 * confirms the claim after a pause.
 */

import { L2Responder } from '../../../src/l2/responder.ts'
import { systemClock } from '../../../src/lib/clock.ts'
import { getErrorMessage } from '../../../src/lib/errors.ts'
import { createLog } from '../../../src/lib/log.ts'
import { startLinkMonitor } from '../../../src/os/link-monitor.ts'
import { startNeighborFastPath } from '../../../src/os/neighbor-fast-path.ts'

const [ip = '', ...interfaces] = process.argv.slice(2)
const log = createLog('all')
try {
  const responder = new L2Responder({
    fastPath: startNeighborFastPath({ pauseMs: 400 }),
    links: startLinkMonitor(),
    clock: systemClock,
    log,
    excludeInterfaces: [/^(far|later)$/], // These are the taps' ends of the veth pairs.
  })
  responder.onSuspended((pausedMs) => log.warn('suspended', { details: { pausedMs, counters: responder.counters() } }))
  responder.onConflict((conflict) => log.warn('conflict', { details: conflict }))
  responder.set('ns/s', [{ ip, interfaces: interfaces.length > 0 ? interfaces : 'all' }])
  process.on('SIGTERM', () => {
    responder.close()
    log.info('withdrawn')
    process.exit(0)
  })
  process.on('SIGUSR1', () => responder.confirm())
  process.on('SIGUSR2', () => log.info('counters', { details: { counters: responder.counters() } }))
  setImmediate(() => log.info('ready'))
  setInterval(() => undefined, 60_000)
} catch (error) {
  process.stderr.write(`${getErrorMessage(error)}\n`)
  process.exitCode = 1
}
