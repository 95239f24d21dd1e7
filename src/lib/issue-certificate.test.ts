// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { test } from 'node:test'
import { issueCertificate } from './issue-certificate.ts'

const SUBJECT = { commonName: 'metallb-fleet', dnsNames: ['metallb-fleet'], isClient: true }
const VALIDITY = { notBeforeMs: 0, notAfterMs: Date.UTC(9999, 11, 31, 23, 59, 59, 999) }

test('issueCertificate returns the requested certificate and its key in PKCS#1', async () => {
  const { cert, key } = await issueCertificate(SUBJECT, VALIDITY)
  const parsed = new X509Certificate(cert)
  assert.deepEqual(
    [parsed.subjectAltName, parsed.keyUsage, parsed.validFrom, parsed.validTo],
    ['DNS:metallb-fleet', ['1.3.6.1.5.5.7.3.2'], 'Jan  1 00:00:00 1970 GMT', 'Dec 31 23:59:59 9999 GMT'],
  )
  assert.match(cert + key, /-----END CERTIFICATE-----\n-----BEGIN RSA PRIVATE KEY-----\n/)
  assert.ok(parsed.checkPrivateKey(createPrivateKey(key)))
})

const FAILURE_CASES: readonly Readonly<{ name: string; execPath: string; message: RegExp }>[] = [
  { name: 'cannot start', execPath: '/nonexistent/node', message: /metallb-fleet failed: .*ENOENT/ },
  { name: 'exits with an error', execPath: '/bin/false', message: /metallb-fleet failed: Command failed/ },
  { name: 'writes something else', execPath: '/bin/echo', message: /metallb-fleet failed: its output is not JSON;/ },
]
for (const { name, execPath, message } of FAILURE_CASES) {
  test(`issueCertificate throws an OperationalError if the child process ${name}`, async (context) => {
    context.mock.property(process, 'execPath', execPath)
    await assert.rejects(issueCertificate(SUBJECT, VALIDITY), { kind: { code: 'certificateNotIssued' }, message })
  })
}
