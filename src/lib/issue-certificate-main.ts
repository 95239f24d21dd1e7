// SPDX-License-Identifier: Apache-2.0
/**
 * Entry point of the child process that issues one certificate. Its argument is a CertificateRequest in JSON, and it
 * writes a PemKeyPair in JSON to stdout.
 */
import { runInBackground } from './background-task.ts'
import type { CertificateRequest } from './issue-certificate.ts'
import { writeTerminalSafeOutput } from './terminal-escape.ts'
import { createSelfSignedCertificate } from './x509.ts'

async function main(argument: string): Promise<void> {
  const { subject, validity }: CertificateRequest = JSON.parse(argument)
  const keyPair = await createSelfSignedCertificate(subject, validity)
  writeTerminalSafeOutput(JSON.stringify(keyPair))
}

runInBackground('issuing a certificate', main(process.argv[2] ?? ''))
