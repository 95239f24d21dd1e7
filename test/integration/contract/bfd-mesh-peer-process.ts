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
import { BfdMeshSessions } from '../../../src/bfd/mesh-sessions.ts'
import { createLog } from '../../../src/lib/log.ts'
import { decodeHex } from '../../../src/net/mac-and-hex.ts'
import { startBfdFastPath } from '../../../src/os/bfd-fast-path.ts'

const [, , address = '', peerAddress = '', key = '', instanceId = address] = process.argv
const printLine = (line: string) => {
  if (isMainThread) process.stdout.write(`${line}\n`)
}
const mesh = new BfdMeshSessions({
  fastPath: startBfdFastPath(),
  local: { address, port: 7947 },
  instanceId,
  intervalMs: 100,
  multiplier: 4,
  key: decodeHex(key),
  random: Math.random,
  log: createLog('none'),
  onUp: () => printLine('up'),
  onLost: () => printLine('lost'),
  onPaused: () => printLine('paused'),
})
mesh.set([{ name: 'other', address: peerAddress, port: 7947, instanceId: peerAddress }])
printLine('ready')

function blockEventLoop(ms: number): void {
  const endMs = performance.now() + ms
  while (performance.now() < endMs);
}

const keepAlive = setInterval(() => undefined, 60_000)
if (isMainThread) {
  const lines = createInterface({ input: process.stdin })
  lines.on('line', (line) => {
    if (line === 'busy') {
      blockEventLoop(1000)
      printLine('done')
    } else if (line === 'close') mesh.close()
    else if (line === 'exit') process.exit(0)
  })
  lines.on('close', () => {
    clearInterval(keepAlive)
    mesh.close()
  })
}
