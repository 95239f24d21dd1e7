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
import { formatIp, type Ip, parseIp } from '../../net/ip.ts'

/**
 * Time for which the cluster that holds a single-active GlobalService's Lease relies on a renewal, in ms. The remainder
 * of the Lease duration is left for speakers and routers to withdraw the routes.
 */
export const LEASE_RENEW_DEADLINE_MS = 10_000

export const ANNOUNCE_PERMIT_PORT = 7948
export const PERMIT_NONCE_BYTES = 16
const REQUEST_BYTES = PERMIT_NONCE_BYTES + 128
const SIGNATURE_OFFSET = PERMIT_NONCE_BYTES + 4
const RESPONSE_BYTES = SIGNATURE_OFFSET + 64

/**
 * Address and public key of the fleet controller replica that grants speakers permission to announce single-active
 * addresses.
 */
export type PermitIssuer = Readonly<{ ip: Ip; key: KeyObject }>

/**
 * Formats the address and public key of the fleet controller that grants speakers permission to announce, such as
 * `10.244.1.7 mL9…`.
 */
export function formatPermitIssuer({ ip, key }: PermitIssuer): string {
  return `${formatIp(ip)} ${key.export({ format: 'jwk' }).x}`
}

/**
 * Parses the address and Ed25519 public key of the fleet controller that grants speakers permission to announce
 * single-active addresses. Returns null if the text is malformed.
 */
export function parsePermitIssuer(text: string): PermitIssuer | null {
  const [, address = '', x] = /^(\S{2,45}) ([\w-]{43})$/.exec(text) ?? []
  const ip = parseIp(address)
  return ip && x ? { ip, key: createPublicKey({ format: 'jwk', key: { kty: 'OKP', crv: 'Ed25519', x } }) } : null
}

/**
 * Encodes a speaker's request to the fleet controller for permission to announce the single-active Service
 * `namespace/name`. `nonce` must be PERMIT_NONCE_BYTES of cryptographically secure random data.
 */
export function encodePermitRequest(service: string, nonce: Buffer): Buffer {
  return Buffer.concat([nonce, Buffer.from(service)], REQUEST_BYTES)
}

/**
 * Decodes a speaker's request for permission to announce a single-active address. Returns the `namespace/name` of the
 * Service, or null if the packet has the wrong length.
 */
export function decodePermitRequest(request: Buffer): string | null {
  return request.length === REQUEST_BYTES ? request.toString('latin1', PERMIT_NONCE_BYTES).replaceAll('\0', '') : null
}

/**
 * Encodes and signs the response to a speaker's request for permission to announce a single-active address.
 * `remainingMs` is how much longer the local cluster may serve; 0 or less denies the request.
 */
export function encodePermitResponse(request: Buffer, remainingMs: number, privateKey: KeyObject): Buffer {
  const remaining = Buffer.alloc(SIGNATURE_OFFSET - PERMIT_NONCE_BYTES)
  remaining.writeUInt32BE(Math.max(0, Math.floor(remainingMs)))
  const signature = sign(null, Buffer.concat([request, remaining]), privateKey)
  return Buffer.concat([request.subarray(0, PERMIT_NONCE_BYTES), remaining, signature])
}

/**
 * Verifies the signature of the fleet controller's response to a request for permission to announce a single-active
 * address. Returns for how many ms after sending the request the Service may be announced, or null if the fleet
 * controller did not sign this response to this request.
 */
export function verifyPermitResponse(request: Buffer, response: Buffer, publicKey: KeyObject): number | null {
  if (response.length !== RESPONSE_BYTES) return null
  const remaining = response.subarray(PERMIT_NONCE_BYTES, SIGNATURE_OFFSET)
  const isSigned = verify(null, Buffer.concat([request, remaining]), publicKey, response.subarray(SIGNATURE_OFFSET))
  return isSigned ? Math.min(remaining.readUInt32BE(), LEASE_RENEW_DEADLINE_MS) : null
}
