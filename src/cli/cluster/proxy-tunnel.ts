// SPDX-License-Identifier: Apache-2.0
/** Opens connections through an HTTP, HTTPS or SOCKS5 proxy. As with kubectl, the proxy resolves the server's name. */
import { once } from 'node:events'
import { request } from 'node:http'
import { connect, type Socket } from 'node:net'
import { type Duplex, duplexPair } from 'node:stream'
import { type ConnectionOptions, connect as connectTls } from 'node:tls'
import { urlToHttpOptions } from 'node:url'
import { getErrorMessage } from '../../lib/errors.ts'

/** The default port of each URL scheme. A proxy with any other scheme is not supported. */
export const DEFAULT_PORTS: Readonly<Record<string, number>> = {
  'http:': 80,
  'https:': 443,
  'socks5:': 1080,
  'socks5h:': 1080,
}

/**
 * Returns a stream to `server`, which buffers what is written until the tunnel is open. `proxyTls` applies to an HTTPS
 * proxy. A failure destroys the stream.
 *
 * The stream stands in for the proxy's socket for two reasons. An HTTP agent must get its connection at once, because
 * Node cannot abort a request that has none. Node also rejects a real socket on which the server's TLS greeting is
 * already waiting, which happens on a busy machine.
 */
export function openTunnel(proxy: URL, server: URL, proxyTls: ConnectionOptions): Duplex {
  const address = getAddress(proxy)
  const socket = proxy.protocol === 'https:' ? connectTls({ ...proxyTls, ...address }) : connect(address)

  const [tunnel, proxyEnd] = duplexPair()
  tunnel.on('close', () => socket.destroy())
  // An idle tunnel must not keep the process alive. During a request, the timeout's timer keeps it alive.
  socket.unref().setNoDelay().setKeepAlive(true, 15_000)

  const forward = (): void => {
    socket.on('error', (error) => tunnel.destroy(error))
    proxyEnd.pipe(socket)
    socket.pipe(proxyEnd)
  }
  void requestTunnel(socket, proxy, server).then(forward, (error: unknown) =>
    tunnel.destroy(new Error(`the proxy ${proxy.host} opened no tunnel: ${getErrorMessage(error)}`)),
  )

  // Without TLS, the agent uses this stream as its socket, and calls these methods of `net.Socket` on it.
  const ignore = () => tunnel
  return Object.assign(tunnel, { setKeepAlive: ignore, setTimeout: ignore, ref: ignore, unref: ignore })
}

/** Asks the proxy at the other end of `socket` to connect it to `server`. */
async function requestTunnel(socket: Socket, proxy: URL, server: URL): Promise<void> {
  const destination = getAddress(server)
  const userId = decodeURIComponent(proxy.username)
  const password = decodeURIComponent(proxy.password)

  if (proxy.protocol.startsWith('socks')) {
    const [{ SocksClient }] = await Promise.all([import('socks'), once(socket, 'connect')])
    const settings = { ...getAddress(proxy), type: 5, userId, password } as const
    await SocksClient.createConnection({ command: 'connect', proxy: settings, destination, existing_socket: socket })
    return
  }

  const path = `${server.hostname}:${destination.port}`
  const login = Buffer.from(`${userId}:${password}`).toString('base64')
  const headers = { Host: path, ...(userId && { 'Proxy-Authorization': `Basic ${login}` }) }
  const sent = request({ method: 'CONNECT', path, headers, createConnection: () => socket }).end()

  const [{ statusCode, statusMessage }] = await once(sent, 'connect')
  if (statusCode !== 200) throw new Error(`${statusCode} ${statusMessage}`)
}

/** Returns the host of a URL, without the brackets of an IPv6 address, and its port or that of its scheme. */
export function getAddress(url: URL): Readonly<{ host: string; port: number }> {
  return { host: urlToHttpOptions(url).hostname ?? '', port: Number(url.port || DEFAULT_PORTS[url.protocol]) }
}
