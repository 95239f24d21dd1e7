// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  ENCRYPTED_PACKETS,
  LABELLED_PACKETS,
  MESSAGES,
  PACKET_KEY_BYTE,
  PACKETS,
  SERF_KEY,
} from '../../test/framework/builders/gossip-vectors.ts'
import { decodeHex, encodeHex } from '../net/mac-and-hex.ts'
import { decodeGossipMessage, encodeGossipMessage } from './codec.ts'
import { decrypt } from './crypto.ts'
import { getSendKey } from './keyring.ts'
import { compressLzw } from './lzw.ts'
import type { GossipDropReason, GossipMessage } from './messages.ts'
import { MsgpackWriter } from './msgpack.ts'
import {
  COMPOUND_PART_OVERHEAD_BYTES,
  computePayloadBudget,
  decodeGossipPacket,
  encodeGossipPacket,
  type GossipWireConfig,
} from './udp-packet-codec.ts'

const BARE: GossipWireConfig = { key: null, label: '', compress: true, verifyIncoming: true, verifyOutgoing: true }
const KEYED: GossipWireConfig = { ...BARE, key: decodeHex(SERF_KEY) }
const BLUE: GossipWireConfig = { ...BARE, label: 'blue' }
const getVectorHex = (name: string): string => MESSAGES.find((vector) => vector.name === name)?.hex ?? assert.fail(name)
const PING = decodeHex(getVectorHex('ping'))
const SUSPECT = decodeHex(getVectorHex('suspect'))
const DEAD = decodeHex(getVectorHex('dead'))

function decodeOrFail(bytes: Uint8Array, envelope: GossipWireConfig): readonly GossipMessage[] {
  const messages = decodeGossipPacket(bytes, envelope, (reason) => assert.fail(reason))
  assert(!('malformed' in messages), JSON.stringify(messages))
  return messages
}

function formatTypes(messages: readonly GossipMessage[]): string {
  return messages.map(({ type }) => type).join(' ')
}

/** The expected message types of each test vector, by vector name. */
const KINDS: Readonly<Record<string, string>> = {
  ping: 'ping',
  ack: 'ack',
  'compressed ack': 'ack',
  'indirect ping': 'indirectPing',
  'ping and suspect': 'ping suspect',
  'checksum, ping and suspect': 'ping suspect',
  'checksum, suspect': 'suspect',
  'nack and suspect': 'nack suspect',
  nack: 'nack',
  'checksum, dead': 'dead',
  'checksum, dead and user: a leave': 'dead user',
  'checksum, compressed: two alive': 'alive alive',
  'compressed: ping and two alive': 'ping alive alive',
  'checksum, compressed: two alive and user': 'alive alive user',
  'checksum: alive and two user': 'alive user user',
  'compressed: ping and suspect': 'ping suspect',
  'nack and dead': 'nack dead',
  'ping and dead': 'ping dead',
}

for (const { rows, envelope } of [
  { rows: PACKETS, envelope: BARE },
  { rows: ENCRYPTED_PACKETS, envelope: KEYED },
] as const) {
  for (const { name, hex } of rows) {
    test(`gossip packet codec decodes and reproduces Serf's ${envelope.key ? 'encrypted' : 'clear'} packet "${name}" byte for byte`, () => {
      const bytes = decodeHex(hex)
      const messages = decodeOrFail(bytes, envelope)
      assert.equal(formatTypes(messages), KINDS[name])
      const plain = envelope.key
        ? decrypt(bytes, { key: getSendKey(envelope.key), additional: new Uint8Array(0) })
        : bytes
      const options = { crc: plain?.[0] === 12, nonce: bytes.slice(1, 13) }
      assert.equal(encodeHex(encodeGossipPacket(messages.map(encodeGossipMessage), envelope, options)), hex)
    })

    test(`decodeGossipPacket detects every truncation of the ${envelope.key ? 'encrypted' : 'clear'} packet "${name}"`, () => {
      for (let length = 0; length < hex.length / 2; length++) {
        const drops: GossipDropReason[] = []
        const messages = decodeGossipPacket(decodeHex(hex).subarray(0, length), envelope, (reason) =>
          drops.push(reason),
        )
        assert('malformed' in messages || drops.length > 0 || formatTypes(messages) !== KINDS[name], `${length} bytes`)
      }
    })
  }
}

for (const { name, hex } of LABELLED_PACKETS) {
  test(`decodeGossipPacket accepts memberlist's labelled packet "${name}" only with the matching label`, () => {
    const keyBytes = Number(/(\d+) bytes/.exec(name)?.[1] ?? 0)
    const key = keyBytes === 0 ? null : Buffer.alloc(keyBytes, PACKET_KEY_BYTE)
    const envelope = { ...BLUE, key }
    assert.deepEqual(decodeOrFail(decodeHex(hex), envelope), [decodeGossipMessage(PING)])
    for (const label of ['', 'blu', 'blues', 'grey']) {
      assert.deepEqual(decodeGossipPacket(decodeHex(hex), { ...envelope, label }), { malformed: 'wrongLabel' })
    }
    if (!name.startsWith('version 0')) {
      const options = { crc: false, nonce: decodeHex(hex).slice(7, 19) }
      assert.equal(encodeHex(encodeGossipPacket([PING], { ...envelope, compress: false }, options)), hex)
    }
  })
}

test('gossip packet codec round-trips combinations of label, encryption, checksum and compression', () => {
  for (const envelope of [BARE, KEYED, BLUE, { ...KEYED, label: 'x'.repeat(255), compress: false }]) {
    for (const crc of [false, true]) {
      const bytes = encodeGossipPacket([PING, SUSPECT, DEAD, DEAD, DEAD, DEAD], envelope, { crc })
      assert.equal(formatTypes(decodeOrFail(bytes, envelope)), 'ping suspect dead dead dead dead')
    }
  }
})

/** Returns a compressed message in hex. */
const compressToHex = (bytes: Uint8Array): string =>
  encodeHex(new MsgpackWriter().byte(9).map(2).text('Algo').unsigned(0).text('Buf').raw(compressLzw(bytes)).finish())
const ping = encodeHex(PING)
/**
 * Each case gives an unencrypted packet and its drop reasons. A single reason means that the whole packet is dropped;
 * an array lists the dropped parts.
 */
const CASES: readonly Readonly<{
  name: string
  hex: string
  expected: GossipDropReason | readonly GossipDropReason[]
  decodedTypes?: string
}>[] = [
  { name: 'nothing', hex: '', expected: 'truncated' },
  { name: 'decodeGossipPacket drops a packet with only a type byte', hex: '00', expected: 'truncated' },
  {
    name: 'decodeGossipPacket drops a push/pull message, which is valid only over TCP',
    hex: getVectorHex('push/pull of three'),
    expected: 'unknownType',
  },
  {
    name: 'decodeGossipPacket drops an error message, which is valid only over TCP',
    hex: getVectorHex('error'),
    expected: 'unknownType',
  },
  { name: 'decodeGossipPacket drops an encrypted stream frame', hex: '0a00000001', expected: 'unknownType' },
  { name: 'decodeGossipPacket drops a label header without a length byte', hex: 'f4', expected: 'truncated' },
  {
    name: 'decodeGossipPacket drops a label that is shorter than its declared length',
    hex: 'f404626c',
    expected: 'truncated',
  },
  { name: 'decodeGossipPacket drops a packet with an empty label', hex: 'f400', expected: 'wrongLabel' },
  {
    name: 'decodeGossipPacket drops a labelled packet if no label is configured',
    hex: `f404626c7565${ping}`,
    expected: 'wrongLabel',
  },
  { name: 'decodeGossipPacket drops a packet with a truncated checksum', hex: '0c0000', expected: 'truncated' },
  {
    name: 'decodeGossipPacket drops a packet with a wrong checksum',
    hex: `0c00000000${ping}`,
    expected: 'badChecksum',
  },
  { name: 'decodeGossipPacket drops a checksum header without a payload', hex: '0c00000000', expected: 'truncated' },
  {
    name: 'decodeGossipPacket drops a packet with nested checksum headers',
    hex: '0c12d64ace0c00000000',
    expected: 'badChecksum',
  },
  { name: 'decodeGossipPacket drops a compound message without a count byte', hex: '07', expected: 'truncated' },
  { name: 'decodeGossipPacket accepts a compound message with no parts', hex: '0700', expected: [], decodedTypes: '' },
  {
    name: 'decodeGossipPacket drops a compound message with a truncated length table',
    hex: '0702003d00',
    expected: 'truncated',
  },
  {
    name: 'decodeGossipPacket drops a compound message that declares 255 missing parts',
    hex: '07ff',
    expected: 'truncated',
  },
  {
    name: 'decodeGossipPacket skips the truncated last part of a compound message',
    hex: `0702003d001f${ping}0383`,
    expected: ['truncated'],
    decodedTypes: 'ping',
  },
  {
    name: 'decodeGossipPacket skips all parts from one that is longer than the compound message',
    hex: `0702ffff0001${ping}`,
    expected: ['truncated', 'truncated'],
    decodedTypes: '',
  },
  {
    name: 'decodeGossipPacket skips an empty part of a compound message',
    hex: `07020000003d${ping}`,
    expected: ['truncated'],
    decodedTypes: 'ping',
  },
  {
    name: 'decodeGossipPacket skips a compound part of unknown type',
    hex: `07020001003dff${ping}`,
    expected: ['unknownType'],
    decodedTypes: 'ping',
  },
  {
    name: 'decodeGossipPacket skips a compound part that is not msgpack',
    hex: `07020003003d0081c1${ping}`,
    expected: ['notMsgpack'],
    decodedTypes: 'ping',
  },
  {
    name: 'decodeGossipPacket accepts a nested compound message',
    hex: `0701004107 01003d${ping}`,
    expected: [],
    decodedTypes: 'ping',
  },
  {
    name: 'decodeGossipPacket drops a compressed message with invalid LZW data',
    hex: '0982a4416c676f00a3427566a3010203',
    expected: 'badCompression',
  },
  {
    name: 'decodeGossipPacket drops a compressed message with an unknown algorithm',
    hex: '0982a4416c676f01a3427566a0',
    expected: 'badCompression',
  },
  {
    name: 'decodeGossipPacket drops a compressed message without a Buf field',
    hex: '0981a4416c676f00',
    expected: 'wrongField',
  },
  {
    name: 'decodeGossipPacket drops a compressed message that is not a msgpack map',
    hex: '0990',
    expected: 'notMsgpack',
  },
  {
    name: 'decodeGossipPacket drops a compressed message with empty content',
    hex: compressToHex(new Uint8Array(0)),
    expected: 'truncated',
  },
  {
    name: 'decodeGossipPacket accepts a message that was compressed twice',
    hex: compressToHex(decodeHex(compressToHex(PING))),
    expected: [],
    decodedTypes: 'ping',
  },
  {
    name: 'decodeGossipPacket drops a message that was compressed five times',
    hex: compressToHex(
      decodeHex(compressToHex(decodeHex(compressToHex(decodeHex(compressToHex(decodeHex(compressToHex(PING)))))))),
    ),
    expected: 'tooLarge',
  },
  {
    name: 'decodeGossipPacket drops an LZW decompression bomb',
    hex: compressToHex(new Uint8Array(2 ** 22)),
    expected: 'tooLarge',
  },
]
for (const { name, hex, expected, decodedTypes = '' } of CASES) {
  test(name, () => {
    const drops: GossipDropReason[] = []
    const messages = decodeGossipPacket(decodeHex(hex), BARE, (reason) => drops.push(reason))
    if (typeof expected === 'string') assert.deepEqual(messages, { malformed: expected })
    else assert.equal('malformed' in messages ? messages.malformed : formatTypes(messages), decodedTypes)
    assert.deepEqual(drops, typeof expected === 'string' ? [] : expected)
  })
}

test('decodeGossipPacket applies one decompression limit to all parts of a packet', () => {
  const bomb = decodeHex(compressToHex(Buffer.concat([decodeHex('08'), new Uint8Array(40_000)])))
  const drops: GossipDropReason[] = []
  const messages = decodeGossipPacket(
    encodeGossipPacket([bomb, bomb, bomb, PING], { ...BARE, compress: false }),
    BARE,
    (reason) => drops.push(reason),
  )
  assert(!('malformed' in messages))
  assert.deepEqual([formatTypes(messages), drops], ['user ping', ['tooLarge', 'tooLarge']])
})

const OTHER_KEY: GossipWireConfig = { ...KEYED, key: Buffer.alloc(16, 9) }
/** The nonce is fixed, because one random nonce in 256 parses as an empty message. */
const NONCE = { crc: false, nonce: new Uint8Array(12).fill(7) }
const NOT_VERIFYING: GossipWireConfig = { ...KEYED, verifyIncoming: false }
const KEYS: readonly Readonly<{ name: string; bytes: Uint8Array; envelope: GossipWireConfig; expected: string }>[] = [
  {
    name: 'decodeGossipPacket drops a plaintext packet if encryption is required',
    bytes: SUSPECT,
    envelope: KEYED,
    expected: 'notEncrypted',
  },
  {
    name: 'decodeGossipPacket reports a plaintext ping as undecryptable, because its type byte equals encryption version 0',
    bytes: PING,
    envelope: KEYED,
    expected: 'notDecrypted',
  },
  {
    name: 'decodeGossipPacket accepts a plaintext packet if verifyIncoming is off',
    bytes: SUSPECT,
    envelope: NOT_VERIFYING,
    expected: 'suspect',
  },
  {
    name: 'decodeGossipPacket accepts a plaintext ping if verifyIncoming is off',
    bytes: PING,
    envelope: NOT_VERIFYING,
    expected: 'ping',
  },
  {
    name: 'decodeGossipPacket accepts an encrypted packet if verifyIncoming is off',
    bytes: encodeGossipPacket([PING], KEYED),
    envelope: NOT_VERIFYING,
    expected: 'ping',
  },
  {
    name: 'decodeGossipPacket drops a packet encrypted with another key',
    bytes: encodeGossipPacket([PING], OTHER_KEY),
    envelope: KEYED,
    expected: 'notDecrypted',
  },
  {
    name: 'encodeGossipPacket sends plaintext if verifyOutgoing is off',
    bytes: encodeGossipPacket([SUSPECT], { ...KEYED, verifyOutgoing: false }),
    envelope: BARE,
    expected: 'suspect',
  },
  {
    name: 'decodeGossipPacket drops an encrypted packet if no key is configured',
    bytes: encodeGossipPacket([PING], OTHER_KEY, NONCE),
    envelope: BARE,
    expected: 'malformed',
  },
]
for (const { name, bytes, envelope, expected } of KEYS) {
  test(name, () => {
    const messages = decodeGossipPacket(bytes, envelope)
    if (expected === 'malformed') assert('malformed' in messages)
    else assert.equal('malformed' in messages ? messages.malformed : formatTypes(messages), expected)
  })
}

test('decodeGossipPacket accepts a packet larger than 1,400 bytes', () => {
  const many = Array.from({ length: 255 }, () => encodeGossipMessage({ type: 'user', bytes: new Uint8Array(200) }))
  const bytes = encodeGossipPacket(many, { ...BARE, compress: false })
  assert(bytes.length > 50_000)
  assert.equal(decodeOrFail(bytes, BARE).length, 255)
})

test('encodeGossipPacket skips compression if it does not shrink the packet', () => {
  assert.deepEqual(encodeGossipPacket([SUSPECT], BARE), SUSPECT)
})

test('computePayloadBudget returns the payload size that, together with all headers, exactly fills a gossip packet', () => {
  for (const envelope of [BARE, KEYED, BLUE, { ...KEYED, label: 'é' }, { ...KEYED, verifyOutgoing: false }]) {
    const budget = computePayloadBudget(envelope, 1400)
    const half = new Uint8Array(budget / 2 - COMPOUND_PART_OVERHEAD_BYTES).fill(8)
    const rest = new Uint8Array(budget - half.length - 2 * COMPOUND_PART_OVERHEAD_BYTES).fill(8)
    const bytes = encodeGossipPacket([half, rest], { ...envelope, compress: false }, { crc: true })
    assert.equal(bytes.length, 1400)
  }
})

test('encodeGossipPacket throws for an invalid message count, an overlong label or an oversized message', () => {
  assert.throws(() => encodeGossipPacket([], BARE), assert.AssertionError)
  assert.throws(
    () =>
      encodeGossipPacket(
        Array.from({ length: 256 }, () => PING),
        BARE,
      ),
    assert.AssertionError,
  )
  assert.throws(() => encodeGossipPacket([PING], { ...BARE, label: 'é'.repeat(128) }), assert.AssertionError)
  assert.throws(() => encodeGossipPacket([new Uint8Array(65_536), PING], BARE), RangeError)
})
