// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { X509Certificate } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { renewCertificate } from './cert-rotator.ts'
import {
  buildCaBundle,
  findServingCertificate,
  isCertificateInBundle,
  needsCertificateRenewal,
  type StoredCertificate,
} from './certificate-secret.ts'

const HOST = 'metallb-webhook-service.metallb-system.svc'
const DAY_MS = 86_400_000
const START = Date.now()
const EMPTY: StoredCertificate = { 'ca.crt': '', 'ca.key': '', 'tls.crt': '', 'tls.key': '' }
const at = (days: number, host = HOST) => ({ nowMs: START + days * DAY_MS, host })

const fresh = await renewCertificate(EMPTY, at(0))
const other = await renewCertificate(EMPTY, at(0))

const newKeyArgs = (file: string) => ['-newkey', 'rsa:2048', '-nodes', '-keyout', file]

/**
 * Creates the Secret content that MetalLB stores: a CA valid for ten years, and a certificate valid for one year that
 * it signed.
 */
function createMetallbCertificate(): StoredCertificate {
  const directory = mkdtempSync(join(tmpdir(), 'certificate-state-'))
  const run = (...args: string[]) => execFileSync('openssl', args, { cwd: directory, stdio: 'pipe' })
  try {
    run('req', '-x509', ...newKeyArgs('ca.key'), '-out', 'ca.crt', '-subj', '/O=metallb/CN=cert', '-days', '3650')
    run('req', ...newKeyArgs('tls.key'), '-out', 'request', '-subj', '/O=metallb/CN=cert')
    writeFileSync(join(directory, 'names'), `subjectAltName=DNS:${HOST}\n`)
    const signed = ['-CA', 'ca.crt', '-CAkey', 'ca.key', '-CAcreateserial', '-extfile', 'names', '-days', '365']
    run('x509', '-req', '-in', 'request', '-out', 'tls.crt', ...signed)
    const read = (file: string) => readFileSync(join(directory, file), 'utf8')
    return {
      'ca.crt': read('ca.crt'),
      'ca.key': read('ca.key'),
      'tls.crt': read('tls.crt'),
      'tls.key': read('tls.key'),
    }
  } finally {
    rmSync(directory, { recursive: true })
  }
}
const metallbCertificate = createMetallbCertificate()

/** Each case has a description, the Secret's content, the current day, and whether renewal is expected. */
const CASES: readonly Readonly<{ name: string; stored: StoredCertificate; days: number; isDue: boolean }>[] = [
  { name: 'no data', stored: EMPTY, days: 0, isDue: true },
  { name: 'a new certificate', stored: fresh, days: 0, isDue: false },
  { name: 'a certificate with 91 days left', stored: fresh, days: 3650 - 91, isDue: false },
  { name: 'a certificate with 89 days left', stored: fresh, days: 3650 - 89, isDue: true },
  { name: 'a certificate that has expired', stored: fresh, days: 3651, isDue: true },
  { name: 'a certificate that is not valid yet', stored: fresh, days: -1, isDue: true },
  { name: 'no certificate', stored: { ...fresh, 'tls.crt': '' }, days: 0, isDue: true },
  {
    name: 'a certificate with a mismatched key',
    stored: { ...fresh, 'tls.key': other['tls.key'] },
    days: 0,
    isDue: true,
  },
  { name: 'a certificate from an unknown CA', stored: { ...fresh, 'ca.crt': other['ca.crt'] }, days: 0, isDue: true },
  { name: 'no CA', stored: { ...fresh, 'ca.crt': '' }, days: 0, isDue: true },
  {
    name: 'malformed data',
    stored: { 'ca.crt': 'x', 'ca.key': 'x', 'tls.crt': 'x', 'tls.key': 'y' },
    days: 0,
    isDue: true,
  },
  { name: 'a certificate created by MetalLB', stored: metallbCertificate, days: 1, isDue: false },
  {
    name: 'a certificate created by MetalLB with 89 days left',
    stored: metallbCertificate,
    days: 365 - 89,
    isDue: true,
  },
]
for (const { name, stored, days, isDue } of CASES) {
  test(`certificate renewal is ${isDue ? 'due' : 'not due'} if the Secret holds ${name}`, () => {
    assert.equal(needsCertificateRenewal(stored, at(days)), isDue)
  })
}

test('the webhook certificate needs renewal if it was issued for a different Service name', () => {
  assert.equal(needsCertificateRenewal(fresh, at(0, 'other.metallb-system.svc')), true)
  assert.equal(findServingCertificate(fresh, at(0, 'other.metallb-system.svc')), null)
})

test('a renewed CA bundle keeps the previous CA until it expires, because other replicas may still serve the old certificate', async () => {
  const day = 365 - 89
  const renewed = await renewCertificate(metallbCertificate, at(day))
  assert.ok(isCertificateInBundle(buildCaBundle(renewed, at(day).nowMs), metallbCertificate['ca.crt']))
  assert.equal(findServingCertificate(renewed, at(day))?.identity.cert, renewed['tls.crt'])
  assert.equal(new X509Certificate(renewed['tls.crt']).subjectAltName, `DNS:${HOST}, DNS:${HOST}.cluster.local`)
  assert.equal(isCertificateInBundle(buildCaBundle(renewed, at(3655).nowMs), metallbCertificate['ca.crt']), false)
})
