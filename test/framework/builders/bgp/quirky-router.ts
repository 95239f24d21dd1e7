// SPDX-License-Identifier: Apache-2.0
/**
 * Fake BGP router with configurable vendor quirks, for a real or simulated connection. It encodes its messages and
 * parses the speaker's OPEN independently of the code under test.
 */
import { decodeBgpMessage } from '../../../../src/bgp/codec/codec.ts'
import { BgpMessageFramer } from '../../../../src/bgp/codec/framer.ts'
import {
  type CodecOptions,
  INITIAL_CODEC_OPTIONS,
  type UpdateMessage,
} from '../../../../src/bgp/codec/message-types.ts'
import type { ByteStream } from '../../../../src/net/socket-interfaces.ts'

/** Vendor-specific behavior of a fake BGP router. All byte strings are hexadecimal. */
export type RouterQuirks = Readonly<{
  asn: number
  holdS: number
  /** Capabilities as code, length and value. Each is sent in a separate optional parameter. */
  capabilities: readonly string[]
  /** Whether the router sends its OPEN before reading the speaker's. */
  sendsOpenFirst?: boolean
  /** Returns how to reject an OPEN with these capabilities: a NOTIFICATION body, or `close`. Undefined accepts it. */
  rejectOpen?: (capabilities: readonly string[]) => string | undefined
  /** Type and body of each message to send once the session is established. */
  initialMessages?: readonly string[]
}>

export type QuirkyRouterEvent =
  | Readonly<{ type: 'open'; codes: readonly number[] }>
  | Readonly<{ type: 'up' }>
  | Readonly<{ type: 'update'; update: UpdateMessage }>
  | Readonly<{ type: 'error'; text: string }>

export const [IPV4, IPV6, REFRESH, RESTART] = ['010400010001', '010400020001', '0200', '40020078']
const [OPEN, UPDATE, NOTIFICATION, KEEPALIVE] = [1, 2, 3, 4]
const HEADER_BYTES = 19

const toHex = (value: number, bytes: number): string => value.toString(16).padStart(2 * bytes, '0')
const getCapabilityCode = (capability: string): number => Number.parseInt(capability.slice(0, 2), 16)

export const encodeFourOctetAsCapability = (asn: number): string => `4104${toHex(asn, 4)}`

/** Returns a quirk that rejects any OPEN containing the given capability code with `response`. */
export function rejectCapability(code: number, response: string): NonNullable<RouterQuirks['rejectOpen']> {
  return (capabilities) => (capabilities.map(getCapabilityCode).includes(code) ? response : undefined)
}

/** Acts as a BGP router with the given quirks on one connection, and reports what it receives to `onEvent`. */
export function runQuirkyRouter(
  stream: ByteStream,
  quirks: RouterQuirks,
  onEvent: (event: QuirkyRouterEvent) => void,
): void {
  const framer = new BgpMessageFramer()
  const send = (typeAndBody: string) =>
    stream.write(Buffer.from(`${'ff'.repeat(16)}${toHex(18 + typeAndBody.length / 2, 2)}${typeAndBody}`, 'hex'))

  let codecOptions = INITIAL_CODEC_OPTIONS
  let isUp = false

  const onOpen = (remoteCapabilities: readonly string[]): void => {
    onEvent({ type: 'open', codes: remoteCapabilities.map(getCapabilityCode) })
    const response = quirks.rejectOpen?.(remoteCapabilities)
    if (response !== undefined && response !== 'close') send(`03${response}`)
    if (response !== undefined) return stream.end()
    codecOptions = buildCodecOptions(
      quirks.capabilities.filter((local) =>
        remoteCapabilities.some((capability) => isSameCapability(local, capability)),
      ),
    )
    if (!quirks.sendsOpenFirst) send(encodeOpen(quirks))
    send('04')
  }

  const onMessage = (bytes: Buffer): void => {
    const type = bytes[HEADER_BYTES - 1]
    if (type === OPEN) onOpen(parseCapabilities(bytes))
    else if (type === UPDATE) onEvent(readUpdate(bytes, codecOptions))
    else if (type === NOTIFICATION) onEvent({ type: 'error', text: bytes.toString('hex', HEADER_BYTES) })
    else if (type === KEEPALIVE && isUp) send('04')
    else if (type === KEEPALIVE) {
      isUp = true
      onEvent({ type: 'up' })
      quirks.initialMessages?.forEach(send)
    }
  }

  const onData = (bytes: Uint8Array): void => {
    framer.push(bytes)
    for (let next = framer.next(4096); next instanceof Uint8Array; next = framer.next(4096)) {
      onMessage(Buffer.from(next))
    }
  }

  stream.listen({ onData, onEnd: () => stream.end(), onClose: () => {} })
  if (quirks.sendsOpenFirst) send(encodeOpen(quirks))
}

function encodeOpen({ asn, holdS, capabilities }: RouterQuirks): string {
  const parameters = capabilities.map((capability) => `02${toHex(capability.length / 2, 1)}${capability}`).join('')
  return `0104${toHex(asn, 2)}${toHex(holdS, 2)}c0000201${toHex(parameters.length / 2, 1)}${parameters}`
}

/**
 * Returns the capabilities of an OPEN. The speaker puts them all into one parameter, starting 12 bytes into the body.
 */
function parseCapabilities(open: Buffer): string[] {
  const found: string[] = []
  for (let at = HEADER_BYTES + 12; at < open.length; at += 2 + open.readUInt8(at + 1)) {
    found.push(open.toString('hex', at, at + 2 + open.readUInt8(at + 1)))
  }
  return found
}

function isSameCapability(a: string, b: string): boolean {
  return getCapabilityCode(a) === 1 ? a === b : getCapabilityCode(a) === getCapabilityCode(b)
}

function buildCodecOptions(common: readonly string[]): CodecOptions {
  const families = new Set(common.includes(IPV6) ? (['ipv4', 'ipv6'] as const) : (['ipv4'] as const))
  return { ...INITIAL_CODEC_OPTIONS, families, fourOctetAs: common.map(getCapabilityCode).includes(65) }
}

function readUpdate(bytes: Uint8Array, codecOptions: CodecOptions): QuirkyRouterEvent {
  const update = decodeBgpMessage(bytes, codecOptions)
  if ('malformed' in update) return { type: 'error', text: update.malformed.reason }
  if (update.type === 'update' && update.updateError === null) return { type: 'update', update }
  return { type: 'error', text: 'an UPDATE with an attribute error' }
}
