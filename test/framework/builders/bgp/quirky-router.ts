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

/** Multiprotocol capability for IPv4 unicast (RFC 4760). */
export const IPV4 = '010400010001'
/** Multiprotocol capability for IPv6 unicast (RFC 4760). */
export const IPV6 = '010400020001'
/** Route refresh capability (RFC 2918). */
export const REFRESH = '0200'
/** Graceful restart capability with a restart time of 120 s (RFC 4724). */
export const RESTART = '40020078'

const MULTIPROTOCOL_CODE = 1
const FOUR_OCTET_AS_CODE = 65

// Message types and sizes (RFC 4271 §4.1).
const OPEN = 1
const UPDATE = 2
const NOTIFICATION = 3
const KEEPALIVE = 4
const HEADER_BYTES = 19
const MAX_MESSAGE_BYTES = 4096
const MARKER = 'ff'.repeat(16)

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
  const send = (typeAndBody: string) => stream.write(frameMessage(typeAndBody))

  let codecOptions = INITIAL_CODEC_OPTIONS
  let isUp = false

  const onOpen = (remoteCapabilities: readonly string[]): void => {
    onEvent({ type: 'open', codes: remoteCapabilities.map(getCapabilityCode) })

    const rejection = quirks.rejectOpen?.(remoteCapabilities)
    if (rejection !== undefined) {
      if (rejection !== 'close') send(toHex(NOTIFICATION, 1) + rejection)
      stream.end()
      return
    }

    const commonCapabilities = quirks.capabilities.filter((local) =>
      remoteCapabilities.some((remote) => isSameCapability(local, remote)),
    )
    codecOptions = buildCodecOptions(commonCapabilities)

    if (!quirks.sendsOpenFirst) send(encodeOpen(quirks))
    send(toHex(KEEPALIVE, 1))
  }

  const onMessage = (bytes: Buffer): void => {
    const type = bytes[HEADER_BYTES - 1]
    if (type === OPEN) onOpen(parseCapabilities(bytes))
    else if (type === UPDATE) onEvent(readUpdate(bytes, codecOptions))
    else if (type === NOTIFICATION) onEvent({ type: 'error', text: bytes.toString('hex', HEADER_BYTES) })
    else if (type === KEEPALIVE && isUp) send(toHex(KEEPALIVE, 1))
    else if (type === KEEPALIVE) {
      isUp = true
      onEvent({ type: 'up' })
      quirks.initialMessages?.forEach(send)
    }
  }

  const onData = (bytes: Uint8Array): void => {
    framer.push(bytes)
    for (let next = framer.next(MAX_MESSAGE_BYTES); next instanceof Uint8Array; next = framer.next(MAX_MESSAGE_BYTES)) {
      onMessage(Buffer.from(next))
    }
  }

  stream.listen({ onData, onEnd: () => stream.end(), onClose: () => {} })
  if (quirks.sendsOpenFirst) send(encodeOpen(quirks))
}

/** Prepends the marker and the length to a message's type and body. */
function frameMessage(typeAndBody: string): Buffer {
  const bodyBytes = typeAndBody.length / 2 - 1
  return Buffer.from(MARKER + toHex(HEADER_BYTES + bodyBytes, 2) + typeAndBody, 'hex')
}

/** Returns the type and body of an OPEN (RFC 4271 §4.2). */
function encodeOpen({ asn, holdS, capabilities }: RouterQuirks): string {
  const version = '04'
  const routerId = 'c0000201' // 192.0.2.1
  const parameters = capabilities.map((capability) => `02${toHex(capability.length / 2, 1)}${capability}`).join('')
  const parametersLength = toHex(parameters.length / 2, 1)

  return [toHex(OPEN, 1), version, toHex(asn, 2), toHex(holdS, 2), routerId, parametersLength, parameters].join('')
}

/**
 * Returns the capabilities of an OPEN. The speaker puts them all into one parameter, starting 12 bytes into the body.
 */
function parseCapabilities(open: Buffer): string[] {
  const found: string[] = []
  let start = HEADER_BYTES + 12
  while (start < open.length) {
    // A capability has one byte for its code, one for its length, and then its value.
    const end = start + 2 + open.readUInt8(start + 1)
    found.push(open.toString('hex', start, end))
    start = end
  }
  return found
}

function isSameCapability(a: string, b: string): boolean {
  return getCapabilityCode(a) === MULTIPROTOCOL_CODE ? a === b : getCapabilityCode(a) === getCapabilityCode(b)
}

function buildCodecOptions(common: readonly string[]): CodecOptions {
  const families = new Set(common.includes(IPV6) ? (['ipv4', 'ipv6'] as const) : (['ipv4'] as const))
  return { ...INITIAL_CODEC_OPTIONS, families, fourOctetAs: common.map(getCapabilityCode).includes(FOUR_OCTET_AS_CODE) }
}

function readUpdate(bytes: Uint8Array, codecOptions: CodecOptions): QuirkyRouterEvent {
  const update = decodeBgpMessage(bytes, codecOptions)
  if ('malformed' in update) return { type: 'error', text: update.malformed.reason }
  if (update.type === 'update' && update.updateError === null) return { type: 'update', update }
  return { type: 'error', text: 'an UPDATE with an attribute error' }
}
