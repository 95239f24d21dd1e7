// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { createConnection } from 'node:net'
import { after, test } from 'node:test'
import { systemClock } from '../../lib/clock.ts'
import { Metrics } from '../../lib/metrics.ts'
import { requestListener } from './answer.ts'
import { listen, plainServer } from './listen.ts'
import { registerProcessMetrics } from './process-metrics.ts'
import { openly } from './reading.ts'

const metrics = new Metrics()
registerProcessMetrics(metrics, 'controller', systemClock)
metrics
  .gauge('addresses', 'Of many pools.', ['pool'])
  .readFrom(() => Array.from({ length: 2000 }, (_, pool) => [{ pool: `pool-${pool}` }, pool]))
const server = plainServer(requestListener('the metrics server', openly({ metrics, documents: () => null })))
const { port, close } = await listen(server, { port: 0, host: '127.0.0.1' }, 'metrics')
after(close)

test('the metrics server disconnects a client that pipelines requests', async () => {
  const socket = createConnection({ port, host: '127.0.0.1' })
  socket.on('error', () => undefined) // The server closes the socket while the client is still writing.
  socket.resume()
  socket.write('GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n'.repeat(1000))
  let received = 0
  socket.on('data', (data) => (received += data.toString().split('HTTP/1.1 200').length - 1))
  await new Promise((resolve) => socket.once('close', resolve)) // `once` would reject after a connection reset.
  assert.ok(received < 2, `received ${received} responses`)
})
