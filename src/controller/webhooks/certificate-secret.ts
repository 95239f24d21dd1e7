// SPDX-License-Identifier: Apache-2.0
/**
 * Parses the webhook certificate Secret and decides whether a new certificate is needed. The keys are the same as
 * MetalLB's, whose certificate stays in use until it expires:
 *
 *   ca.crt   the CA bundle: the current self-signed certificate, then older ones that have not expired
 *   tls.crt  the serving certificate; tls.key and ca.key both hold its private key
 */
import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto'

export const CERTIFICATE_SECRET_KEYS = ['ca.crt', 'ca.key', 'tls.crt', 'tls.key'] as const
/** The PEM content of each key of the webhook certificate Secret; '' if the key is missing. */
export type StoredCertificate = Readonly<Record<(typeof CERTIFICATE_SECRET_KEYS)[number], string>>

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS
/** Remaining validity at which the webhook certificate is renewed, as in MetalLB. */
const CERT_RENEW_BEFORE_EXPIRY_MS = 90 * DAY_MS
/** Time by which a new certificate's notBefore is backdated, to tolerate clock skew in the cluster. */
export const CERT_BACKDATE_MS = HOUR_MS

export type ServingCertificate = Readonly<{
  identity: Readonly<{ cert: string; key: string }>
  /** PEM of the CA that signed the serving certificate. */
  issuer: string
}>

/**
 * Returns the stored serving certificate if it is currently valid for `host`, matches its key and is signed by a stored
 * CA. Returns null otherwise.
 */
export function findServingCertificate(
  stored: StoredCertificate,
  { nowMs, host }: { nowMs: number; host: string },
): ServingCertificate | null {
  const cert = readCertificate(stored['tls.crt'])
  const key = readKey(stored['tls.key'])
  if (!cert || !key) return null
  if (!cert.checkPrivateKey(key) || !isValidAt(cert, nowMs)) return null
  if (cert.checkHost(host, { subject: 'never' }) === undefined) return null

  const issuer = listValidCas(stored, nowMs).find((ca) => cert.verify(ca.publicKey))
  if (!issuer) return null
  return { identity: { cert: stored['tls.crt'], key: stored['tls.key'] }, issuer: issuer.toString() }
}

/**
 * Returns whether a new certificate is needed: the stored one is unusable, or the certificate or its CA expires soon.
 */
export function needsCertificateRenewal(stored: StoredCertificate, at: { nowMs: number; host: string }): boolean {
  const serving = findServingCertificate(stored, at)
  if (!serving) return true
  return [serving.identity.cert, serving.issuer].some((pem) => expiresSoon(new X509Certificate(pem), at.nowMs))
}

/** Returns the PEM bundle of all stored CAs that are currently valid. */
export function buildCaBundle(stored: StoredCertificate, nowMs: number): string {
  return listValidCas(stored, nowMs)
    .map((ca) => ca.toString())
    .join('')
}

/** Returns whether a PEM bundle contains the given certificate, ignoring whitespace. */
export function isCertificateInBundle(bundle: string, certificate: string): boolean {
  return splitPem(bundle).some((pem) => normalizePem(pem) === normalizePem(certificate))
}

function listValidCas(stored: StoredCertificate, nowMs: number): X509Certificate[] {
  return splitPem(stored['ca.crt']).flatMap((pem) => {
    const ca = readCertificate(pem)
    return ca?.ca && isValidAt(ca, nowMs) ? [ca] : []
  })
}

function splitPem(text: string): readonly string[] {
  return text.match(/-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----/g) ?? []
}

const normalizePem = (pem: string) => pem.replaceAll(/\s/g, '')

function isValidAt({ validFromDate, validToDate }: X509Certificate, nowMs: number): boolean {
  return validFromDate.getTime() <= nowMs && nowMs < validToDate.getTime()
}

function expiresSoon({ validToDate }: X509Certificate, nowMs: number): boolean {
  return validToDate.getTime() - nowMs < CERT_RENEW_BEFORE_EXPIRY_MS
}

/**
 * Parses a PEM certificate, or returns null if it is invalid. Accesses the public key, because Node.js parses it
 * lazily.
 */
function readCertificate(pem: string): X509Certificate | null {
  try {
    const certificate = pem === '' ? null : new X509Certificate(pem)
    return certificate?.publicKey ? certificate : null
  } catch {
    return null
  }
}

function readKey(pem: string): KeyObject | null {
  try {
    return pem === '' ? null : createPrivateKey(pem)
  } catch {
    return null
  }
}
