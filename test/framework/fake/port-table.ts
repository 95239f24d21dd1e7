// SPDX-License-Identifier: Apache-2.0
/** Tracks the port bindings of one protocol on a simulated host. */
import { OperationalError } from '../../../src/lib/errors.ts'
import type { NetworkErrorDetails, SocketAddress } from '../../../src/net/socket-interfaces.ts'

export type PortBinding<Handler> = Readonly<{
  local: SocketAddress
  handler: Handler
  isClosed: boolean
  close(): void
}>

const MIN_EPHEMERAL_PORT = 32_768
const MAX_EPHEMERAL_PORT = 60_999
const WILDCARDS = new Set(['0.0.0.0', '::'])

export class PortTable<Handler> {
  readonly #protocol: string
  readonly #addresses: readonly string[]
  readonly #byPort = new Map<number, PortBinding<Handler>[]>()
  #nextFree = MIN_EPHEMERAL_PORT

  constructor(protocol: string, addresses: readonly string[]) {
    this.#protocol = protocol
    this.#addresses = addresses
  }

  /** Binds a port, or an ephemeral one for port 0. Throws `noAddress` or `addressInUse`, like the real `Network`. */
  bind({ address, port: requestedPort }: SocketAddress, handler: Handler): PortBinding<Handler> {
    const endpoint = `${this.#protocol} ${address} port ${requestedPort}`
    if (!WILDCARDS.has(address) && !this.#addresses.includes(address)) {
      throw createBindError('noAddress', `cannot bind ${endpoint}: this host has no such address`)
    }

    const port = requestedPort === 0 ? this.allocateEphemeralPort() : requestedPort
    const others = this.#byPort.get(port) ?? []
    if (others.some(({ local }) => addressesOverlap(local.address, address))) {
      throw createBindError('addressInUse', `cannot bind ${endpoint}: it is in use`)
    }

    const bound = { local: { address, port }, handler, isClosed: false, close: () => this.#close(bound) }
    this.#byPort.set(port, [...others, bound])
    return bound
  }

  /** Returns the binding that receives traffic for the address and port. */
  findBinding({ address, port }: SocketAddress): PortBinding<Handler> | undefined {
    return this.#byPort.get(port)?.find(({ local }) => addressesOverlap(local.address, address))
  }

  allocateEphemeralPort(): number {
    do {
      this.#nextFree = this.#nextFree >= MAX_EPHEMERAL_PORT ? MIN_EPHEMERAL_PORT : this.#nextFree + 1
    } while (this.#byPort.has(this.#nextFree))
    return this.#nextFree
  }

  #close(bound: PortBinding<Handler> & { isClosed: boolean }): void {
    bound.isClosed = true
    const rest = (this.#byPort.get(bound.local.port) ?? []).filter((other) => other !== bound)
    if (rest.length === 0) this.#byPort.delete(bound.local.port)
    else this.#byPort.set(bound.local.port, rest)
  }
}

/** Returns whether two bind addresses conflict. IPv4 and IPv6 never do, not even with `::`. */
function addressesOverlap(a: string, b: string): boolean {
  if (a.includes(':') !== b.includes(':')) return false
  return a === b || WILDCARDS.has(a) || WILDCARDS.has(b)
}

function createBindError(code: NetworkErrorDetails['code'], message: string): OperationalError<NetworkErrorDetails> {
  return new OperationalError({ code }, message)
}
