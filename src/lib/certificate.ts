// SPDX-License-Identifier: Apache-2.0
/**
 * Creates self-signed X.509 certificates (RFC 5280) for TLS. Peers trust the certificate directly, so it is its own CA.
 * Keys are RSA-2048 in PKCS#1, which MetalLB can read, so that a cluster can be rolled back to MetalLB.
 */
import { createHash, generateKeyPair, type KeyObject, randomBytes, sign } from 'node:crypto'
import { promisify } from 'node:util'

// A minimal ASN.1 DER encoder (X.690) for certificates. Each value is a tag, a length and the content.
const [BOOLEAN, INTEGER, BIT_STRING, OCTET_STRING, NULL, OID] = [1, 2, 3, 4, 5, 6]
const [PRINTABLE_STRING, UTC_TIME, GENERALIZED_TIME, SEQUENCE, SET] = [0x13, 0x17, 0x18, 0x30, 0x31]

function tagged(tag: number, ...parts: readonly Uint8Array[]): Buffer {
  const content = Buffer.concat(parts)
  return Buffer.concat([Buffer.from([tag]), lengthOf(content.length), content])
}

/** Encodes a DER length (X.690 §8.1.3): one byte up to 127, otherwise a byte count followed by the bytes. */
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
/** Encodes an ASN.1 PrintableString. The allowed characters (letters, digits and some punctuation) are not checked. */
export const printable = (text: string): Buffer => tagged(PRINTABLE_STRING, Buffer.from(text, 'latin1'))
export const nothing = (): Buffer => tagged(NULL)
export const boolean = (value: boolean): Buffer => tagged(BOOLEAN, Buffer.from([value ? 0xff : 0]))

/** Wraps DER values in an explicit context-specific tag, as in `[0] EXPLICIT`. */
export const explicit = (number: number, ...parts: readonly Uint8Array[]): Buffer => tagged(0xa0 | number, ...parts)
/** Encodes a primitive value with an implicit context-specific tag, as in `[2] IMPLICIT`. */
export const implicit = (number: number, bytes: Uint8Array): Buffer => tagged(0x80 | number, bytes)

/**
 * Encodes big-endian bytes as a non-negative DER INTEGER, with a leading zero if it would otherwise be negative (X.690
 * §8.3).
 */
export function integer(bytes: Uint8Array): Buffer {
  const first = bytes.findIndex((byte) => byte !== 0)
  const digits = first < 0 ? Buffer.from([0]) : bytes.subarray(first)
  return tagged(INTEGER, ...((digits[0] ?? 0) < 0x80 ? [] : [Buffer.from([0])]), digits)
}

/** Encodes a DER BIT STRING, most significant bit first. The last `unused` bits of the last byte are padding. */
export function bits(bytes: Uint8Array, unused = 0): Buffer {
  return tagged(BIT_STRING, Buffer.from([unused]), bytes)
}

/**
 * Encodes a dotted object identifier such as `2.5.29.17` in DER (X.690 §8.19: seven bits per byte, with the first two
 * arcs combined).
 */
export function oid(dotted: string): Buffer {
  const [first = 0, second = 0, ...rest] = dotted.split('.').map(Number)
  const bytes = [first * 40 + second, ...rest].flatMap((arc) => {
    const digits = [arc % 128]
    for (let high = Math.floor(arc / 128); high > 0; high = Math.floor(high / 128)) digits.unshift(128 + (high % 128))
    return digits
  })
  return tagged(OID, Buffer.from(bytes))
}

/**
 * Encodes a certificate time in whole seconds: UTCTime through 2049 and GeneralizedTime afterwards (RFC 5280 §4.1.2.5).
 */
export function time(wallMs: number): Buffer {
  const text = new Date(wallMs).toISOString().replaceAll(/[-:T]|\.\d+/g, '')
  const isShort = text < '2050'
  return tagged(isShort ? UTC_TIME : GENERALIZED_TIME, Buffer.from(isShort ? text.slice(2) : text))
}

/** An X.509 certificate and its private key, both in PEM. */
export type Identity = Readonly<{ cert: string; key: string }>
/** Validity period of a certificate in milliseconds since the Unix epoch. It is truncated to whole seconds. */
export type Validity = Readonly<{ notBeforeMs: number; notAfterMs: number }>
/**
 * Common name and DNS names of a certificate. With `isClient`, it is issued for TLS client authentication instead of
 * server authentication.
 */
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

/** Key usage (RFC 5280 §4.2.1.3): digitalSignature, keyEncipherment and keyCertSign. */
const SERVES_AND_SIGNS = bits(Buffer.from([0b1010_0100]), 2)

/** Generates an RSA key and a self-signed certificate for a TLS server or client. */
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
    // RFC 5280 §4.2.1.6
    extension(SUBJECT_ALT_NAME, sequence(...dnsNames.map((dnsName) => implicit(2, Buffer.from(dnsName))))),
    extension(SUBJECT_KEY_IDENTIFIER, octets(keyId)),
    // The authority key ID lets peers that trust several certificates with this name find the right one.
    extension(AUTHORITY_KEY_IDENTIFIER, sequence(implicit(0, keyId))),
  ]
  // A certificate consists of this TBSCertificate, the signature algorithm and the signature (RFC 5280 §4.1).
  const content = sequence(
    explicit(0, integer(Buffer.from([2]))), // Version 3.
    // A positive serial number of at most 20 octets (RFC 5280 §4.1.2.2).
    integer(Buffer.from([0x40, ...randomBytes(15)])),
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

/** Computes the key identifier as the SHA-1 hash of the public key (RFC 5280 §4.2.1.2, method 1). */
function keyIdOf(publicKey: KeyObject): Buffer {
  return createHash('sha1')
    .update(publicKey.export({ type: 'pkcs1', format: 'der' }))
    .digest()
}

// SPDX-License-Identifier: Apache-2.0
