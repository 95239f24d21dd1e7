// SPDX-License-Identifier: Apache-2.0
/** UDP and TCP sockets for the memberlist. */
import { createSocket, type Socket } from 'node:dgram'
import { createServer, type ListenOptions, type Server } from 'node:net'
import type { Binding, ByteStream, Datagrams, Network, SocketAddress, StreamServer } from '../lib/sockets.ts'
import { openTcp } from './bgp-tcp.ts'
import { networkFault, placeOf } from './network-fault.ts'
import { holdBackRushes } from './rush.ts'
import { parseScoped } from './tcp-options.ts'
import { endsOf, TcpStream } from './tcp-stream.ts'

/**
 * Size of the UDP receive buffer, enough for the bursts of a thousand members. The kernel caps it at net.core.rmem_max.
 */
const RECEIVE_BUFFER_BYTES = 2 ** 20
/**
 * Maximum number of bytes queued for a blocked interface. Further datagrams are dropped, as they would be by a full
 * kernel queue.
 */
const MOST_UNSENT_BYTES = 256 * 1024

/**
 * Returns the `Network` implementation that uses Linux sockets. The address determines the family; `::` receives IPv6
 * only, so that both wildcard addresses can be bound to the same port. Link-local source and destination addresses must
 * include their interface (`fe80::1%eth0`).
 */
export function openNetwork(): Network {
  return { bindDatagrams, listenStreams, connectStream: (to, { timeoutMs }) => openTcp({ to, timeoutMs }) }
}

async function bindDatagrams(binding: Binding<(bytes: Uint8Array, from: SocketAddress) => void>): Promise<Datagrams> {
  const { local, onReceived, onFault } = binding
  const family = parseScoped(local.address).ip.family === 'ipv6' ? 6 : 4
  const socket = createSocket({
    type: family === 4 ? 'udp4' : 'udp6',
    ipv6Only: family === 6,
    recvBufferSize: RECEIVE_BUFFER_BYTES,
    // IP addresses need no DNS lookup. Because this callback is synchronous, the kernel has the datagram when `send`
    // returns.
    lookup: (address, _options, found) => found(null, address, family),
  })
  await bound(socket, local)
  socket.on('error', (error) => onFault(networkFault(error, `receive on UDP ${placeOf(local)}`)))
  socket.on('message', (bytes, { address, port }) => onReceived(bytes, { address, port }))
  const { address, port } = socket.address()
  return new UdpSocket(socket, { address, port })
}

function bound(socket: Socket, local: SocketAddress): Promise<void> {
  return new Promise((resolve, reject) => {
    const fail = (error: Error) => {
      socket.close()
      reject(networkFault(error, `bind UDP ${placeOf(local)}`))
    }
    socket.once('error', fail)
    socket.bind({ ...local, exclusive: true }, () => {
      socket.off('error', fail)
      resolve()
    })
  })
}

class UdpSocket implements Datagrams {
  readonly local: SocketAddress
  readonly #socket: Socket
  #closed = false

  constructor(socket: Socket, local: SocketAddress) {
    this.#socket = socket
    this.local = local
  }

  send({ address, port }: SocketAddress, bytes: Uint8Array): void {
    // Node throws for port 0 and treats an empty address as localhost. Both values can come from received datagrams.
    if (this.#closed || address === '' || port < 1 || port > 65_535 || !Number.isInteger(port)) return
    if (this.#socket.getSendQueueSize() > MOST_UNSENT_BYTES) return
    this.#socket.send(bytes, port, address, ignore)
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
function ignore(): void {}

async function listenStreams(binding: Binding<(stream: ByteStream) => void>): Promise<StreamServer> {
  const { local, onReceived, onFault } = binding
  const server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => {
    const ends = endsOf(socket)
    if (ends === null) socket.destroy()
    else onReceived(new TcpStream(socket, ends))
  })
  holdBackRushes(server)
  const where = {
    host: local.address,
    port: local.port,
    ipv6Only: parseScoped(local.address).ip.family === 'ipv6',
    exclusive: true,
  }
  await listening(server, where, `listen on TCP ${placeOf(local)}`)
  server.on('error', (error) => onFault(networkFault(error, `accept on TCP ${placeOf(local)}`)))
  const address = server.address()
  const port = address === null || typeof address === 'string' ? local.port : address.port
  return { local: { address: local.address, port }, close: () => void server.close() }
}

/** Listen options for an already bound descriptor, which Node's type definitions do not cover. */
type Inherited = Readonly<{ fd: number; backlog: number }>

/**
 * Starts a server and resolves once it is listening. Rejects with an OperationalError whose message is "cannot
 * `action`: …".
 */
export function listening(server: Server, where: ListenOptions | Inherited, action: string): Promise<void> {
  return new Promise((resolve, reject) => {
    const fail = (error: Error) => reject(networkFault(error, action))
    server.once('error', fail)
    server.listen(where, () => {
      server.off('error', fail)
      resolve()
    })
  })
}
