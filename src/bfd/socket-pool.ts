// SPDX-License-Identifier: Apache-2.0
/**
 * Manages the UDP sockets for BFD sessions with BGP peers: one for each combination of port, IP family and VRF in use.
 */
import type { BfdFastPath, FastPathId } from '../net/bfd-fast-path.ts'
import type { BfdSessionConfig } from './session-config.ts'

/** UDP destination ports of single-hop BFD (RFC 5881 §4) and multihop BFD (RFC 5883 §5). */
const SINGLE_HOP_PORT = 3784
const MULTIHOP_PORT = 4784
/** TTL of sent BFD packets, as RFC 5881 §5 requires. In multihop sessions the peer decides which TTL it accepts. */
const SEND_TTL = 255

export class BfdSocketPool {
  readonly #fastPath: BfdFastPath
  readonly #sockets = new Map<string, FastPathId>()

  constructor(fastPath: BfdFastPath) {
    this.#fastPath = fastPath
  }

  /**
   * Returns the socket for a BFD session config, opening it if necessary. Throws an OperationalError on network errors.
   */
  getOrOpen(config: BfdSessionConfig, port = getBfdPort(config)): FastPathId {
    const key = formatSocketKey(config, port)
    const existing = this.#sockets.get(key)
    if (existing !== undefined) return existing

    const local = { address: isIpv6(config) ? '::' : '0.0.0.0', port }
    const device = config.device === null ? {} : { device: config.device }
    const socket = this.#fastPath.openSocket(local, { ttl: SEND_TTL, ...device })
    this.#sockets.set(key, socket)
    return socket
  }

  /**
   * Returns whether `socket` listens on the BFD port that the session does not use, in the session's IP family and VRF.
   */
  isOtherPort(config: BfdSessionConfig, socket: FastPathId): boolean {
    return this.#sockets.get(formatSocketKey(config, getOtherBfdPort(config))) === socket
  }

  /**
   * Closes the sockets that none of the given sessions uses. Sessions in `onBothPorts` also keep the other BFD port
   * open.
   */
  closeUnused(configs: readonly BfdSessionConfig[], onBothPorts: readonly BfdSessionConfig[] = []): void {
    const inUse = new Set([
      ...configs.map((config) => formatSocketKey(config, getBfdPort(config))),
      ...onBothPorts.map((config) => formatSocketKey(config, getOtherBfdPort(config))),
    ])

    for (const [key, socket] of this.#sockets) {
      if (inUse.has(key)) continue
      this.#sockets.delete(key)
      this.#fastPath.closeSocket(socket)
    }
  }
}

/** Returns the UDP port on which both ends of the BFD session listen: 3784 for single-hop, 4784 for multihop. */
export function getBfdPort({ link }: BfdSessionConfig): number {
  return link === null ? MULTIHOP_PORT : SINGLE_HOP_PORT
}

/** Returns the BFD port to which a peer sends if it disagrees about whether the session is single-hop or multihop. */
export function getOtherBfdPort(config: BfdSessionConfig): number {
  return getBfdPort(config) === MULTIHOP_PORT ? SINGLE_HOP_PORT : MULTIHOP_PORT
}

function formatSocketKey(config: BfdSessionConfig, port: number): string {
  return `${port} ${isIpv6(config)} ${config.device ?? ''}`
}

function isIpv6({ address }: BfdSessionConfig): boolean {
  return address.includes(':')
}
