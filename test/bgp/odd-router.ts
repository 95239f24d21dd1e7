// SPDX-License-Identifier: Apache-2.0
/**
 * Fake BGP router with configurable vendor quirks, for a real or simulated connection. It encodes its messages and
 * parses the speaker's OPEN independently of the code under test.
 */
import { decode } from '../../src/bgp/codec/codec.ts'
import { Framer } from '../../src/bgp/codec/framer.ts'
import { type Dialect, INITIAL_DIALECT, type Update } from '../../src/bgp/codec/message.ts'
import type { ByteStream } from '../../src/lib/sockets.ts'

/** Vendor-specific behavior of a fake BGP router. All byte strings are hexadecimal. */
export type Habits = Readonly<{
  asn: number
  holdS: number
  /** Capabilities as code, length and value. Each is sent in a separate optional parameter. */
  capabilities: readonly string[]
  /** Whether the router sends its OPEN before reading the speaker's. */
  opensFirst?: boolean
  /** Returns how to reject an OPEN with these capabilities: a NOTIFICATION body, or `close`. Undefined accepts it. */
  refuses?: (capabilities: readonly string[]) => string | undefined
  /** Type and body of each message to send once the session is established. */
  greets?: readonly string[]
}>

export type Heard =
  | Readonly<{ type: 'open'; codes: readonly number[] }>
  | Readonly<{ type: 'up' }>
  | Readonly<{ type: 'update'; update: Update }>
  | Readonly<{ type: 'complaint'; text: string }>

export const [IPV4, IPV6, REFRESH, RESTART] = ['010400010001', '010400020001', '0200', '40020078']
const [OPEN, UPDATE, NOTIFICATION, KEEPALIVE] = [1, 2, 3, 4]
const HEADER_BYTES = 19

const hex = (value: number, bytes: number): string => value.toString(16).padStart(2 * bytes, '0')
const codeOf = (capability: string): number => Number.parseInt(capability.slice(0, 2), 16)

export const fourOctetAs = (asn: number): string => `4104${hex(asn, 4)}`

/** Returns a quirk that rejects any OPEN containing the given capability code with `response`. */
export function refusing(code: number, answer: string): NonNullable<Habits['refuses']> {
  return (capabilities) => (capabilities.map(codeOf).includes(code) ? answer : undefined)
}

/** Acts as a BGP router with the given quirks on one connection, and reports what it receives to `onEvent`. */
export function playRouter(stream: ByteStream, habits: Habits, hear: (heard: Heard) => void): void {
  const framer = new Framer()
  const say = (typeAndBody: string) =>
    stream.write(Buffer.from(`${'ff'.repeat(16)}${hex(18 + typeAndBody.length / 2, 2)}${typeAndBody}`, 'hex'))
  let dialect = INITIAL_DIALECT
  let isUp = false
  const onOpen = (theirs: readonly string[]): void => {
    hear({ type: 'open', codes: theirs.map(codeOf) })
    const answer = habits.refuses?.(theirs)
    if (answer !== undefined && answer !== 'close') say(`03${answer}`)
    if (answer !== undefined) return stream.end()
    dialect = dialectOf(habits.capabilities.filter((own) => theirs.some((one) => isSame(own, one))))
    if (!habits.opensFirst) say(openOf(habits))
    say('04')
  }
  const onMessage = (bytes: Buffer): void => {
    const type = bytes[HEADER_BYTES - 1]
    if (type === OPEN) onOpen(capabilitiesIn(bytes))
    else if (type === UPDATE) hear(readUpdate(bytes, dialect))
    else if (type === NOTIFICATION) hear({ type: 'complaint', text: bytes.toString('hex', HEADER_BYTES) })
    else if (type === KEEPALIVE && isUp) say('04')
    else if (type === KEEPALIVE) {
      isUp = true
      hear({ type: 'up' })
      habits.greets?.forEach(say)
    }
  }
  const onData = (bytes: Uint8Array): void => {
    framer.push(bytes)
    for (let next = framer.next(4096); next instanceof Uint8Array; next = framer.next(4096))
      onMessage(Buffer.from(next))
  }
  stream.listen({ onData, onEnd: () => stream.end(), onClose: () => {} })
  if (habits.opensFirst) say(openOf(habits))
}

function openOf({ asn, holdS, capabilities }: Habits): string {
  const parameters = capabilities.map((one) => `02${hex(one.length / 2, 1)}${one}`).join('')
  return `0104${hex(asn, 2)}${hex(holdS, 2)}c0000201${hex(parameters.length / 2, 1)}${parameters}`
}

/**
 * Returns the capabilities of an OPEN. The speaker puts them all into one parameter, starting 12 bytes into the body.
 */
function capabilitiesIn(open: Buffer): string[] {
  const found: string[] = []
  for (let at = HEADER_BYTES + 12; at < open.length; at += 2 + open.readUInt8(at + 1))
    found.push(open.toString('hex', at, at + 2 + open.readUInt8(at + 1)))
  return found
}

function isSame(a: string, b: string): boolean {
  return codeOf(a) === 1 ? a === b : codeOf(a) === codeOf(b)
}

function dialectOf(common: readonly string[]): Dialect {
  const families = new Set(common.includes(IPV6) ? (['ipv4', 'ipv6'] as const) : (['ipv4'] as const))
  return { ...INITIAL_DIALECT, families, fourOctetAs: common.map(codeOf).includes(65) }
}

function readUpdate(bytes: Uint8Array, dialect: Dialect): Heard {
  const update = decode(bytes, dialect)
  if ('malformed' in update) return { type: 'complaint', text: update.malformed.why }
  if (update.type === 'update' && update.flaw === null) return { type: 'update', update }
  return { type: 'complaint', text: 'an UPDATE with an attribute error' }
}
