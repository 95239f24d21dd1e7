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

function encodeTlv(tag: number, ...parts: readonly Uint8Array[]): Buffer {
  const content = Buffer.concat(parts)
  return Buffer.concat([Buffer.from([tag]), encodeLength(content.length), content])
}

/** Encodes a DER length (X.690 §8.1.3): one byte up to 127, otherwise a byte count followed by the bytes. */
function encodeLength(length: number): Buffer {
  if (length < 0x80) return Buffer.from([length])
  const bytes = toBigEndian(length)
  return Buffer.from([0x80 | bytes.length, ...bytes])
}

function toBigEndian(value: number): number[] {
  const bytes: number[] = []
  for (let rest = value; rest > 0; rest = Math.floor(rest / 256)) bytes.unshift(rest % 256)
  return bytes
}

export const encodeDerSequence = (...parts: readonly Uint8Array[]): Buffer => encodeTlv(SEQUENCE, ...parts)
export const encodeDerSet = (...parts: readonly Uint8Array[]): Buffer => encodeTlv(SET, ...parts)
export const encodeDerOctetString = (bytes: Uint8Array): Buffer => encodeTlv(OCTET_STRING, bytes)
/** Encodes an ASN.1 PrintableString. The allowed characters (letters, digits and some punctuation) are not checked. */
export const encodeDerPrintableString = (text: string): Buffer =>
  encodeTlv(PRINTABLE_STRING, Buffer.from(text, 'latin1'))
export const encodeDerNull = (): Buffer => encodeTlv(NULL)
export const encodeDerBoolean = (value: boolean): Buffer => encodeTlv(BOOLEAN, Buffer.from([value ? 0xff : 0]))

/** Wraps DER values in an explicit context-specific tag, as in `[0] EXPLICIT`. */
export const encodeDerExplicitTag = (number: number, ...parts: readonly Uint8Array[]): Buffer =>
  encodeTlv(0xa0 | number, ...parts)
/** Encodes a primitive ASN.1 value in DER with an implicit context-specific tag, as in `[2] IMPLICIT`. */
export const encodeDerImplicitTag = (number: number, bytes: Uint8Array): Buffer => encodeTlv(0x80 | number, bytes)

/**
 * Encodes big-endian bytes as a non-negative DER INTEGER, with a leading zero if it would otherwise be negative (X.690
 * §8.3).
 */
export function encodeDerInteger(bytes: Uint8Array): Buffer {
  const first = bytes.findIndex((byte) => byte !== 0)
  const digits = first < 0 ? Buffer.from([0]) : bytes.subarray(first)
  return encodeTlv(INTEGER, ...((digits[0] ?? 0) < 0x80 ? [] : [Buffer.from([0])]), digits)
}

/** Encodes a DER BIT STRING, most significant bit first. The last `unused` bits of the last byte are padding. */
export function encodeDerBitString(bytes: Uint8Array, unused = 0): Buffer {
  return encodeTlv(BIT_STRING, Buffer.from([unused]), bytes)
}

/**
 * Encodes a dotted object identifier such as `2.5.29.17` in DER (X.690 §8.19: seven bits per byte, with the first two
 * arcs combined).
 */
export function encodeDerOid(dotted: string): Buffer {
  const [first = 0, second = 0, ...rest] = dotted.split('.').map(Number)
  const bytes = [first * 40 + second, ...rest].flatMap((arc) => {
    const digits = [arc % 128]
    for (let high = Math.floor(arc / 128); high > 0; high = Math.floor(high / 128)) digits.unshift(128 + (high % 128))
    return digits
  })
  return encodeTlv(OID, Buffer.from(bytes))
}

/**
 * Encodes a certificate time in whole seconds: UTCTime through 2049 and GeneralizedTime afterwards (RFC 5280 §4.1.2.5).
 */
export function encodeDerTime(wallMs: number): Buffer {
  const text = new Date(wallMs).toISOString().replaceAll(/[-:T]|\.\d+/g, '')
  const isShort = text < '2050'
  return encodeTlv(isShort ? UTC_TIME : GENERALIZED_TIME, Buffer.from(isShort ? text.slice(2) : text))
}

/** An X.509 certificate and its private key, both in PEM. */
export type PemKeyPair = Readonly<{ cert: string; key: string }>
/** Validity period of a certificate in milliseconds since the Unix epoch. It is truncated to whole seconds. */
export type CertificateValidity = Readonly<{ notBeforeMs: number; notAfterMs: number }>
/**
 * Common name and DNS names of a certificate. With `isClient`, it is issued for TLS client authentication instead of
 * server authentication.
 */
export type CertificateSubject = Readonly<{ commonName: string; dnsNames: readonly string[]; isClient?: boolean }>

const KEY_BITS = 2048
const SHA256_WITH_RSA = encodeDerSequence(encodeDerOid('1.2.840.113549.1.1.11'), encodeDerNull())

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
const KEY_USAGE_BITS = encodeDerBitString(Buffer.from([0b1010_0100]), 2)

/** Generates an RSA key and a self-signed certificate for a TLS server or client. */
export async function createSelfSignedCertificate(
  { commonName, dnsNames, isClient }: CertificateSubject,
  validity: CertificateValidity,
): Promise<PemKeyPair> {
  const { publicKey, privateKey } = await promisify(generateKeyPair)('rsa', { modulusLength: KEY_BITS })
  const name = encodeDerSequence(
    encodeNameAttribute(ORGANIZATION, 'metallb'),
    encodeNameAttribute(COMMON_NAME, commonName),
  )
  const keyId = computeKeyId(publicKey)
  const extensions = [
    encodeExtension(BASIC_CONSTRAINTS, encodeDerSequence(encodeDerBoolean(true)), { critical: true }),
    encodeExtension(KEY_USAGE, KEY_USAGE_BITS, { critical: true }),
    encodeExtension(EXTENDED_KEY_USAGE, encodeDerSequence(encodeDerOid(isClient ? CLIENT_AUTH : SERVER_AUTH))),
    // RFC 5280 §4.2.1.6
    encodeExtension(
      SUBJECT_ALT_NAME,
      encodeDerSequence(...dnsNames.map((dnsName) => encodeDerImplicitTag(2, Buffer.from(dnsName)))),
    ),
    encodeExtension(SUBJECT_KEY_IDENTIFIER, encodeDerOctetString(keyId)),
    // The authority key ID lets peers that trust several certificates with this name find the right one.
    encodeExtension(AUTHORITY_KEY_IDENTIFIER, encodeDerSequence(encodeDerImplicitTag(0, keyId))),
  ]
  // A certificate consists of this TBSCertificate, the signature algorithm and the signature (RFC 5280 §4.1).
  const tbs = encodeDerSequence(
    encodeDerExplicitTag(0, encodeDerInteger(Buffer.from([2]))), // Version 3.
    // A positive serial number of at most 20 octets (RFC 5280 §4.1.2.2).
    encodeDerInteger(Buffer.from([0x40, ...randomBytes(15)])),
    SHA256_WITH_RSA,
    name,
    encodeDerSequence(encodeDerTime(validity.notBeforeMs), encodeDerTime(validity.notAfterMs)),
    name,
    publicKey.export({ type: 'spki', format: 'der' }),
    encodeDerExplicitTag(3, encodeDerSequence(...extensions)),
  )
  const certificate = encodeDerSequence(tbs, SHA256_WITH_RSA, encodeDerBitString(sign('sha256', tbs, privateKey)))
  const lines = certificate.toString('base64').match(/.{1,64}/g) ?? []
  const cert = `-----BEGIN CERTIFICATE-----\n${lines.join('\n')}\n-----END CERTIFICATE-----\n`
  return { cert, key: privateKey.export({ type: 'pkcs1', format: 'pem' }).toString() }
}

function encodeExtension(id: string, value: Buffer, { critical = false } = {}): Buffer {
  return encodeDerSequence(encodeDerOid(id), ...(critical ? [encodeDerBoolean(true)] : []), encodeDerOctetString(value))
}

const encodeNameAttribute = (id: string, text: string) =>
  encodeDerSet(encodeDerSequence(encodeDerOid(id), encodeDerPrintableString(text)))

/** Computes the key identifier as the SHA-1 hash of the public key (RFC 5280 §4.2.1.2, method 1). */
function computeKeyId(publicKey: KeyObject): Buffer {
  return createHash('sha1')
    .update(publicKey.export({ type: 'pkcs1', format: 'der' }))
    .digest()
}
