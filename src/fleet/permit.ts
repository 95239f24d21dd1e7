// SPDX-License-Identifier: Apache-2.0
/**
 * Wire format of announce permits. A permit is a signed, time-limited authorization for a speaker to announce a strict
 * Service. The speaker requests it from the fleet controller over UDP, so it works without an API server. Its duration
 * runs from the moment the request was sent, so no clocks are compared.
 *
 *   request   | nonce (16) | `namespace/name`, zero-padded (128)                      |
 *   response  | nonce (16) | milliseconds (4) | Ed25519 signature of request + ms (64) |
 *
 * The response is shorter than the request, so a spoofed source address yields no amplification.
 */
import { createPublicKey, type KeyObject, sign, verify } from 'node:crypto'
import { formatIp, type Ip, parseIp } from '../lib/ip.ts'
import { SURE_MS } from './quorum.ts'

export const PERMIT_PORT = 7948
export const NONCE_BYTES = 16
const QUESTION_BYTES = NONCE_BYTES + 128
const SIGNATURE_AT = NONCE_BYTES + 4
const ANSWER_BYTES = SIGNATURE_AT + 64

/** Address and public key of the fleet controller replica that issues announce permits. */
export type Issuer = Readonly<{ ip: Ip; key: KeyObject }>

/** Formats the address and public key of a permit issuer, such as `10.244.1.7 mL9…`. */
export function issuerText({ ip, key }: Issuer): string {
  return `${formatIp(ip)} ${key.export({ format: 'jwk' }).x}`
}

/** Parses the address and Ed25519 public key of a permit issuer. Returns null if the text is malformed. */
export function parseIssuer(text: string): Issuer | null {
  const [, address = '', x] = /^(\S{2,45}) ([\w-]{43})$/.exec(text) ?? []
  const ip = parseIp(address)
  return ip && x ? { ip, key: createPublicKey({ format: 'jwk', key: { kty: 'OKP', crv: 'Ed25519', x } }) } : null
}

/**
 * Encodes a speaker's request for a permit to announce the Service `namespace/name`. `nonce` must be PERMIT_NONCE_BYTES
 * of cryptographically secure random data.
 */
export function permitQuestion(service: string, nonce: Buffer): Buffer {
  return Buffer.concat([nonce, Buffer.from(service)], QUESTION_BYTES)
}

/** Returns the `namespace/name` of the Service in a permit request, or null if the packet has the wrong length. */
export function serviceAskedFor(question: Buffer): string | null {
  return question.length === QUESTION_BYTES ? question.toString('latin1', NONCE_BYTES).replaceAll('\0', '') : null
}

/**
 * Encodes and signs the response to a permit request. `remainingMs` is how much longer the local cluster may serve; 0
 * or less denies the permit.
 */
export function permitAnswer(question: Buffer, leftMs: number, privateKey: KeyObject): Buffer {
  const left = Buffer.alloc(SIGNATURE_AT - NONCE_BYTES)
  left.writeUInt32BE(Math.max(0, Math.floor(leftMs)))
  const signature = sign(null, Buffer.concat([question, left]), privateKey)
  return Buffer.concat([question.subarray(0, NONCE_BYTES), left, signature])
}

/**
 * Verifies the signature of a permit response. Returns for how many ms after sending the request the Service may be
 * announced, or null if the issuer did not sign this response to this request.
 */
export function permittedMs(question: Buffer, answer: Buffer, publicKey: KeyObject): number | null {
  if (answer.length !== ANSWER_BYTES) return null
  const left = answer.subarray(NONCE_BYTES, SIGNATURE_AT)
  const isSigned = verify(null, Buffer.concat([question, left]), publicKey, answer.subarray(SIGNATURE_AT))
  return isSigned ? Math.min(left.readUInt32BE(), SURE_MS) : null
}
