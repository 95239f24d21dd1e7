// SPDX-License-Identifier: Apache-2.0
/**
 * Issues a self-signed certificate in a short-lived child process. If a daemon loaded the X.509 library itself, the
 * library would stay in memory until the daemon exits (docs/dev/design/controller.md#certificates).
 */
import { execFile } from 'node:child_process'
import { extname, join } from 'node:path'
import { promisify } from 'node:util'
import { getErrorMessage, OperationalError } from './errors.ts'
import type { CertificateSubject, CertificateValidity, PemKeyPair } from './x509.ts'

/** The argument of the child process that issues a certificate. */
export type CertificateRequest = Readonly<{ subject: CertificateSubject; validity: CertificateValidity }>

/** The entry point is next to this file: a .ts file in a checkout, and a .cjs bundle of its own in dist/. */
const ENTRY_POINT = join(import.meta.dirname, `issue-certificate-main${extname(import.meta.filename)}`)
/** Generating an RSA key usually takes under a second, but much longer under a low CPU limit. */
const TIMEOUT_MS = 120_000

/**
 * Generates an RSA key and a self-signed certificate for a TLS server or client. The key is passed only through the
 * child's stdout. Throws an OperationalError with code `certificateNotIssued` if the child cannot start or fails.
 */
export async function issueCertificate(
  subject: CertificateSubject,
  validity: CertificateValidity,
): Promise<PemKeyPair> {
  const request: CertificateRequest = { subject, validity }
  const args = ['--max-semi-space-size=1', '--disable-sigusr1', ENTRY_POINT, JSON.stringify(request)]

  try {
    const { stdout } = await promisify(execFile)(process.execPath, args, { timeout: TIMEOUT_MS })
    return JSON.parse(stdout)
  } catch (error) {
    // Neither the error itself nor the message of a SyntaxError is passed on, because both can contain the key.
    const reason = error instanceof SyntaxError ? 'its output is not JSON' : getErrorMessage(error).trim()
    const message = `the child process that issues the certificate for ${subject.commonName} failed: ${reason}`
    throw new OperationalError({ code: 'certificateNotIssued' }, `${message}; check the memory and PID limits`)
  }
}
