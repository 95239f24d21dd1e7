// SPDX-License-Identifier: Apache-2.0
/**
 * Stand-in router for tcp-device.test.ts, in a separate network namespace. It sends its name on every connection, and
 * connects back to each port that it reads from stdin.
 */
import { createInterface } from 'node:readline'
import { createBgpSocketFactory } from '../../../src/os/bgp-sockets.ts'

const [, , name = '', local = '', peer = ''] = process.argv
const PORT = 179
const sockets = createBgpSocketFactory()
const listener = await sockets.listen({
  local: { address: local, port: PORT },
  peers: new Map([[peer, {}]]),
  onStream: (stream) => {
    stream.write(Buffer.from(name))
    stream.end()
  },
  onError: (error) => console.error(error.message),
})
console.log('ready')
createInterface({ input: process.stdin })
  .on('line', (port) => void dialBack(Number(port)))
  .on('close', () => {
    listener.close()
    process.exit(0)
  })

async function dialBack(port: number): Promise<void> {
  const stream = await sockets.dial({ to: { address: peer, port }, timeoutMs: 10_000 })
  stream.write(Buffer.from(name))
  stream.end()
}
