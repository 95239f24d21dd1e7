// SPDX-License-Identifier: Apache-2.0
/**
 * Child process for native-addon-stress.long.test.ts. It runs the neighbor fast path and then exits in the way that its
 * argument names.
 */
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { isMainThread, Worker } from 'node:worker_threads'
import { startLinkMonitor } from '../../../src/os/link-monitor.ts'
import { startNeighborFastPath } from '../../../src/os/neighbor-fast-path.ts'

const [, , exitMode] = process.argv
if (exitMode === 'worker' && isMainThread) {
  const worker = new Worker(import.meta.filename, { argv: ['worker'] })
  await once(worker, 'online')
  await sleep(500)
  await worker.terminate()
} else {
  const links = startLinkMonitor()
  const near = links.list().find(({ name }) => name === 'near')
  if (!near) throw new Error('there is no interface near')
  const fastPath = startNeighborFastPath({ pauseMs: 100 })
  fastPath.listen({ onSuspended: () => fastPath.confirm(), onConflict: () => undefined })
  fastPath.attach('arp', near)
  fastPath.update([{ ip: '198.51.100.1', links: 'all' }])
  await sleep(100)
  if (exitMode === 'exit') process.exit()
  if (exitMode === 'close') {
    fastPath.close()
    links.close()
  }
  if (exitMode === 'worker') await sleep(60_000)
}
