// SPDX-License-Identifier: Apache-2.0
/**
 * Mutual TLS keys for the connections between the fleet controller and the control ports of PowerDNS and HAProxy. Each
 * side pins the other side's certificate, so there is no CA, and a server's key does not grant access to any control
 * port.
 */
import { randomBytes } from 'node:crypto'
import { issueCertificate } from '../../../lib/issue-certificate.ts'

/** DNS name in the server certificate of the PowerDNS and HAProxy control ports. */
export const DNS_HAPROXY_TLS_SERVER_NAME = 'metallb-control-port'
/**
 * Validity without expiry (RFC 5280 §4.1.2.5), because the certificates are never renewed and must tolerate a wrong
 * clock.
 */
const UNLIMITED_VALIDITY = { notBeforeMs: 0, notAfterMs: Date.UTC(9999, 11, 31, 23, 59, 59) }
const API_KEY_BYTES = 20

/**
 * Generates the mutual TLS key pairs and the PowerDNS API key. Returns the data of their Secret by file name; each
 * `.pem` file holds a certificate and its key.
 */
export async function generateMtlsKeys(): Promise<Readonly<Record<string, string>>> {
  // One after the other, because each child process counts towards the container's memory limit.
  const server = await issueCertificate(
    { commonName: DNS_HAPROXY_TLS_SERVER_NAME, dnsNames: [DNS_HAPROXY_TLS_SERVER_NAME] },
    UNLIMITED_VALIDITY,
  )
  const fleet = await issueCertificate(
    { commonName: 'metallb-fleet', dnsNames: ['metallb-fleet'], isClient: true },
    UNLIMITED_VALIDITY,
  )
  return {
    'server.crt': server.cert,
    'server.pem': server.cert + server.key,
    'fleet.crt': fleet.cert,
    'fleet.pem': fleet.cert + fleet.key,
    'pdns.conf': `api-key=${randomBytes(API_KEY_BYTES).toString('hex')}\n`,
  }
}
