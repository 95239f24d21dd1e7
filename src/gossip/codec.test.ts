// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MESSAGES } from '../../test/framework/builders/gossip-vectors.ts'
import { decodeHex, encodeHex } from '../net/mac-and-hex.ts'
import { decodeGossipMessage, encodeGossipMessage, MAX_PUSH_PULL_MEMBER_STATES } from './codec.ts'
import type { AliveMessage, GossipMessage, PushPullMemberState } from './messages.ts'

const NONE = new Uint8Array(0)
const IP4 = decodeHex('c0000201')
const IP6 = decodeHex('20010db8000000000000000000000001')
const VERSIONS = decodeHex('010502000000')
const NO_SOURCE = { sourceAddress: NONE, sourcePort: 0, sourceNode: '' }
const LONG_NAME = 'node-with-a-name-of-more-than-31-bytes.example'
const ALIVE: AliveMessage = {
  type: 'alive',
  incarnation: 3,
  node: LONG_NAME,
  address: IP4,
  port: 7946,
  meta: NONE,
  versions: VERSIONS,
}
const STATES = ['alive', 'suspect', 'dead', 'left'] as const
const buildRemoteStates = (count: number): PushPullMemberState[] =>
  STATES.slice(0, count).map((state, index) => {
    const incarnation = index * 100
    return { name: `n${index}`, address: IP4, port: 7946, meta: NONE, incarnation, state, versions: VERSIONS }
  })
const ERROR = 'Encryption is configured but remote state is not encrypted'

const EXPECTED: Readonly<Record<string, GossipMessage>> = {
  ping: { type: 'ping', sequence: 1, node: 'n2', sourceAddress: IP4, sourcePort: 7946, sourceNode: 'n1' },
  'ping of an older member, without a source': { type: 'ping', sequence: 4_294_967_295, node: 'n2', ...NO_SOURCE },
  'indirect ping': {
    type: 'indirectPing',
    sequence: 200,
    target: IP6,
    port: 7946,
    node: 'n2',
    nack: true,
    sourceAddress: IP4,
    sourcePort: 80,
    sourceNode: 'n1',
  },
  'indirect ping without source and nack': {
    type: 'indirectPing',
    sequence: 65_536,
    target: IP4,
    port: 127,
    node: 'n2',
    nack: false,
    ...NO_SOURCE,
  },
  ack: { type: 'ack', sequence: 300, payload: NONE },
  'ack with a payload': { type: 'ack', sequence: 70_000, payload: decodeHex('010203') },
  nack: { type: 'nack', sequence: 128 },
  suspect: { type: 'suspect', incarnation: 1, node: 'n2', from: 'n1' },
  'alive with a name of raw 16': ALIVE,
  'alive of an IPv6 address with meta': {
    ...ALIVE,
    incarnation: 255,
    node: 'n1',
    address: IP6,
    port: 65_535,
    meta: Uint8Array.from(Buffer.from('meta')),
  },
  'alive without versions': { ...ALIVE, incarnation: 256, node: 'n1', port: 1, versions: NONE },
  dead: { type: 'dead', incarnation: 65_535, node: 'n2', from: 'n1' },
  error: { type: 'error', message: ERROR },
  'push/pull without nodes': { type: 'pushPull', nodes: [], userState: NONE, join: true },
  'push/pull of three': { type: 'pushPull', nodes: buildRemoteStates(3), userState: NONE, join: true },
  'push/pull of four in all states, with user state': {
    type: 'pushPull',
    nodes: buildRemoteStates(4),
    userState: Uint8Array.from(Buffer.from('user')),
    join: false,
  },
}

for (const { name, hex } of MESSAGES) {
  test(`gossip codec matches memberlist byte for byte and detects every truncation of the message "${name}"`, () => {
    const bytes = decodeHex(hex)
    const message = decodeGossipMessage(bytes)
    assert.deepEqual(message, EXPECTED[name])
    assert(!('malformed' in message))
    assert.equal(encodeHex(encodeGossipMessage(message)), hex)
    for (let length = 0; length < bytes.length; length++) {
      assert.deepEqual(decodeGossipMessage(bytes.subarray(0, length)), { malformed: 'truncated' })
    }
  })
}

test('gossip codec encodes a user message as the type byte followed by the raw payload', () => {
  const message = { type: 'user', bytes: decodeHex('0102') } as const
  assert.equal(encodeHex(encodeGossipMessage(message)), '080102')
  assert.deepEqual(decodeGossipMessage(decodeHex('080102')), message)
  assert.deepEqual(decodeGossipMessage(decodeHex('08')), { type: 'user', bytes: NONE })
})

test('decodeGossipMessage returns messages that do not share memory with the input buffer', () => {
  for (const hex of [...MESSAGES.map((vector) => vector.hex), '080102']) {
    const arrived = Buffer.from(hex, 'hex')
    const message = decodeGossipMessage(arrived)
    arrived.fill(0xee)
    assert.deepEqual(message, decodeGossipMessage(decodeHex(hex)))
  }
})

const PING = { type: 'ping', sequence: 0, node: '', ...NO_SOURCE } as const
const WRONG = { malformed: 'wrongField' }
/** The expected values are the results of memberlist v0.5.1 for the same bytes, except in cases marked as stricter. */
const CASES: readonly Readonly<{ name: string; hex: string; expected: object }>[] = [
  { name: 'decodeGossipMessage uses default values for a ping without fields', hex: '0080', expected: PING },
  { name: 'decodeGossipMessage uses the default value for a nil field', hex: '0081a55365714e6fc0', expected: PING },
  {
    name: 'decodeGossipMessage ignores an unknown field',
    hex: '0082a161c70300010203a55365714e6f05',
    expected: { ...PING, sequence: 5 },
  },
  { name: 'decodeGossipMessage matches field names case-sensitively', hex: '0081a57365716e6f01', expected: PING },
  {
    name: 'decodeGossipMessage accepts a field name encoded as msgpack str 8',
    hex: '0081d9055365714e6f05',
    expected: { ...PING, sequence: 5 },
  },
  {
    name: 'decodeGossipMessage accepts a 64-bit integer whose value fits the field',
    hex: '0081a55365714e6fcf0000000000000001',
    expected: { ...PING, sequence: 1 },
  },
  {
    name: 'decodeGossipMessage accepts a signed integer whose value fits the field',
    hex: '0081a55365714e6fd201000000',
    expected: { ...PING, sequence: 16_777_216 },
  },
  {
    name: 'decodeGossipMessage accepts msgpack bin in place of raw',
    hex: '0081a44e6f6465c40161',
    expected: { ...PING, node: 'a' },
  },
  {
    name: 'decodeGossipMessage ignores trailing bytes',
    hex: '0081a55365714e6f01ffff',
    expected: { ...PING, sequence: 1 },
  },
  {
    name: 'decodeGossipMessage uses the last value of a duplicated field',
    hex: '0082a55365714e6f01a55365714e6f02',
    expected: { ...PING, sequence: 2 },
  },
  {
    name: 'decodeGossipMessage rejects a sequence number above 32 bits',
    hex: '0081a55365714e6fcf0000000100000000',
    expected: WRONG,
  },
  { name: 'decodeGossipMessage rejects a sequence number of −1', hex: '0081a55365714e6fff', expected: WRONG },
  {
    name: 'decodeGossipMessage rejects a sequence number of −1 encoded in 8 bytes',
    hex: '0081a55365714e6fd3ffffffffffffffff',
    expected: WRONG,
  },
  {
    name: 'decodeGossipMessage rejects a float as sequence number',
    hex: '0081a55365714e6fcb3ff0000000000000',
    expected: WRONG,
  },
  { name: 'decodeGossipMessage rejects a boolean as sequence number', hex: '0081a55365714e6fc3', expected: WRONG },
  { name: 'decodeGossipMessage rejects an array as sequence number', hex: '0081a55365714e6f90', expected: WRONG },
  { name: 'decodeGossipMessage rejects a number as node name', hex: '0081a44e6f646505', expected: WRONG },
  { name: 'decodeGossipMessage rejects port 65,536', hex: '0481a4506f7274ce00010000', expected: WRONG },
  {
    name: 'decodeGossipMessage rejects an incarnation number above 32 bits',
    hex: '0481ab496e6361726e6174696f6ecf0000000100000000',
    expected: WRONG,
  },
  { name: 'decodeGossipMessage rejects an unknown message type', hex: '0e80', expected: { malformed: 'unknownType' } },
  {
    name: 'decodeGossipMessage rejects the compound wrapper type',
    hex: '0700',
    expected: { malformed: 'unknownType' },
  },
  {
    name: 'decodeGossipMessage rejects an array in place of the field map',
    hex: '009107',
    expected: { malformed: 'notMsgpack' },
  },
  {
    name: 'decodeGossipMessage rejects a node name that is not UTF-8 (stricter than memberlist)',
    hex: '0081a44e6f6465a2fffe',
    expected: WRONG,
  },
  {
    name: 'decodeGossipMessage rejects a 3-byte address (stricter than memberlist)',
    hex: '0481a441646472a3010203',
    expected: WRONG,
  },
  {
    name: 'decodeGossipMessage rejects a list of 5 version numbers (stricter than memberlist)',
    hex: '0481a356736ea50102030405',
    expected: WRONG,
  },
  {
    name: 'decodeGossipMessage rejects a push/pull node count above the limit (stricter than memberlist)',
    hex: '0682a54e6f646573d16000a44a6f696ec3',
    expected: { malformed: 'tooLarge' },
  },
  {
    name: 'decodeGossipMessage rejects a push/pull that declares more nodes than it contains',
    hex: '0681a54e6f64657305',
    expected: { malformed: 'truncated' },
  },
  {
    name: 'decodeGossipMessage rejects a push/pull with a node count of −1',
    hex: '0681a54e6f646573ff',
    expected: WRONG,
  },
  {
    name: 'decodeGossipMessage rejects a push/pull whose user state length exceeds the data',
    hex: '0681ac5573657253746174654c656ed27fffffff',
    expected: { malformed: 'truncated' },
  },
  {
    name: 'decodeGossipMessage rejects a push/pull with a user state length of −1',
    hex: '0681ac5573657253746174654c656eff',
    expected: WRONG,
  },
]
for (const { name, hex, expected } of CASES) {
  test(name, () => assert.deepEqual(decodeGossipMessage(decodeHex(hex)), expected))
}

test('decodeGossipMessage accepts the maximum 32-bit incarnation number', () => {
  const message = decodeGossipMessage(decodeHex('0481ab496e6361726e6174696f6eceffffffff'))
  assert.equal('incarnation' in message && message.incarnation, 4_294_967_295)
})

test("decodeGossipMessage truncates memberlist's list of protocol versions to six numbers", () => {
  const message = decodeGossipMessage(decodeHex('0481a356736ea801020304050607 08'))
  assert.deepEqual('versions' in message && message.versions, decodeHex('010203040506'))
})

const NODES: readonly Readonly<{ name: string; hex: string }>[] = [
  { name: 'without a name', hex: '80' },
  { name: 'whose name is not UTF-8', hex: '81a44e616d65a2fffe' },
  { name: 'with an address of 5 bytes', hex: '82a44e616d65a178a441646472a50102030405' },
  { name: 'in an unknown state', hex: '82a44e616d65a178a5537461746504' },
  { name: 'with 3 versions', hex: '82a44e616d65a178a356736ea3010203' },
  { name: 'with an incarnation of −1', hex: '82a44e616d65a178ab496e6361726e6174696f6eff' },
]
for (const { name, hex } of NODES) {
  test(`decodeGossipMessage skips a push/pull node ${name} and keeps the other nodes`, () => {
    const message = decodeGossipMessage(decodeHex(`0681a54e6f64657302${hex}81a44e616d65a179`))
    assert.deepEqual('nodes' in message && message.nodes.map((node) => node.name), ['y'])
  })
}

function roundTrip(nodes: readonly PushPullMemberState[]): ReturnType<typeof decodeGossipMessage> {
  return decodeGossipMessage(encodeGossipMessage({ type: 'pushPull', nodes, userState: NONE, join: false }))
}

test('decodeGossipMessage accepts a push/pull with MAX_PUSH_PULL_MEMBER_STATES nodes and rejects one more', () => {
  const node: PushPullMemberState = { ...ALIVE, name: 'x', state: 'alive' }
  const nodes = Array.from({ length: MAX_PUSH_PULL_MEMBER_STATES }, () => node)
  const atLimit = roundTrip(nodes)
  assert.equal('nodes' in atLimit && atLimit.nodes.length, MAX_PUSH_PULL_MEMBER_STATES)
  assert.deepEqual(roundTrip([...nodes, node]), { malformed: 'tooLarge' })
})
