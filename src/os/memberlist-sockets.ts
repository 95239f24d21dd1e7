// SPDX-License-Identifier: Apache-2.0
/** UDP and TCP sockets for the memberlist. */
import { createSocket, type Socket } from 'node:dgram'
import { createServer, type ListenOptions, type Server } from 'node:net'
import type {
  BindOptions,
  ByteStream,
  DatagramSocket,
  SocketAddress,
  SocketFactory,
  StreamServer,
} from '../net/socket-interfaces.ts'
import { limitAcceptRate } from './accept-rate-limit.ts'
import { dialTcp } from './bgp-tcp-dial.ts'
import { formatSocketAddress, toNetworkError } from './network-errors.ts'
import { parseScopedAddress } from './tcp-options.ts'
import { getSocketEndpoints, TcpStream } from './tcp-stream.ts'

/**
 * Size of the UDP receive buffer, enough for the bursts of a thousand members. The kernel caps it at net.core.rmem_max.
 */
const RECEIVE_BUFFER_BYTES = 2 ** 20
/**
 * Maximum number of bytes queued for a blocked interface. Further datagrams are dropped, as they would be by a full
 * kernel queue.
 */
const MAX_UNSENT_BYTES = 256 * 1024

/**
 * Returns the SocketFactory that uses Linux sockets. The address determines the family. `::` receives IPv6 only, so
 * that both wildcard addresses can be bound to the same port. Link-local source and destination addresses must include
 * their interface (`fe80::1%eth0`).
 */
export function createLinuxSocketFactory(): SocketFactory {
  return { bindDatagrams, listenStreams, connectStream: (to, { timeoutMs }) => dialTcp({ to, timeoutMs }) }
}

async function bindDatagrams(
  binding: BindOptions<(bytes: Uint8Array, from: SocketAddress) => void>,
): Promise<DatagramSocket> {
  const { local, onReceived, onError } = binding
  const family = parseScopedAddress(local.address).ip.family === 'ipv6' ? 6 : 4
  const socket = createSocket({
    type: family === 4 ? 'udp4' : 'udp6',
    ipv6Only: family === 6,
    recvBufferSize: RECEIVE_BUFFER_BYTES,
    // IP addresses need no DNS lookup. Because this callback is synchronous, the kernel has the datagram when `send`
    // returns.
    lookup: (address, _options, found) => found(null, address, family),
  })
  await bindSocket(socket, local)

  socket.on('error', (error) => onError(toNetworkError(error, `receive on UDP ${formatSocketAddress(local)}`)))
  socket.on('message', (bytes, { address, port }) => onReceived(bytes, { address, port }))

  const { address, port } = socket.address()
  return new UdpSocket(socket, { address, port })
}

function bindSocket(socket: Socket, local: SocketAddress): Promise<void> {
  return new Promise((resolve, reject) => {
    const fail = (error: Error) => {
      socket.close()
      reject(toNetworkError(error, `bind UDP ${formatSocketAddress(local)}`))
    }
    socket.once('error', fail)
    socket.bind({ ...local, exclusive: true }, () => {
      socket.off('error', fail)
      resolve()
    })
  })
}

class UdpSocket implements DatagramSocket {
  readonly local: SocketAddress
  readonly #socket: Socket
  #closed = false

  constructor(socket: Socket, local: SocketAddress) {
    this.#socket = socket
    this.local = local
  }

  send({ address, port }: SocketAddress, bytes: Uint8Array): void {
    // Node throws for port 0 and treats an empty address as localhost. Both values can come from received datagrams.
    const isValidPort = Number.isInteger(port) && port >= 1 && port <= 65_535
    if (this.#closed || address === '' || !isValidPort) return

    if (this.#socket.getSendQueueSize() > MAX_UNSENT_BYTES) return
    this.#socket.send(bytes, port, address, ignoreSendError)
  }

  close(): void {
    if (this.#closed) return
    this.#closed = true
    this.#socket.close()
  }
}

/**
 * Ignores a send error (too large, no route, wrong family, no permission). The datagram is lost, as it could be
 * anywhere on the path.
 */
function ignoreSendError(): void {}

async function listenStreams(binding: BindOptions<(stream: ByteStream) => void>): Promise<StreamServer> {
  const { local, onReceived, onError } = binding
  const server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => {
    const endpoints = getSocketEndpoints(socket)
    if (endpoints === null) socket.destroy()
    else onReceived(new TcpStream(socket, endpoints))
  })

  limitAcceptRate(server)
  const listenOptions = {
    host: local.address,
    port: local.port,
    ipv6Only: parseScopedAddress(local.address).ip.family === 'ipv6',
    exclusive: true,
  }
  await startListening(server, listenOptions, `listen on TCP ${formatSocketAddress(local)}`)
  server.on('error', (error) => onError(toNetworkError(error, `accept on TCP ${formatSocketAddress(local)}`)))

  const address = server.address()
  const port = address === null || typeof address === 'string' ? local.port : address.port
  return {
    local: { address: local.address, port },
    close() {
      server.close()
    },
  }
}

/** Listen options for an already bound descriptor, which Node's type definitions do not cover. */
type BoundDescriptor = Readonly<{ fd: number; backlog: number }>

/**
 * Starts a server and resolves once it is listening. Rejects with an OperationalError whose message is "cannot
 * `action`: …".
 */
export function startListening(
  server: Server,
  listenOptions: ListenOptions | BoundDescriptor,
  action: string,
): Promise<void> {
  return new Promise((resolve, reject) => {
    const fail = (error: Error) => reject(toNetworkError(error, action))
    server.once('error', fail)
    server.listen(listenOptions, () => {
      server.off('error', fail)
      resolve()
    })
  })
}
