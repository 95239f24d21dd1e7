// SPDX-License-Identifier: Apache-2.0
/** Proxy servers on the loopback interface, which lead to one local port whatever address a client asks for. */
import { once } from 'node:events'
import { createServer as createHttpServer, type IncomingMessage } from 'node:http'
import { createServer as createHttpsServer, type ServerOptions } from 'node:https'
import { connect, createServer, type Server, type Socket } from 'node:net'
import { getNestedField } from '../../../src/lib/unstructured.ts'

/** The `host:port` that a client has asked for, and its `user:password` or ''. */
type TunnelRequest = Readonly<{ target: string; credentials: string }>
export type FakeProxy = Readonly<{ port: number; requests: readonly TunnelRequest[]; close(): void }>

const SOCKS_METHOD = { none: 0, password: 2 }
const SOCKS_ADDRESS_TYPE = { ipv4: 1, name: 3 }

/** Starts a proxy that serves CONNECT requests (RFC 9110 §9.3.6), with TLS if `tls` is given. */
export function startHttpProxy(getUpstreamPort: () => number, tls?: ServerOptions): Promise<FakeProxy> {
  const requests: TunnelRequest[] = []
  const server = tls ? createHttpsServer(tls) : createHttpServer()

  server.on('connect', ({ url = '', headers }: IncomingMessage, client: Socket) => {
    const encoded = headers['proxy-authorization']?.replace('Basic ', '') ?? ''
    requests.push({ target: url, credentials: Buffer.from(encoded, 'base64').toString() })

    client.write('HTTP/1.1 200 OK\r\n\r\n')
    splice(client, getUpstreamPort())
  })
  return listen(server, requests)
}

/** Starts a SOCKS5 proxy (RFC 1928). It asks for a password (RFC 1929) if the client offers one. */
export function startSocksProxy(getUpstreamPort: () => number): Promise<FakeProxy> {
  const requests: TunnelRequest[] = []

  const serve = async (client: Socket): Promise<void> => {
    const read = async (): Promise<Buffer> => (await once(client, 'data'))[0]

    const greeting = await read()
    const hasPassword = greeting.includes(SOCKS_METHOD.password, 2)
    client.write(Buffer.of(5, hasPassword ? SOCKS_METHOD.password : SOCKS_METHOD.none))

    let credentials = ''
    if (hasPassword) {
      const login = await read()
      const userEnd = 2 + login.readUInt8(1)
      credentials = `${login.toString('utf8', 2, userEnd)}:${login.toString('utf8', userEnd + 1)}`
      client.write(Buffer.of(1, 0))
    }

    requests.push({ target: parseSocksTarget(await read()), credentials })
    client.write(Buffer.of(5, 0, 0, SOCKS_ADDRESS_TYPE.ipv4, 0, 0, 0, 0, 0, 0))
    splice(client, getUpstreamPort())
  }

  return listen(
    createServer((client) => void serve(client).catch(() => client.destroy())),
    requests,
  )
}

/** Returns the `host:port` of a SOCKS5 request. An IPv6 address is written as 32 hexadecimal digits. */
function parseSocksTarget(request: Buffer): string {
  const address = request.subarray(4, -2)
  const port = request.readUInt16BE(request.length - 2)

  if (request[3] === SOCKS_ADDRESS_TYPE.name) return `${address.toString('utf8', 1)}:${port}`
  if (request[3] === SOCKS_ADDRESS_TYPE.ipv4) return `${address.join('.')}:${port}`
  return `${address.toString('hex')}:${port}`
}

function splice(client: Socket, upstreamPort: number): void {
  const upstream = connect(upstreamPort, '127.0.0.1')
  upstream.on('error', () => client.destroy())
  client.on('error', () => {}).on('close', () => upstream.destroy())
  client.pipe(upstream).pipe(client)
}

async function listen(server: Server, requests: readonly TunnelRequest[]): Promise<FakeProxy> {
  const clients: Socket[] = []
  server.on('connection', (client) => clients.push(client))
  await once(server.listen(0, '127.0.0.1'), 'listening')

  const close = (): void => {
    server.close()
    for (const client of clients) client.destroy()
  }
  return { port: Number(getNestedField(server.address(), 'port')), requests, close }
}
