// SPDX-License-Identifier: Apache-2.0
/**
 * Child process that runs one BFD mesh session for bfd-mesh.test.ts.
 *
 * The arguments are the local address, the peer's address, the key in hex and an optional instance ID. The instance ID
 * defaults to the local address, and the peer's ID is its address. The process prints one line per event and reads
 * commands from stdin: `busy` blocks the event loop for a second, `close` closes the mesh, and `exit` exits without
 * closing it. As a worker thread, it only runs the session.
 */
import { createInterface } from 'node:readline'
import { isMainThread } from 'node:worker_threads'
import { Watches } from '../../src/bfd/watches.ts'
import { fromHex } from '../../src/lib/bytes.ts'
import { createLog } from '../../src/lib/log.ts'
import { openBfdReflex } from '../../src/os/bfd-reflex.ts'

const [, , address = '', other = '', key = '', start = address] = process.argv
const say = (line: string) => void (isMainThread && process.stdout.write(`${line}\n`))
const watches = new Watches({
  reflex: openBfdReflex(),
  local: { address, port: 7947 },
  start,
  intervalMs: 100,
  multiplier: 4,
  key: fromHex(key),
  random: Math.random,
  log: createLog('none'),
  onUp: () => say('up'),
  onLost: () => say('lost'),
  onPaused: () => say('paused'),
})
watches.set([{ name: 'other', address: other, port: 7947, start: other }])
say('ready')

function busy(ms: number): void {
  const endMs = performance.now() + ms
  while (performance.now() < endMs);
}

const stillAlive = setInterval(() => undefined, 60_000)
if (isMainThread) {
  const lines = createInterface({ input: process.stdin })
  lines.on('line', (line) => {
    if (line === 'busy') {
      busy(1000)
      say('done')
    } else if (line === 'close') watches.close()
    else if (line === 'exit') process.exit(0)
  })
  lines.on('close', () => {
    clearInterval(stillAlive)
    watches.close()
  })
}
