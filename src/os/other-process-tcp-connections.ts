// SPDX-License-Identifier: Apache-2.0
/**
 * Lists the TCP connections of other processes in this network namespace (sock_diag(7)). This needs no capability, and
 * works from a PID namespace in which those processes are invisible. The kernel filters by address, so the connections
 * of a busy node are not copied.
 *
 *   inet_diag_req_v2  u8 family · u8 protocol · u8 extensions · u8 – · u32 states · inet_diag_sockid
 *   inet_diag_msg     u8 family · u8 state · u8 timer · u8 retransmits · inet_diag_sockid · u32 expires ·
 *                     u32 receive queue · u32 send queue · u32 uid · u32 inode
 *   inet_diag_sockid  be16 local port · be16 remote port · 16 local address · 16 remote address · u32 device · u64 cookie
 */
import { fstatSync, readdirSync } from 'node:fs'
import { getSystemErrorName } from 'node:util'
import { OperationalError } from '../lib/errors.ts'
import type { OtherProcessTcpConnection } from '../net/bgp-sockets.ts'
import { ADDRESS_BITS, formatIp, type Ip, type IpFamily } from '../net/ip.ts'
import { decodeIpFromBytes, encodeIpToBytes, unmapIpv4 } from '../net/ip-bytes.ts'
import type { SocketAddress } from '../net/socket-interfaces.ts'
import type { OsError } from './errors.ts'
import { loadNativeAddon } from './native-addon.ts'
import {
  ADDRESS_FAMILY_NUMBERS,
  decodeNetlinkAttributes,
  encodeNetlinkRequest,
  splitNetlinkMessages,
} from './netlink.ts'

const NETLINK_SOCK_DIAG = 4
const SOCK_DIAG_BY_FAMILY = 20
const IPPROTO_TCP = 6
const TCP_ESTABLISHED = 1
const REQUEST_BYTES = 56
const REQUEST_STATES_OFFSET = 4
const MESSAGE_BYTES = 72
/** Byte offsets in inet_diag_msg. */
const AT = { localPort: 4, remotePort: 6, localIp: 8, remoteIp: 24, device: 40, inode: 68 } as const
const LITTLE_ENDIAN = true
const INET_DIAG_REQ_BYTECODE = 1
const INET_DIAG_TOS = 5
const INET_DIAG_TCLASS = 6
const INET_DIAG_BC_JMP = 1
const INET_DIAG_BC_D_COND = 8
/** Sizes of a bytecode operation, and of a condition without its address (see `encodeFilter`). */
const OPERATION_BYTES = 4
const CONDITION_HEADER_BYTES = 12
const ANY_PORT = -1

type SocketEntry = OtherProcessTcpConnection & Readonly<{ inode: number }>

/**
 * Returns the established TCP connections that other processes have with the given remote addresses. Throws an
 * OperationalError with code `system`.
 *
 * Connections of a process that has exited are never included, because the kernel has started closing them.
 */
export function listOtherProcessTcpConnections(remotes: readonly Ip[]): readonly OtherProcessTcpConnection[] {
  if (remotes.length === 0) return []

  // An IPv6 socket may carry IPv4, so IPv6 sockets are always listed.
  const families: IpFamily[] = remotes.some(({ family }) => family === 'ipv4') ? ['ipv4', 'ipv6'] : ['ipv6']
  // A connection that no process has accepted yet has no inode, and carries no session.
  const sockets = families.flatMap((family) => dumpSockets(family, remotes)).filter(({ inode }) => inode !== 0)
  if (sockets.length === 0) return []

  const ownInodes = listProcessSocketInodes()
  const ownSockets = sockets.filter(({ inode }) => ownInodes.has(inode))

  // If the peer runs on this node, its end of this process's connection is also listed and must be excluded.
  const isPeerOfOwnSocket = ({ local, remote }: SocketEntry) =>
    ownSockets.some((own) => isSameEndpoint(own.local, remote) && isSameEndpoint(own.remote, local))

  const otherSockets = sockets.filter((socket) => !ownInodes.has(socket.inode) && !isPeerOfOwnSocket(socket))
  return otherSockets.map(({ inode: _inode, ...connection }) => connection)
}

/** Asks the kernel for the established TCP sockets of one family that are connected to one of `remotes`. */
function dumpSockets(family: IpFamily, remotes: readonly Ip[]): readonly SocketEntry[] {
  // Both fields are bit masks. `extensions` requests attribute N with bit N - 1; these two attributes carry the DSCP.
  const extensions = (1 << (INET_DIAG_TOS - 1)) | (1 << (INET_DIAG_TCLASS - 1))
  const states = 1 << TCP_ESTABLISHED

  const header = Buffer.alloc(REQUEST_BYTES)
  header.set([ADDRESS_FAMILY_NUMBERS[family], IPPROTO_TCP, extensions])
  header.writeUInt32LE(states, REQUEST_STATES_OFFSET)

  const filter = new Map([[INET_DIAG_REQ_BYTECODE, encodeFilter(remotes)]])
  const request = encodeNetlinkRequest({ type: SOCK_DIAG_BY_FAMILY, isDump: true }, header, filter)

  const reply = loadNativeAddon().netlinkRequest(NETLINK_SOCK_DIAG, request)
  if (typeof reply === 'number') throw createListError(`sock_diag failed with ${getSystemErrorName(reply)}`)
  return [...splitNetlinkMessages(reply)].flatMap(({ body }) =>
    body.length < MESSAGE_BYTES ? [] : decodeSocket(body, family),
  )
}

/**
 * Encodes inet_diag bytecode that accepts sockets with one of the given remote addresses. Each operation is `u8 code ·
 * u8 yes · u16 no`, where `yes` and `no` are the bytes to skip. A jump to the end accepts, and a jump 4 bytes past the
 * end rejects. A condition continues with `u8 family · u8 prefix length · u16 – · i32 port · address`.
 */
function encodeFilter(remotes: readonly Ip[]): Uint8Array {
  // The program is built from its end, because each jump needs the length of the code that follows it.
  let program: Uint8Array = Buffer.alloc(0)
  for (const ip of remotes) {
    const condition = encodeRemoteCondition(ip)
    program = program.length === 0 ? condition : Buffer.concat([condition, encodeJumpOver(program), program])
  }
  return program
}

/** Encodes a condition that skips the next operation unless the socket's remote address is `ip`. */
function encodeRemoteCondition(ip: Ip): Uint8Array {
  const condition = Buffer.concat([new Uint8Array(CONDITION_HEADER_BYTES), encodeIpToBytes(ip)])
  condition.set([INET_DIAG_BC_D_COND, condition.length])
  condition.writeUInt16LE(condition.length + OPERATION_BYTES, 2)
  condition.set([ADDRESS_FAMILY_NUMBERS[ip.family], ADDRESS_BITS[ip.family]], OPERATION_BYTES)
  condition.writeInt32LE(ANY_PORT, 8)
  return condition
}

/** Encodes an operation that accepts the socket by jumping over the rest of the program. */
function encodeJumpOver(rest: Uint8Array): Uint8Array {
  const jump = Buffer.of(INET_DIAG_BC_JMP, OPERATION_BYTES, 0, 0)
  jump.writeUInt16LE(rest.length + OPERATION_BYTES, 2)
  return jump
}

function decodeSocket(body: Uint8Array, family: IpFamily): SocketEntry {
  const view = new DataView(body.buffer, body.byteOffset, body.byteLength)
  const readAddress = (at: number) => {
    const ip = decodeIpFromBytes(body.subarray(at, at + ADDRESS_BITS[family] / 8), family)
    return family === 'ipv6' ? unmapIpv4(ip) : ip
  }

  const remote = readAddress(AT.remoteIp)
  const attributes = decodeNetlinkAttributes(body.subarray(MESSAGE_BYTES))
  const [trafficClass = 0] = attributes.get(remote.family === 'ipv4' ? INET_DIAG_TOS : INET_DIAG_TCLASS) ?? []
  return {
    local: { address: formatIp(readAddress(AT.localIp)), port: view.getUint16(AT.localPort) },
    remote: { address: formatIp(remote), port: view.getUint16(AT.remotePort) },
    deviceIndex: view.getUint32(AT.device, LITTLE_ENDIAN),
    dscp: trafficClass >> 2,
    inode: view.getUint32(AT.inode, LITTLE_ENDIAN),
  }
}

function listProcessSocketInodes(): ReadonlySet<number> {
  let descriptors: readonly string[]
  try {
    descriptors = readdirSync('/proc/self/fd')
  } catch (error) {
    throw createListError(`/proc/self/fd cannot be read (${String(Reflect.get(Object(error), 'code'))})`)
  }
  return new Set(descriptors.flatMap((name) => readSocketInode(Number(name)) ?? []))
}

function readSocketInode(fd: number): number | null {
  try {
    const stats = fstatSync(fd)
    return stats.isSocket() ? stats.ino : null
  } catch {
    return null // The descriptor of the directory listing itself is already closed.
  }
}

function isSameEndpoint(a: SocketAddress, b: SocketAddress): boolean {
  return a.address === b.address && a.port === b.port
}

function createListError(reason: string): OperationalError<OsError> {
  return new OperationalError({ code: 'system' }, `cannot list the TCP connections of this node: ${reason}`)
}
