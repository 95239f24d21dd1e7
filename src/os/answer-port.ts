// SPDX-License-Identifier: Apache-2.0
/** Packet sockets for sending probes on a link. They receive the replies regardless of firewall rules. */
import { close, readSync, writeSync } from 'node:fs'
import type { AnswerPort, NeighborProtocol } from '../lib/neighbors.ts'
import type { Link } from '../lib/net.ts'
import { systemFault } from './fault.ts'
import { loadNative } from './native.ts'
import {
  encodeFilter,
  type Instruction,
  LOAD_BYTE,
  LOAD_HALF,
  LOAD_WORD,
  onlyEqual,
  onlyEtherType,
  RETURN,
  statement,
} from './neighbor-filter.ts'

const ETHER_TYPES = { arp: 0x0806, ndp: 0x86dd } as const
/**
 * BPF conditions that match ARP replies, or neighbour advertisements whose ICMPv6 header directly follows the IPv6
 * header.
 */
const ANSWERS: Readonly<Record<NeighborProtocol, readonly Instruction[]>> = {
  arp: [statement(LOAD_HALF, 20), ...onlyEqual(2)],
  ndp: [statement(LOAD_BYTE, 20), ...onlyEqual(58), statement(LOAD_BYTE, 54), ...onlyEqual(136)],
}
const WHOLE_FRAME = 0xffff_ffff
/** Size of the receive buffer. A longer frame is truncated and then fails to parse as a reply. */
const FRAME_BYTES = 1514

/**
 * Opens a packet socket that receives all ARP replies or neighbour advertisements on a link. Throws an OperationalError
 * with code `noCapability`, `noLink`, `linkDown` or `system`.
 */
export function openAnswerPort(protocol: NeighborProtocol, link: Link): AnswerPort {
  return openPort(link, ETHER_TYPES[protocol], ANSWERS[protocol])
}

/**
 * Opens a packet socket that receives all TCP packets from an IPv4 address, given as a 32-bit number. Throws an
 * OperationalError with code `noCapability`, `noLink`, `linkDown` or `system`.
 */
export function openTcpPort(from: number, link: Link): AnswerPort {
  const isTcp = [statement(LOAD_BYTE, 23), ...onlyEqual(6)]
  return openPort(link, 0x0800, [...isTcp, statement(LOAD_WORD, 26), ...onlyEqual(from)])
}

function openPort(link: Link, etherType: number, answers: readonly Instruction[]): AnswerPort {
  const filter = encodeFilter([...onlyEtherType(etherType), ...answers, statement(RETURN, WHOLE_FRAME)])
  const descriptor = loadNative().packetOpen(etherType, link.index, filter)
  if (descriptor < 0) throw systemFault(descriptor, `open a packet socket on interface ${link.name}`)
  const room = new Uint8Array(FRAME_BYTES)
  return {
    send(frame) {
      attempt(() => writeSync(descriptor, frame))
    },
    receive() {
      const length = attempt(() => readSync(descriptor, room))
      return length === null ? null : room.subarray(0, length)
    },
    // Close asynchronously, because the kernel waits about 10 ms for the socket's readers.
    close: () => close(descriptor, () => {}),
  }
}

/** Runs a non-blocking read or write. Returns null if no frame is waiting, the queue is full, or the link is down. */
function attempt(work: () => number): number | null {
  // Every poll ends with an error, and capturing its stack trace would cost more than the probe itself.
  const { stackTraceLimit } = Error
  Error.stackTraceLimit = 0
  try {
    return work()
  } catch {
    return null
  } finally {
    Error.stackTraceLimit = stackTraceLimit
  }
}
