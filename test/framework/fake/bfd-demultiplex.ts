// SPDX-License-Identifier: Apache-2.0
/** Matches received packets to sessions in the simulated BFD fast path, as the native implementation does. */
import type { BfdFastPathPeer, BfdReceivedPacket, FastPathId } from '../../../src/net/bfd-fast-path.ts'

/** Position of the Your Discriminator field in a control packet (RFC 5880 §4.1). */
const YOUR_DISCRIMINATOR_START = 8
const YOUR_DISCRIMINATOR_END = 12

type SessionKey = Readonly<{ socket: FastPathId; peer: BfdFastPathPeer }>

export function matchesBfdSession({ socket, peer }: SessionKey, arrival: Omit<BfdReceivedPacket, 'session'>): boolean {
  const { from, bytes } = arrival
  if (arrival.socket !== socket || from.address !== peer.to.address) return false
  if (bytes.length < YOUR_DISCRIMINATOR_END) return false
  if (peer.remotePort !== null && from.port !== peer.remotePort) return false

  const discriminator = readYourDiscriminator(bytes)
  return discriminator === 0 || discriminator === peer.discriminator
}

/** Returns the Your Discriminator field of a BFD control packet, or 0 if the sender does not know it yet. */
export function readYourDiscriminator(bytes: Uint8Array): number {
  if (bytes.length < YOUR_DISCRIMINATOR_END) return 0
  return readUint(bytes, YOUR_DISCRIMINATOR_START, YOUR_DISCRIMINATOR_END)
}

/** Reads a big-endian number. A DataView would cost more than all other handling of a packet. */
export function readUint(bytes: Uint8Array, start: number, end: number): number {
  let value = 0
  for (let at = start; at < end; at++) value = value * 256 + (bytes[at] ?? 0)
  return value
}
