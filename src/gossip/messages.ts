// SPDX-License-Identifier: Apache-2.0
/** Types for the messages of hashicorp/memberlist, protocol versions 1 to 5. */

/** The type byte of each memberlist message. */
export const MESSAGE_TYPE_CODES = {
  ping: 0,
  indirectPing: 1,
  ack: 2,
  suspect: 3,
  alive: 4,
  dead: 5,
  pushPull: 6,
  compound: 7,
  user: 8,
  compress: 9,
  encrypt: 10,
  nack: 11,
  crc: 12,
  error: 13,
  label: 244,
} as const

/**
 * Sender of a ping. The IP address has 4 or 16 bytes, as on the wire. Older members send no source, in which case the
 * fields are empty, 0 and ''.
 */
type PingSource = Readonly<{ sourceAddress: Uint8Array; sourcePort: number; sourceNode: string }>

export type PingMessage = PingSource & Readonly<{ type: 'ping'; sequence: number; node: string }>
export type IndirectPingMessage = PingSource &
  Readonly<{ type: 'indirectPing'; sequence: number; target: Uint8Array; port: number; node: string; nack: boolean }>
export type AckMessage = Readonly<{ type: 'ack'; sequence: number; payload: Uint8Array }>
export type NackMessage = Readonly<{ type: 'nack'; sequence: number }>
export type SuspectMessage = Readonly<{ type: 'suspect'; incarnation: number; node: string; from: string }>
export type AliveMessage = Readonly<{
  type: 'alive'
  incarnation: number
  node: string
  address: Uint8Array
  port: number
  meta: Uint8Array
  /**
   * Minimum, maximum and current version of the protocol and of the delegate: six numbers, or none from an old member.
   */
  versions: Uint8Array
}>
/** Declares a member dead. `from` equals `node` if the member leaves gracefully. */
export type DeadMessage = Readonly<{ type: 'dead'; incarnation: number; node: string; from: string }>
/** An application-defined memberlist message. Neither MetalLB nor this project sends any. */
type UserMessage = Readonly<{ type: 'user'; bytes: Uint8Array }>
/** The state of one member in a push/pull message. */
export type PushPullMemberState = Readonly<{
  name: string
  address: Uint8Array
  port: number
  meta: Uint8Array
  incarnation: number
  state: 'alive' | 'suspect' | 'dead' | 'left'
  versions: Uint8Array
}>
/** Full membership state, sent over TCP in both directions. */
export type PushPullMessage = Readonly<{
  type: 'pushPull'
  nodes: readonly PushPullMemberState[]
  userState: Uint8Array
  join: boolean
}>
/** A memberlist error message, sent over TCP in place of a response. */
export type ErrorResponse = Readonly<{ type: 'error'; message: string }>

export type GossipMessage =
  | PingMessage
  | IndirectPingMessage
  | AckMessage
  | NackMessage
  | SuspectMessage
  | AliveMessage
  | DeadMessage
  | UserMessage
  | PushPullMessage
  | ErrorResponse

/** Reasons for dropping a malformed gossip packet or stream. The drop counters use these names. */
export const GOSSIP_DROP_REASONS = [
  'truncated',
  'unknownType',
  'notMsgpack',
  'wrongField',
  'tooLarge',
  'badChecksum',
  'badCompression',
  'notDecrypted',
  'notEncrypted',
  'wrongLabel',
] as const
export type GossipDropReason = (typeof GOSSIP_DROP_REASONS)[number]
export type MalformedGossip = Readonly<{ malformed: GossipDropReason }>
