// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer, type IncomingMessage } from 'node:http'
import { join } from 'node:path'
import { test } from 'node:test'
import { createScratchDirectory } from '../../../../test/framework/apiserver/scratch-directory.ts'
import { getNestedField } from '../../../lib/unstructured.ts'
import { createPodExec } from './pod-exec.ts'

/** Encodes a short binary WebSocket frame (RFC 6455 §5.2) for a channel of the exec protocol: 1 is stdout, 3 the status. */
function encodeFrame(channel: number, text: string): Buffer {
  return Buffer.concat([Buffer.from([0x82, text.length + 1, channel]), Buffer.from(text)])
}

function formatHandshake({ headers }: IncomingMessage): string {
  const hash = createHash('sha1').update(`${headers['sec-websocket-key']}258EAFA5-E914-47DA-95CA-C5AB0DC85B11`)
  const fields = `Sec-WebSocket-Accept: ${hash.digest('base64')}\r\nSec-WebSocket-Protocol: v4.channel.k8s.io`
  return `HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n${fields}\r\n\r\n`
}

for (const { name, frames, expected } of [
  {
    name: 'returns the output of a command',
    frames: [encodeFrame(1, '{'), encodeFrame(1, '}'), encodeFrame(3, '{"status": "Success"}')],
    expected: { ok: true, stdout: '{}' },
  },
  {
    name: 'reports a failed command',
    frames: [encodeFrame(3, '{"status": "Failure", "message": "exit code 1"}')],
    expected: { ok: false, error: 'exit code 1' },
  },
  {
    name: 'skips the empty messages that open the channels',
    frames: [encodeFrame(1, ''), encodeFrame(3, ''), encodeFrame(1, 'a'), encodeFrame(3, '{"status": "Success"}')],
    expected: { ok: true, stdout: 'a' },
  },
  {
    name: 'reports a connection that ends without a status',
    frames: [encodeFrame(1, '{')],
    expected: { ok: false, error: 'the connection was closed before the command ended' },
  },
  {
    name: 'reports a refused request',
    frames: null,
    expected: { ok: false, error: 'Unexpected server response: 403' },
  },
]) {
  test(`createPodExec ${name}`, async (context) => {
    const requests: IncomingMessage[] = []
    const server = createServer().on('upgrade', (request, socket) => {
      requests.push(request)
      socket.on('error', () => {}).resume()
      socket.end(
        frames ? Buffer.concat([Buffer.from(formatHandshake(request)), ...frames]) : 'HTTP/1.1 403 Forbidden\r\n\r\n',
      )
    })
    await once(server.listen(0, '127.0.0.1'), 'listening')
    context.after(() => server.close())

    const kubeconfig = join(createScratchDirectory('pod-exec'), 'kubeconfig')
    const cluster = { server: `http://127.0.0.1:${Number(getNestedField(server.address(), 'port'))}` }
    const contexts = [{ name: 'a', context: { cluster: 'a' } }]
    writeFileSync(kubeconfig, JSON.stringify({ clusters: [{ name: 'a', cluster }], contexts, 'current-context': 'a' }))
    const execInPod = createPodExec({ kubeconfig, as: 'ann' })

    const result = await execInPod({ namespace: 'ns', pod: 'p', container: 'frr', command: ['vtysh', '-c', 'a b'] })

    assert.deepEqual(result, expected)
    const query = 'container=frr&stdout=true&command=vtysh&command=-c&command=a+b'
    assert.equal(requests[0]?.url, `/api/v1/namespaces/ns/pods/p/exec?${query}`)
    assert.equal(requests[0]?.headers['impersonate-user'], 'ann')
  })
}
