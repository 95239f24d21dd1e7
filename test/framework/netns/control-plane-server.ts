// SPDX-License-Identifier: Apache-2.0
/**
 * Stands in for an API server. Usage: `node control-plane-server.ts DIRECTORY NAME MODE PORT...`, where DIRECTORY has the
 * certificate. It answers with its name, its port and the client's address. /watch then sends a line every 100 ms, and
 * /idle stays open without sending more.
 */
import { readFileSync } from 'node:fs'
import { createServer } from 'node:https'
import { join } from 'node:path'
import { createServer as createTlsServer } from 'node:tls'

/** Each of these completes the TLS handshake, and then sends the text, followed by the chunk in an endless loop. */
const BROKEN_RESPONSES = {
  garbage: { text: '\u0000\u00FF\r\n\r\n', chunk: 'x'.repeat(1000) },
  slowHeaders: { text: 'HTTP/1.1 200 OK\r\nX-Slow: ', chunk: 'x' },
  endlessBody: { text: 'HTTP/1.1 500 Error\r\n\r\n', chunk: 'x'.repeat(100_000) },
  upgrade: { text: 'HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: x\r\n\r\n', chunk: 'x' },
  informational: { text: '', chunk: 'HTTP/1.1 102 Processing\r\n\r\n' },
}
export type ServerMode = 'healthy' | keyof typeof BROKEN_RESPONSES

const [directory = '', name, mode, ...ports] = process.argv.slice(2)
const tls = { cert: readFileSync(join(directory, 'server.crt')), key: readFileSync(join(directory, 'server.key')) }
const broken = Object.entries(BROKEN_RESPONSES).find(([key]) => key === mode)?.[1]

function keepWriting(stream: NodeJS.WritableStream, text: string): void {
  const timer = setInterval(() => stream.write(text), 100)
  stream.on('close', () => clearInterval(timer)).on('error', () => {})
}

for (const port of ports) {
  const server = broken
    ? createTlsServer(tls, (socket) => {
        socket.resume().write(broken.text)
        keepWriting(socket, broken.chunk)
      })
    : createServer(tls, ({ url, socket }, response) => {
        response.write(`${name} ${port} ${socket.remoteAddress?.replace('::ffff:', '')}\n`)
        if (url === '/watch') keepWriting(response, 'event\n')
        else if (url !== '/idle') response.end()
      })
  server.listen(Number(port), () => process.stdout.write(`listening on ${port}\n`))
}
