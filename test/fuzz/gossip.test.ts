// SPDX-License-Identifier: Apache-2.0
/**
 * Fuzzes the gossip decoders with seeded mutations of packets and streams from hashicorp/memberlist: as they are,
 * re-wrapped after the mutation, and encrypted with the valid key. The decoders must not throw, CPU time must be linear
 * in the input size, decoded messages must round-trip, and memory must not grow. FUZZ_SEED reproduces a run and
 * FUZZ_SECONDS extends it.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { decodeGossipMessage, encodeGossipMessage, MAX_PUSH_PULL_MEMBER_STATES } from '../../src/gossip/codec.ts'
import { compressLzw, decompressLzw } from '../../src/gossip/lzw.ts'
import { GOSSIP_DROP_REASONS, type GossipMessage, type MalformedGossip } from '../../src/gossip/messages.ts'
import { encodeGossipStream, GossipStreamReader } from '../../src/gossip/tcp-stream-codec.ts'
import {
  decodeGossipPacket,
  encodeGossipPacket,
  type GossipWireConfig,
  wrapCompressed,
} from '../../src/gossip/udp-packet-codec.ts'
import { decodeHex } from '../../src/net/mac-and-hex.ts'
import {
  COMPRESSED_STREAMS,
  ENCRYPTED_PACKETS,
  ENCRYPTED_STREAMS,
  LABELLED_PACKETS,
  MESSAGES,
  PACKETS,
  SERF_KEY,
  STREAMS,
} from '../framework/builders/gossip-vectors.ts'
import { readNormalizedCpuMs } from '../framework/cpu-budget.ts'
import { createSeededRandom } from '../framework/seeded-random.ts'

const SEED = Number(process.env['FUZZ_SEED'] ?? 1)
const SECONDS = Number(process.env['FUZZ_SECONDS'] ?? 4)
/** Minimum number of runs even on a busy machine, because a fuzzer that barely runs finds nothing. */
const MIN_RUNS = 1000
const MS_PER_MB = 2000
const SLACK_MS = 500
const HEAP_GROWTH_BYTES = 32 * 2 ** 20
const MAX_STREAM_BYTES = 2 ** 20

const PLAINTEXT: GossipWireConfig = { key: null, label: '', compress: true, verifyIncoming: true, verifyOutgoing: true }
const ENVELOPES: readonly GossipWireConfig[] = [
  PLAINTEXT,
  { ...PLAINTEXT, key: decodeHex(SERF_KEY) },
  { ...PLAINTEXT, key: decodeHex(SERF_KEY), verifyIncoming: false, compress: false },
  { ...PLAINTEXT, label: 'blue' },
]
const CORPUS = [MESSAGES, PACKETS, ENCRYPTED_PACKETS, LABELLED_PACKETS, STREAMS, ENCRYPTED_STREAMS, COMPRESSED_STREAMS]
  .flat()
  .map(({ hex }) => decodeHex(hex))
const FRAGMENTS = `
  00 ff 80 81 8f 90 9f a0 bf c0 c1 c2 ca3f800000 d3ffffffffffffffff c4ff c6ffffffff daffff dbffffffff
  dcffff ddffffffff deffff dfffffffff c9ffffffff00 ceffffffff cf0000000100000000 d27fffffff cdffff
  a54e6f646573 ac5573657253746174654c656e aa557365724d73674c656e 07 07ff 0982a4416c676f00a3427566
  0affffffff 0c00000000 f4 f404626c7565
`
  .trim()
  .split(/\s+/)
  .map(decodeHex)

function buildMutatedInput(random: () => number): Uint8Array {
  const randomBelow = (limit: number): number => Math.floor(random() * limit)
  const pick = (list: readonly Uint8Array[]): Uint8Array => list[randomBelow(list.length)] ?? new Uint8Array(0)
  let bytes = Uint8Array.from(pick(CORPUS))
  for (let times = randomBelow(4); times > 0; times--) {
    const offset = randomBelow(bytes.length + 1)
    const end = Math.min(bytes.length, offset + randomBelow(random() < 0.2 ? bytes.length : 6))
    const [head, middle, tail] = [bytes.subarray(0, offset), bytes.subarray(offset, end), bytes.subarray(end)]
    const repeated = Buffer.alloc(random() < 0.05 ? 20_000 : 1, randomBelow(256))
    const choices = [
      [head, pick(FRAGMENTS), tail],
      [head, pick(FRAGMENTS), middle, tail],
      [head, Uint8Array.of(randomBelow(256)), bytes.subarray(Math.min(offset + 1, bytes.length))],
      [head, repeated, tail],
      [head, middle, middle, tail],
      [head, tail],
      [head, pick(CORPUS), tail],
    ]
    bytes = Uint8Array.from(Buffer.concat(choices[randomBelow(choices.length)] ?? []))
  }
  return bytes
}

/** Returns the bytes unchanged, or compressed, labelled and encrypted as an attacker with the key could send them. */
function wrapRandomly(bytes: Uint8Array, envelope: GossipWireConfig, random: () => number): Uint8Array {
  if (bytes.length === 0 || random() < 0.4) return bytes
  if (random() < 0.3) return encodeGossipStream(bytes, envelope)
  if (random() < 0.1) return wrapCompressed(wrapCompressed(bytes))
  const parts = random() < 0.5 ? [bytes] : [bytes.subarray(0, 60_000), bytes.subarray(0, 7)]
  return encodeGossipPacket(parts, envelope, { crc: random() < 0.5 })
}

function checkMessage(message: GossipMessage | MalformedGossip): void {
  if ('malformed' in message) {
    assert(GOSSIP_DROP_REASONS.includes(message.malformed))
    return
  }
  if (message.type === 'pushPull') assert(message.nodes.length <= MAX_PUSH_PULL_MEMBER_STATES)
  assert.deepEqual(decodeGossipMessage(encodeGossipMessage(message)), message, 'an accepted message must round-trip')
}

function readInChunks(
  bytes: Uint8Array,
  envelope: GossipWireConfig,
  random: () => number,
): GossipMessage | MalformedGossip | null {
  const reader = new GossipStreamReader(envelope, { maxBytes: MAX_STREAM_BYTES })
  const chunkBytes = 1 + Math.floor(random() * (random() < 0.5 ? 4 : 2000))
  let result: GossipMessage | MalformedGossip | null = null
  for (let offset = 0; offset < bytes.length && result === null; offset += chunkBytes) {
    result = reader.push(Buffer.from(bytes.subarray(offset, offset + chunkBytes)))
  }
  return result
}

function checkAllDecoders(bytes: Uint8Array, envelope: GossipWireConfig, random: () => number): void {
  const messages = decodeGossipPacket(bytes, envelope, (reason) => assert(GOSSIP_DROP_REASONS.includes(reason)))
  if ('malformed' in messages) checkMessage(messages)
  else for (const message of messages) checkMessage(message)
  const unsplit = new GossipStreamReader(envelope, { maxBytes: MAX_STREAM_BYTES }).push(bytes)
  if (unsplit !== null) checkMessage(unsplit)
  assert.deepEqual(
    readInChunks(bytes, envelope, random),
    unsplit,
    'the result must not depend on how the stream is split',
  )
  checkMessage(decodeGossipMessage(bytes))
  const plain = decompressLzw(bytes, MAX_STREAM_BYTES)
  if (plain instanceof Uint8Array) assert.deepEqual(decompressLzw(compressLzw(plain), MAX_STREAM_BYTES), plain)
}

setFlagsFromString('--expose-gc')
const collectGarbage: unknown = runInNewContext('gc')

/** Returns the memory in use after a garbage collection, in bytes. */
function readHeapBytes(): number {
  assert(typeof collectGarbage === 'function')
  collectGarbage()
  const { heapUsed, arrayBuffers } = process.memoryUsage()
  return heapUsed + arrayBuffers
}

test(`the gossip decoders keep their invariants and their time and memory limits for mutated packets and streams (seed ${SEED}, ${SECONDS} s)`, (context) => {
  const random = createSeededRandom(SEED)
  const stopAt = performance.now() + SECONDS * 1000
  const before = readHeapBytes()

  let run = 0
  let accepted = 0
  for (; performance.now() < stopAt || run < MIN_RUNS; run++) {
    const envelope = ENVELOPES[Math.floor(random() * ENVELOPES.length)] ?? PLAINTEXT
    const bytes = wrapRandomly(buildMutatedInput(random), envelope, random)

    const start = readNormalizedCpuMs()
    try {
      checkAllDecoders(bytes, envelope, random)
      const elapsedMs = readNormalizedCpuMs() - start
      assert(elapsedMs <= SLACK_MS + (bytes.length / 2 ** 20) * MS_PER_MB, `${bytes.length} bytes: ${elapsedMs} ms`)
    } catch (error) {
      throw new Error(`seed ${SEED}, run ${run}: ${Buffer.from(bytes).toString('hex')}`, { cause: error })
    }
    if (!('malformed' in decodeGossipPacket(bytes, envelope))) accepted++
  }

  context.diagnostic(`${run} inputs, ${accepted} of them accepted as packets`)
  assert(accepted > run / 50, 'too few inputs were valid for a meaningful run')
  assert(readHeapBytes() - before < HEAP_GROWTH_BYTES, 'memory usage grew beyond the limit')
})

/** Returns what Go's compress/lzw produces for `zeros` zero bytes, without allocating them. */
function buildLzwBomb(zeros: number): Uint8Array {
  const bytes: number[] = []
  let [bits, bitCount, width, newest, written] = [0, 0, 9, 257, 0]
  const put = (code: number): void => {
    bits |= code << bitCount
    for (bitCount += width; bitCount >= 8; bitCount -= 8) {
      bytes.push(bits & 0xff)
      bits >>>= 8
    }
  }
  put(256)
  while (written < zeros) {
    put(newest === 257 ? 0 : newest)
    written += newest - 256
    if (++newest === 1 << width) width++
    if (newest < 4095) continue
    put(256)
    newest = 257
    width = 9
  }
  put(257)
  return Uint8Array.from([...bytes, bits & 0xff])
}

test('decompressLzw stops a 198 KB decompression bomb at the size limit with bounded time and memory', () => {
  const bomb = buildLzwBomb(2 ** 28)
  assert(Math.abs(bomb.length - 198_106) < 10, `${bomb.length} bytes`)
  const before = process.memoryUsage().arrayBuffers
  const start = readNormalizedCpuMs()
  assert.deepEqual(decompressLzw(bomb, 2 ** 20), { malformed: 'tooLarge' })
  assert(readNormalizedCpuMs() - start < SLACK_MS)
  assert(process.memoryUsage().arrayBuffers - before < 4 * 2 ** 20)
})
