// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { createConnection } from 'node:net'
import { after, test } from 'node:test'
import { MetricRegistry } from '../lib/metric-registry.ts'
import { createRequestListener } from './http-response.ts'
import { createHttpServer, listen } from './http-server.ts'
import { createPublicMetricsHandler } from './metrics-and-admin-handlers.ts'
import { registerProcessMetrics } from './process-metrics.ts'

const metrics = new MetricRegistry()
registerProcessMetrics(metrics, 'controller')
metrics
  .gauge('addresses', 'Of many pools.', ['pool'])
  .setCollector(() => Array.from({ length: 2000 }, (_, pool) => [{ pool: `pool-${pool}` }, pool]))
const server = createHttpServer(
  createRequestListener('the metrics server', createPublicMetricsHandler({ metrics, adminHandlers: () => null })),
)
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
