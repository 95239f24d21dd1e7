// SPDX-License-Identifier: Apache-2.0
/** The socket of the speakers' roll call. There is a Linux implementation, and an in-memory one for the simulator. */
import type { Link } from './links.ts'

/** A received datagram, with the index of its interface and the MAC address of its sender. */
export type RollCallDatagram = Readonly<{ payload: Uint8Array; index: number; mac: string }>

export type RollCallSocket = Readonly<{
  /** Broadcasts a datagram on one link. It is lost if the queue is full or the link is down. */
  send(payload: Uint8Array, link: Link): void
  close(): void
}>

/** Opens a socket on all interfaces. Throws an OperationalError. */
export type OpenRollCallSocket = (listener: (datagrams: readonly RollCallDatagram[]) => void) => RollCallSocket
