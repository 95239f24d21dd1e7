// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { connect, createServer, type TLSSocket } from 'node:tls'
import { createSelfSignedCertificate } from './x509.ts'

const HOST = 'metallb-webhook-service.metallb-system.svc'
const DAY_MS = 86_400_000
const validity = { notBeforeMs: Date.now() - 3_600_000, notAfterMs: Date.now() + 3650 * DAY_MS }
const { cert, key } = await createSelfSignedCertificate(
  { commonName: 'cert', dnsNames: [HOST, `${HOST}.cluster.local`] },
  validity,
)

test('createSelfSignedCertificate returns a CA certificate with the requested names, key size and validity', () => {
  const parsed = new X509Certificate(cert)
  assert.equal(parsed.subject, 'O=metallb\nCN=cert')
  assert.deepEqual([parsed.ca, parsed.checkHost(HOST), parsed.checkHost('other')], [true, HOST, undefined])
  assert.equal(parsed.subjectAltName, `DNS:${HOST}, DNS:${HOST}.cluster.local`)
  assert.ok(parsed.verify(parsed.publicKey) && parsed.checkIssued(parsed))
  assert.ok(parsed.checkPrivateKey(createPrivateKey(key)))
  assert.equal(parsed.publicKey.asymmetricKeyDetails?.modulusLength, 2048)
  assert.equal(Math.round((parsed.validToDate.getTime() - Date.now()) / DAY_MS), 3650)
})

test('a self-signed certificate passes strict openssl verification as a server certificate', (context) => {
  const directory = mkdtempSync(join(tmpdir(), 'certificate-'))
  context.after(() => rmSync(directory, { recursive: true }))
  const file = join(directory, 'tls.crt')
  writeFileSync(file, cert)
  const verifyArgs = ['verify', '-x509_strict', '-purpose', 'sslserver', '-verify_hostname', HOST, '-CAfile', file]
  assert.equal(execFileSync('openssl', [...verifyArgs, file], { encoding: 'utf8' }), `${file}: OK\n`)
})

test('a TLS client that trusts a self-signed certificate authenticates the server that uses it', async () => {
  const server = createServer({ cert, key }, (socket) => socket.end())
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  const address = server.address()
  assert.ok(typeof address === 'object' && address !== null)
  const client: TLSSocket = connect({ port: address.port, host: '127.0.0.1', servername: HOST, ca: cert })
  await once(client, 'secureConnect')
  assert.equal(client.authorized, true)
  client.destroy()
  server.close()
})
