// SPDX-License-Identifier: Apache-2.0
/**
 * A permit says for how long a speaker may announce a strict Service. The speaker asks the fleet controller by UDP, so this
 * works without an API server, and counts from the moment of its question, so no two clocks are compared.
 *
 *   question  | nonce (16) | `namespace/name`, filled up with zeros (128)              |
 *   answer    | nonce (16) | milliseconds (4) | Ed25519 signature of question + ms (64) |
 *
 * The answer is shorter than the question, so a forged sender gains nothing.
 */
import { createPublicKey, type KeyObject, sign, verify } from 'node:crypto'
import { formatIp, type Ip, parseIp } from '../lib/ip.ts'
import { SURE_MS } from './quorum.ts'

export const PERMIT_PORT = 7948
export const NONCE_BYTES = 16
const QUESTION_BYTES = NONCE_BYTES + 128
const SIGNATURE_AT = NONCE_BYTES + 4
const ANSWER_BYTES = SIGNATURE_AT + 64

/** A fleet controller that gives permits. */
export type Issuer = Readonly<{ ip: Ip; key: KeyObject }>

/** Formats the address and the public key, such as `10.244.1.7 mL9…`. */
export function issuerText({ ip, key }: Issuer): string {
  return `${formatIp(ip)} ${key.export({ format: 'jwk' }).x}`
}

/** Null: the text names no issuer. */
export function parseIssuer(text: string): Issuer | null {
  const [, address = '', x] = /^(\S{2,45}) ([\w-]{43})$/.exec(text) ?? []
  const ip = parseIp(address)
  return ip && x ? { ip, key: createPublicKey({ format: 'jwk', key: { kty: 'OKP', crv: 'Ed25519', x } }) } : null
}

/** `service` is `namespace/name`; `nonce` has NONCE_BYTES that nobody can guess. */
export function permitQuestion(service: string, nonce: Buffer): Buffer {
  return Buffer.concat([nonce, Buffer.from(service)], QUESTION_BYTES)
}

/** The Service that a question is about; null: this is no question. */
export function serviceAskedFor(question: Buffer): string | null {
  return question.length === QUESTION_BYTES ? question.toString('latin1', NONCE_BYTES).replaceAll('\0', '') : null
}

/** `leftMs` is how much longer our cluster may serve; 0 or less: it may not. */
export function permitAnswer(question: Buffer, leftMs: number, privateKey: KeyObject): Buffer {
  const left = Buffer.alloc(SIGNATURE_AT - NONCE_BYTES)
  left.writeUInt32BE(Math.max(0, Math.floor(leftMs)))
  const signature = sign(null, Buffer.concat([question, left]), privateKey)
  return Buffer.concat([question.subarray(0, NONCE_BYTES), left, signature])
}

/** For how many ms from the sending of the question the Service may be announced; null: the issuer did not answer this. */
export function permittedMs(question: Buffer, answer: Buffer, publicKey: KeyObject): number | null {
  if (answer.length !== ANSWER_BYTES) return null
  const left = answer.subarray(NONCE_BYTES, SIGNATURE_AT)
  const isSigned = verify(null, Buffer.concat([question, left]), publicKey, answer.subarray(SIGNATURE_AT))
  return isSigned ? Math.min(left.readUInt32BE(), SURE_MS) : null
}
