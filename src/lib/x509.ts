// SPDX-License-Identifier: Apache-2.0
/**
 * Creates self-signed X.509 certificates (RFC 5280) for TLS. Peers trust the certificate directly, so it is its own CA.
 * Keys are RSA-2048 in PKCS#1, which MetalLB can read, so that a cluster can be rolled back to MetalLB.
 *
 * Daemons import only this file's types and call `issueCertificate`, which runs it in a child process.
 */
import { KeyObject, webcrypto } from 'node:crypto'

/** An X.509 certificate and its private key, both in PEM. */
export type PemKeyPair = Readonly<{ cert: string; key: string }>
/** Validity period of a certificate in milliseconds since the Unix epoch. It is truncated to whole seconds. */
export type CertificateValidity = Readonly<{ notBeforeMs: number; notAfterMs: number }>
/**
 * Common name and DNS names of a certificate. With `isClient`, it is issued for TLS client authentication instead of
 * server authentication.
 */
export type CertificateSubject = Readonly<{ commonName: string; dnsNames: readonly string[]; isClient?: boolean }>

const SHA256_WITH_RSA = { name: 'RSASSA-PKCS1-v1_5', hash: 'SHA-256' }
const RSA_2048 = { ...SHA256_WITH_RSA, modulusLength: 2048, publicExponent: new Uint8Array([1, 0, 1]) }

/** Generates an RSA key and a self-signed certificate for a TLS server or client, in this process. */
export async function createSelfSignedCertificate(
  { commonName, dnsNames, isClient }: CertificateSubject,
  { notBeforeMs, notAfterMs }: CertificateValidity,
): Promise<PemKeyPair> {
  // The key is generated in the thread pool while the library loads, which shortens the start of a daemon.
  const [keys, x509] = await Promise.all([
    webcrypto.subtle.generateKey(RSA_2048, /* extractable */ true, ['sign', 'verify']),
    loadX509Library(),
  ])

  const { digitalSignature, keyEncipherment, keyCertSign } = x509.KeyUsageFlags
  const { clientAuth, serverAuth } = x509.ExtendedKeyUsage
  const isCritical = true
  const certificate = await x509.X509CertificateGenerator.createSelfSigned({
    name: [{ O: ['metallb'] }, { CN: [commonName] }],
    notBefore: truncateToSeconds(notBeforeMs),
    notAfter: truncateToSeconds(notAfterMs),
    signingAlgorithm: SHA256_WITH_RSA,
    keys,
    extensions: [
      new x509.BasicConstraintsExtension(/* ca */ true, /* pathLength */ undefined, isCritical),
      new x509.KeyUsagesExtension(digitalSignature | keyEncipherment | keyCertSign, isCritical),
      new x509.ExtendedKeyUsageExtension([isClient ? clientAuth : serverAuth]),
      new x509.SubjectAlternativeNameExtension(dnsNames.map((value) => ({ type: 'dns', value }))),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
      // The authority key ID lets peers that trust several certificates with this name find the right one.
      await x509.AuthorityKeyIdentifierExtension.create(keys.publicKey),
    ],
  })

  const key = KeyObject.from(keys.privateKey).export({ type: 'pkcs1', format: 'pem' })
  // Callers concatenate PEM blocks, so each must end with a newline.
  return { cert: `${certificate.toString('pem').trimEnd()}\n`, key }
}

/** Loads @peculiar/x509, whose dependency injection requires that the global `Reflect` is patched first. */
async function loadX509Library() {
  await import('reflect-metadata')
  return await import('@peculiar/x509')
}

/** Removes the fraction of a second, which RFC 5280 §4.1.2.5.2 forbids in a certificate. */
function truncateToSeconds(wallMs: number): Date {
  return new Date(Math.floor(wallMs / 1000) * 1000)
}
