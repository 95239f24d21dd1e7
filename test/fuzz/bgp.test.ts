// SPDX-License-Identifier: Apache-2.0
/**
 * Fuzzes the BGP codec with seeded mutations of messages from BIRD, FRR, GoBGP and ExaBGP, with both wrong and
 * consistent length fields. The decoder must not throw, CPU time must be linear in the input size, decoded messages
 * must be valid and re-encodable, and memory must not grow. FUZZ_SEED reproduces a run and FUZZ_SECONDS extends it.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { MAX_PATH_ASNS } from '../../src/bgp/codec/as-path.ts'
import { decodeBgpMessage, encodeBgpMessage } from '../../src/bgp/codec/codec.ts'
import { BgpMessageFramer } from '../../src/bgp/codec/framer.ts'
import type { BgpMessage, CodecOptions, MalformedMessage, UpdateMessage } from '../../src/bgp/codec/message-types.ts'
import { formatNotification } from '../../src/bgp/codec/notification-names.ts'
import { packAnnouncements } from '../../src/bgp/codec/update-encode.ts'
import { ADDRESS_BITS, parseIp } from '../../src/net/ip.ts'
import { decodeHex, encodeHex } from '../../src/net/mac-and-hex.ts'
import { type Cidr, maskIp } from '../../src/net/prefix.ts'
import {
  BGP_TEST_VECTORS,
  FOUR_OCTET_AS_OPTIONS,
  frameBgpMessage,
  IBGP_OPTIONS,
  prependBgpMarker,
  TWO_OCTET_AS_OPTIONS,
} from '../framework/builders/bgp/bgp-vectors.ts'
import { readNormalizedCpuMs } from '../framework/cpu-budget.ts'
import { createSeededRandom } from '../framework/seeded-random.ts'

const SEED = Number(process.env['FUZZ_SEED'] ?? 1)
const SECONDS = Number(process.env['FUZZ_SECONDS'] ?? 4)
const MS_PER_MB = 4000
const SLACK_MS = 500
const HEAP_GROWTH_BYTES = 32 * 2 ** 20
const MAX_MESSAGE_BYTES = 65_535
/** Minimum number of runs even on a slow machine, so that every kind of outcome occurs. */
const MIN_RUNS = 5000

const CODEC_OPTIONS: readonly CodecOptions[] = [
  FOUR_OCTET_AS_OPTIONS,
  IBGP_OPTIONS,
  TWO_OCTET_AS_OPTIONS,
  { ...IBGP_OPTIONS, maxBytes: MAX_MESSAGE_BYTES },
  { ...FOUR_OCTET_AS_OPTIONS, families: new Set(['ipv6']), extendedNextHop: new Set() },
]
const EXTENDED_MESSAGE_OPTIONS: CodecOptions = { ...IBGP_OPTIONS, maxBytes: MAX_MESSAGE_BYTES }
const CORPUS = BGP_TEST_VECTORS.map(({ hex }) => prependBgpMarker(hex))
/** Byte sequences that are meaningful as attributes, capabilities, prefixes or lengths. */
const FRAGMENTS = `
  00 ff 7f 80 c0 90 d0 40 0000 ffff 00ff 0100 1000 40010100 40010103 400200 40020602010000fbf6 500200060201fa56ea01
  400206ff010000fbf6 40020202 0200 40030400000000 400304e0000001 80040400000007 90040004 40050400000064 400600
  c007080000fbf60a090002 c007065ba00a090002 c00804ffffff01 80090400000001 800a0400000001 800e0000 800f0300010180
  800f03000201 800e05000201000000 900e001c00020110 c010080002fbf600000001 c011060201fa56ea01 c0120800000000
  c0200c000000010000000200000003 c01704 c0230100 c0280501ffff0000 c08007 e06301aa 2180 81 20c0000201 18c00002
  0206 0104000100010104 41040000fbf6 410100 4006c078000101804b4140 49020000 05060001000100020506 ffff0009 ff0000
`
  .trim()
  .split(/\s+/)
  .map(decodeHex)

/** Complete path attributes. The mandatory ones are listed several times, so that they are picked more often. */
const MANDATORY_ATTRIBUTES = ['40010100', '40020602010000fbf6', '4002040201fbf6', '4003040a090002']
const MP_REACH = '800e1c00020110 20010db8000900000000000000000002 00 3020010db8000c'
const MP_OVER_IPV6 = '800e1900010110 20010db8000900000000000000000002 00 18c00002'
const ATTRIBUTES = [
  ...MANDATORY_ATTRIBUTES,
  ...MANDATORY_ATTRIBUTES,
  ...MANDATORY_ATTRIBUTES,
  MP_REACH,
  MP_REACH,
  MP_OVER_IPV6,
]
  .map(decodeHex)
  .concat(FRAGMENTS.filter((piece) => piece.length > 2 && piece.length === 3 + (piece[2] ?? 0)))
const PREFIXES = '18c00002 20c0000201 00 10c000 0180 19c0000280 21c000020100 18c0'.split(' ').map(decodeHex)

function buildMutatedMessage(random: () => number): Uint8Array {
  const randomBelow = (limit: number): number => Math.floor(random() * limit)
  const pick = (list: readonly Uint8Array[]): Uint8Array => list[randomBelow(list.length)] ?? new Uint8Array(0)
  const original = pick(CORPUS)
  let body = original.subarray(19)
  for (let times = randomBelow(5); times > 0; times--) {
    const offset = randomBelow(body.length + 1)
    const end = Math.min(body.length, offset + randomBelow(random() < 0.2 ? body.length : 6))
    const [head, middle, tail] = [body.subarray(0, offset), body.subarray(offset, end), body.subarray(end)]
    const repeatedBytes = Buffer.alloc(
      random() < 0.05 ? randomBelow(MAX_MESSAGE_BYTES) : randomBelow(8),
      randomBelow(256),
    )
    const choices = [
      [head, pick(FRAGMENTS), tail],
      [head, pick(FRAGMENTS), middle, tail],
      [head, Uint8Array.of(randomBelow(256)), body.subarray(Math.min(offset + 1, body.length))],
      [head, repeatedBytes, tail],
      [head, middle, middle, tail],
      [head, tail],
      [head, pick(CORPUS).subarray(19), tail],
    ]
    body = Buffer.concat(choices[randomBelow(choices.length)] ?? [])
  }
  return frameWithCorruption(original[18] ?? 2, body, random)
}

/** Returns an UPDATE with consistent length fields that consists mostly of complete attributes and prefixes. */
function buildRandomUpdate(random: () => number): Uint8Array {
  const randomBelow = (limit: number): number => Math.floor(random() * limit)
  const pickSome = (list: readonly Uint8Array[], max: number): Uint8Array =>
    Buffer.concat(
      Array.from({ length: randomBelow(max + 1) }, () => list[randomBelow(list.length)] ?? new Uint8Array(0)),
    )
  const attributes = Uint8Array.from(pickSome(ATTRIBUTES, 7))
  if (random() < 0.3) attributes[randomBelow(attributes.length)] = randomBelow(256)
  const [withdrawn, reachable] = [pickSome(PREFIXES, 3), pickSome(PREFIXES, 3)]
  const lengths = [withdrawn, attributes].map(({ length }) => Uint8Array.of(length >> 8, length & 255))
  const [withdrawnLength = new Uint8Array(0), attributesLength = new Uint8Array(0)] = lengths
  return frameWithCorruption(
    2,
    Buffer.concat([withdrawnLength, withdrawn, attributesLength, attributes, reachable]),
    random,
  )
}

function frameWithCorruption(type: number, body: Uint8Array, random: () => number): Uint8Array {
  const bytes = frameBgpMessage(random() < 0.9 ? type : 2, body.subarray(0, MAX_MESSAGE_BYTES - 19))
  if (random() < 0.05) bytes[Math.floor(random() * 19)] = Math.floor(random() * 256)
  return random() < 0.05 ? bytes.subarray(0, Math.floor(random() * bytes.length)) : bytes
}

/** Checks every invariant of a decode result on which a session relies, and returns a label for the outcome. */
function checkDecodeResult(result: BgpMessage | MalformedMessage, options: CodecOptions): string {
  if ('malformed' in result) {
    const { code, subcode, data, reason } = result.malformed
    assert([1, 2, 3, 7].includes(code) && subcode <= 11 && reason !== '')
    const reply = encodeBgpMessage({ type: 'notification', code, subcode, data, reason: '' }, options)
    assert(!('malformed' in decodeBgpMessage(reply, options)), 'the NOTIFICATION for the peer must be a valid message')
    return `${code}/${subcode}`
  }
  if (result.type === 'update') checkUpdate(result, options)
  if (result.type === 'notification') assert.doesNotMatch(formatNotification(result), /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/u)
  if (result.type === 'open') assert(result.asn > 0 && result.routerId > 0 && ![1, 2].includes(result.holdSeconds))
  checkRoundTrip(result, options)
  return result.type === 'update' ? `update ${result.updateError?.treatment ?? 'fine'}` : result.type
}

function checkUpdate(
  { reach, unreach, attributes, endOfRib, updateError }: UpdateMessage,
  { families }: CodecOptions,
): void {
  assert(reach.length <= 2 && unreach.length <= 2)
  for (const { family, prefixes } of [...reach, ...unreach]) {
    assert(families.has(family) && prefixes.length > 0)
    for (const prefix of prefixes) assert(prefix.family === family && isCanonical(prefix))
  }
  for (const { nextHops } of reach) assert(nextHops.length === 1 || nextHops.length === 2)
  if (reach.length > 0) assert(attributes.origin !== undefined && attributes.asPath !== undefined)
  if (updateError?.treatment === 'treatAsWithdraw') assert(reach.length === 0 && endOfRib === null)
  if (endOfRib !== null) assert(families.has(endOfRib) && reach.length + unreach.length === 0)
  const asns = (attributes.asPath ?? []).flatMap((segment) => segment.asns)
  assert(asns.length <= 2 * MAX_PATH_ASNS && !asns.includes(0))
}

function isCanonical({ family, first, prefixBits }: Cidr): boolean {
  return (
    prefixBits <= ADDRESS_BITS[family] &&
    first >> BigInt(ADDRESS_BITS[family]) === 0n &&
    maskIp({ family, bits: first }, prefixBits).bits === first
  )
}

/**
 * Checks that the encoded message decodes again and that re-encoding is stable. With 2-octet AS numbers, confederation
 * segments may be lost.
 */
function checkRoundTrip(message: BgpMessage, { fourOctetAs, families }: CodecOptions): void {
  const options = { ...EXTENDED_MESSAGE_OPTIONS, fourOctetAs, families }
  const encoded = encodeBgpMessage(message, options)
  const decoded = decodeBgpMessage(encoded, options)
  assert(!('malformed' in decoded) && decoded.type === message.type)
  if (fourOctetAs) assert.equal(encodeHex(encodeBgpMessage(decoded, options)), encodeHex(encoded))
}

function frameInChunks(bytes: Uint8Array, maxBytes: number, random: () => number): string[] {
  const framer = new BgpMessageFramer()
  const max = 1 + Math.floor(random() * (random() < 0.5 ? 4 : 2000))
  const frames: string[] = []
  for (let offset = 0; offset < bytes.length;) {
    const end = offset + 1 + Math.floor(random() * max)
    framer.push(bytes.slice(offset, end))
    offset = end
    for (let next = framer.next(maxBytes); next !== null; next = framer.next(maxBytes)) {
      if (!(next instanceof Uint8Array)) return [...frames, next.malformed.reason]
      frames.push(Buffer.from(next).toString('hex'))
    }
  }
  return frames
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

test(`the BGP codec keeps its invariants and its time and memory limits for mutated messages (seed ${SEED}, ${SECONDS} s)`, (context) => {
  const random = createSeededRandom(SEED)
  const stopAt = performance.now() + SECONDS * 1000
  const before = readHeapBytes()
  const outcomeCounts = new Map<string, number>()

  let run = 0
  for (; performance.now() < stopAt || run < MIN_RUNS; run++) {
    const options = CODEC_OPTIONS[run % CODEC_OPTIONS.length] ?? FOUR_OCTET_AS_OPTIONS
    const bytes = random() < 0.4 ? buildRandomUpdate(random) : buildMutatedMessage(random)

    const start = readNormalizedCpuMs()
    try {
      const outcome = checkDecodeResult(decodeBgpMessage(bytes, options), options)
      outcomeCounts.set(outcome, (outcomeCounts.get(outcome) ?? 0) + 1)
      const stream = Buffer.concat([bytes, buildMutatedMessage(random)])
      assert.deepEqual(
        frameInChunks(stream, options.maxBytes, random),
        frameInChunks(stream, options.maxBytes, () => 0.999),
      )
      const elapsedMs = readNormalizedCpuMs() - start
      assert(elapsedMs <= SLACK_MS + (bytes.length / 2 ** 20) * MS_PER_MB, `${bytes.length} bytes: ${elapsedMs} ms`)
    } catch (error) {
      const hex = Buffer.from(bytes).toString('hex')
      throw new Error(`seed ${SEED}, run ${run}: ${hex}`, { cause: error })
    }
  }

  context.diagnostic(`${run} inputs: ${JSON.stringify([...outcomeCounts])}`)
  const expectedOutcomes = 'open notification routeRefresh 1/2 1/3 2/0 3/1 3/2 3/9 3/10'.split(' ')
  const treatments = ['update fine', 'update treatAsWithdraw', 'update attributeDiscard']
  assert.deepEqual(
    [...expectedOutcomes, ...treatments].filter((outcome) => !outcomeCounts.has(outcome)),
    [],
    'every kind of outcome must occur at least once',
  )
  assert(readHeapBytes() - before < HEAP_GROWTH_BYTES, 'memory usage grew beyond the limit')
})

/**
 * Payload size of the largest message. The cases below fill it with one kind of element, and decoding must remain
 * linear.
 */
const maxPayloadBytes = MAX_MESSAGE_BYTES - 23
const repeatHex = (hex: string, bytes: number): string => hex.repeat(Math.floor(bytes / (hex.length / 2)))
const encodeAttribute = (head: string, value: string): string =>
  `${head}${(value.length / 2).toString(16).padStart(4, '0')}${value}`
const WORST_CASE_UPDATES: Readonly<{ description: string; attributes: string; reachable: string }>[] = [
  {
    description: 'default routes',
    attributes: '40010100 400200 400304 0a090002',
    reachable: repeatHex('00', maxPayloadBytes - 40),
  },
  { description: 'empty attributes', attributes: repeatHex('c06300', maxPayloadBytes), reachable: '' },
  {
    description: 'distinct attributes',
    attributes: Array.from({ length: 200 }, (_, code) =>
      encodeAttribute(`d0${(40 + code).toString(16)}`, '00'.repeat(300)),
    ).join(''),
    reachable: '',
  },
  {
    description: 'AS_PATH segments with one AS number each',
    attributes: encodeAttribute('5002', repeatHex('02010000fbf6', maxPayloadBytes - 10)),
    reachable: '',
  },
  {
    description: 'communities',
    attributes: `40010100 400200 400304 0a090002 ${encodeAttribute('d008', repeatHex('0001fff1ffff0000', maxPayloadBytes - 40))}`,
    reachable: '00',
  },
  {
    description: 'large communities',
    attributes: `40010100 400200 400304 0a090002 ${encodeAttribute('d020', Array.from({ length: 5400 }, (_, i) => (99999 - i).toString(16).padStart(24, '0')).join(''))}`,
    reachable: '00',
  },
  {
    description: 'IPv6 prefixes',
    attributes: encodeAttribute(
      '900e',
      `00020110${'20'.repeat(16)}00${repeatHex('80'.padEnd(34, '1'), maxPayloadBytes - 40)}`,
    ),
    reachable: '',
  },
]
for (const { description, attributes, reachable } of WORST_CASE_UPDATES) {
  test(`the BGP decoder reads a maximum-size UPDATE full of ${description} within the CPU time limit`, () => {
    const [path, nlri] = [decodeHex(attributes), decodeHex(reachable)]
    const body = Buffer.concat([Uint8Array.of(0, 0, path.length >> 8, path.length & 255), path, nlri])
    const bytes = frameBgpMessage(2, body)
    assert(bytes.length > 59_000 && bytes.length <= MAX_MESSAGE_BYTES, `${bytes.length} bytes`)
    const start = readNormalizedCpuMs()
    const result = decodeBgpMessage(bytes, EXTENDED_MESSAGE_OPTIONS)
    assert(readNormalizedCpuMs() - start < SLACK_MS)
    checkDecodeResult(result, EXTENDED_MESSAGE_OPTIONS)
  })
}

test('BgpMessageFramer frames a stream that arrives byte by byte within the CPU time limit', () => {
  const framer = new BgpMessageFramer()
  const bytes = frameBgpMessage(2, new Uint8Array(MAX_MESSAGE_BYTES - 19))
  const start = readNormalizedCpuMs()
  let frames = 0
  for (let times = 0; times < 4; times++) {
    for (const byte of bytes) {
      framer.push(Uint8Array.of(byte))
      if (framer.next(MAX_MESSAGE_BYTES) !== null) frames++
    }
  }
  assert.equal(frames, 4)
  assert(readNormalizedCpuMs() - start < SLACK_MS)
})

test('the BGP encoder packs 100,000 prefixes with 10 attribute sets within 1 s and with under 2 % overhead', (context) => {
  const nextHop = parseIp('10.9.0.2')
  assert(nextHop)
  const prefixes = Array.from(
    { length: 10_000 },
    (_, index): Cidr => ({ family: 'ipv4', first: BigInt(0x0a00_0000 + index), prefixBits: 32 }),
  )

  const start = readNormalizedCpuMs()
  let bytes = 0
  for (let set = 0; set < 10; set++) {
    const attributes = { origin: 'igp', asPath: [{ type: 'sequence', asns: [64502] }], communities: [set] } as const
    for (const update of packAnnouncements(
      { family: 'ipv4', nextHops: [nextHop], prefixes },
      attributes,
      FOUR_OCTET_AS_OPTIONS,
    )) {
      bytes += update.length
    }
  }
  const elapsedMs = readNormalizedCpuMs() - start

  context.diagnostic(`${bytes} bytes in ${Math.round(elapsedMs)} ms`)
  assert(bytes < 100_000 * 5 * 1.02, `${bytes} bytes`)
  assert(elapsedMs < 1000, `${elapsedMs} ms`)
})
