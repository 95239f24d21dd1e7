// SPDX-License-Identifier: Apache-2.0
/**
 * The keys by which the fleet controller and the control ports of PowerDNS and HAProxy know each other. Each side trusts
 * exactly the certificate of the other side, so there is no authority, and the key of a server opens no control port.
 */
import { randomBytes } from 'node:crypto'
import { makeCertificate } from './certificate.ts'

/** The name in the certificate of all control ports. */
export const CONTROL_NAME = 'metallb-control-port'
/** No end (RFC 5280, section 4.1.2.5): nobody renews them, and a wrong clock does no harm. */
const ALWAYS = { notBeforeMs: 0, notAfterMs: Date.UTC(9999, 11, 31, 23, 59, 59) }
const API_KEY_BYTES = 20

/** Makes new keys, and returns the files of their Secret by name. A `.pem` has a certificate with its key. */
export async function makeControlKeys(): Promise<Readonly<Record<string, string>>> {
  const [server, fleet] = await Promise.all([
    makeCertificate({ commonName: CONTROL_NAME, dnsNames: [CONTROL_NAME] }, ALWAYS),
    makeCertificate({ commonName: 'metallb-fleet', dnsNames: ['metallb-fleet'], isClient: true }, ALWAYS),
  ])
  return {
    'server.crt': server.cert,
    'server.pem': server.cert + server.key,
    'fleet.crt': fleet.cert,
    'fleet.pem': fleet.cert + fleet.key,
    'pdns.conf': `api-key=${randomBytes(API_KEY_BYTES).toString('hex')}\n`,
  }
}
