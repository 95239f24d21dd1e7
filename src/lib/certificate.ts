// SPDX-License-Identifier: Apache-2.0
/**
 * Creates self-signed X.509 certificates (RFC 5280) for TLS. Callers trust the certificate itself, so it is its
 * own authority. Keys are RSA-2048 in PKCS#1, which MetalLB can read, so that a cluster can go back to MetalLB.
 */
import { createHash, generateKeyPair, type KeyObject, randomBytes, sign } from 'node:crypto'
import { promisify } from 'node:util'

// ASN.1 in DER (X.690), as far as certificates need it: a tag, the length of the content, the content.
const [BOOLEAN, INTEGER, BIT_STRING, OCTET_STRING, NULL, OID] = [1, 2, 3, 4, 5, 6]
const [PRINTABLE_STRING, UTC_TIME, GENERALIZED_TIME, SEQUENCE, SET] = [0x13, 0x17, 0x18, 0x30, 0x31]

function tagged(tag: number, ...parts: readonly Uint8Array[]): Buffer {
  const content = Buffer.concat(parts)
  return Buffer.concat([Buffer.from([tag]), lengthOf(content.length), content])
}

/** X.690 §8.1.3: up to 127 in one byte, otherwise the number of bytes, then the bytes. */
function lengthOf(length: number): Buffer {
  if (length < 0x80) return Buffer.from([length])
  const bytes = bigEndian(length)
  return Buffer.from([0x80 | bytes.length, ...bytes])
}

function bigEndian(value: number): number[] {
  const bytes: number[] = []
  for (let rest = value; rest > 0; rest = Math.floor(rest / 256)) bytes.unshift(rest % 256)
  return bytes
}

export const sequence = (...parts: readonly Uint8Array[]): Buffer => tagged(SEQUENCE, ...parts)
export const set = (...parts: readonly Uint8Array[]): Buffer => tagged(SET, ...parts)
export const octets = (bytes: Uint8Array): Buffer => tagged(OCTET_STRING, bytes)
/** Letters, digits and a little punctuation; not checked. */
export const printable = (text: string): Buffer => tagged(PRINTABLE_STRING, Buffer.from(text, 'latin1'))
export const nothing = (): Buffer => tagged(NULL)
export const boolean = (value: boolean): Buffer => tagged(BOOLEAN, Buffer.from([value ? 0xff : 0]))

/** `[number]` around encoded values, as in `[0] EXPLICIT`. */
export const explicit = (number: number, ...parts: readonly Uint8Array[]): Buffer => tagged(0xa0 | number, ...parts)
/** `[number]` instead of the tag of a primitive value, as in `[2] IMPLICIT`. */
export const implicit = (number: number, bytes: Uint8Array): Buffer => tagged(0x80 | number, bytes)

/** A non-negative integer from its big-endian bytes (§8.3: with a leading zero if it would look negative). */
export function integer(bytes: Uint8Array): Buffer {
  const first = bytes.findIndex((byte) => byte !== 0)
  const digits = first < 0 ? Buffer.from([0]) : bytes.subarray(first)
  return tagged(INTEGER, ...((digits[0] ?? 0) < 0x80 ? [] : [Buffer.from([0])]), digits)
}

/** Bits from the left; the last `unused` bits of the last byte do not count. */
export function bits(bytes: Uint8Array, unused = 0): Buffer {
  return tagged(BIT_STRING, Buffer.from([unused]), bytes)
}

/** An object identifier from its usual form, `2.5.29.17` (§8.19: seven bits per byte, the first two numbers in one). */
export function oid(dotted: string): Buffer {
  const [first = 0, second = 0, ...rest] = dotted.split('.').map(Number)
  const bytes = [first * 40 + second, ...rest].flatMap((arc) => {
    const digits = [arc % 128]
    for (let high = Math.floor(arc / 128); high > 0; high = Math.floor(high / 128)) digits.unshift(128 + (high % 128))
    return digits
  })
  return tagged(OID, Buffer.from(bytes))
}

/** RFC 5280 §4.1.2.5: two digits of the year until 2049, four digits after that; whole seconds. */
export function time(wallMs: number): Buffer {
  const text = new Date(wallMs).toISOString().replaceAll(/[-:T]|\.\d+/g, '')
  const isShort = text < '2050'
  return tagged(isShort ? UTC_TIME : GENERALIZED_TIME, Buffer.from(isShort ? text.slice(2) : text))
}

/** Both in PEM. */
export type Identity = Readonly<{ cert: string; key: string }>
/** Milliseconds since 1970, truncated to whole seconds. */
export type Validity = Readonly<{ notBeforeMs: number; notAfterMs: number }>
/** Who the certificate is for, and the names that callers may use for the server. `isClient`: it is for a client instead. */
export type ServerNames = Readonly<{ commonName: string; dnsNames: readonly string[]; isClient?: boolean }>

const KEY_BITS = 2048
const SHA256_WITH_RSA = sequence(oid('1.2.840.113549.1.1.11'), nothing())

const COMMON_NAME = '2.5.4.3'
const ORGANIZATION = '2.5.4.10'
const SUBJECT_KEY_IDENTIFIER = '2.5.29.14'
const KEY_USAGE = '2.5.29.15'
const SUBJECT_ALT_NAME = '2.5.29.17'
const BASIC_CONSTRAINTS = '2.5.29.19'
const AUTHORITY_KEY_IDENTIFIER = '2.5.29.35'
const EXTENDED_KEY_USAGE = '2.5.29.37'
const SERVER_AUTH = '1.3.6.1.5.5.7.3.1'
const CLIENT_AUTH = '1.3.6.1.5.5.7.3.2'

/** §4.2.1.3, bits from the left: digitalSignature, keyEncipherment and keyCertSign. */
const SERVES_AND_SIGNS = bits(Buffer.from([0b1010_0100]), 2)

/** Creates a key, and a certificate of it for a TLS server or client. */
export async function makeCertificate(
  { commonName, dnsNames, isClient }: ServerNames,
  validity: Validity,
): Promise<Identity> {
  const { publicKey, privateKey } = await promisify(generateKeyPair)('rsa', { modulusLength: KEY_BITS })
  const name = sequence(attribute(ORGANIZATION, 'metallb'), attribute(COMMON_NAME, commonName))
  const keyId = keyIdOf(publicKey)
  const extensions = [
    extension(BASIC_CONSTRAINTS, sequence(boolean(true)), { critical: true }),
    extension(KEY_USAGE, SERVES_AND_SIGNS, { critical: true }),
    extension(EXTENDED_KEY_USAGE, sequence(oid(isClient ? CLIENT_AUTH : SERVER_AUTH))),
    extension(SUBJECT_ALT_NAME, sequence(...dnsNames.map((dnsName) => implicit(2, Buffer.from(dnsName))))), // §4.2.1.6
    extension(SUBJECT_KEY_IDENTIFIER, octets(keyId)),
    // By it, callers that trust several certificates of this name find the right one.
    extension(AUTHORITY_KEY_IDENTIFIER, sequence(implicit(0, keyId))),
  ]
  // §4.1: the content to sign, the algorithm, the signature.
  const content = sequence(
    explicit(0, integer(Buffer.from([2]))), // version 3
    integer(Buffer.from([0x40, ...randomBytes(15)])), // §4.1.2.2: a positive serial number of at most 20 octets
    SHA256_WITH_RSA,
    name,
    sequence(time(validity.notBeforeMs), time(validity.notAfterMs)),
    name,
    publicKey.export({ type: 'spki', format: 'der' }),
    explicit(3, sequence(...extensions)),
  )
  const whole = sequence(content, SHA256_WITH_RSA, bits(sign('sha256', content, privateKey)))
  const lines = whole.toString('base64').match(/.{1,64}/g) ?? []
  const cert = `-----BEGIN CERTIFICATE-----\n${lines.join('\n')}\n-----END CERTIFICATE-----\n`
  return { cert, key: privateKey.export({ type: 'pkcs1', format: 'pem' }).toString() }
}

function extension(id: string, value: Buffer, { critical = false } = {}): Buffer {
  return sequence(oid(id), ...(critical ? [boolean(true)] : []), octets(value))
}

const attribute = (id: string, text: string) => set(sequence(oid(id), printable(text)))

/** §4.2.1.2, method 1: SHA-1 of the public key itself. */
function keyIdOf(publicKey: KeyObject): Buffer {
  return createHash('sha1')
    .update(publicKey.export({ type: 'pkcs1', format: 'der' }))
    .digest()
}

// SPDX-License-Identifier: Apache-2.0
/** Encodes ASN.1 in DER (X.690), as far as certificates need it: a tag, the length of the content, the content. */
