// SPDX-License-Identifier: Apache-2.0
/**
 * These tests use externally managed certificates. Integration tests cover self-managed ones against a real API server.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'node:tls'
import type { KubeApi } from '../../kube/api.ts'
import { systemClock } from '../../lib/clock.ts'
import { OperationalError } from '../../lib/errors.ts'
import { createLog } from '../../lib/log.ts'
import { createSelfSignedCertificate } from '../../lib/x509.ts'
import { ReadinessChecks } from '../../server/readiness.ts'
import { startWebhooks, type WebhooksOptions } from './server.ts'

const directory = mkdtempSync(join(tmpdir(), 'webhooks-'))
after(() => rmSync(directory, { recursive: true }))
const period = { notBeforeMs: Date.now() - 60_000, notAfterMs: Date.now() + 3_600_000 }

async function writeCertificate(): Promise<void> {
  const { cert, key } = await createSelfSignedCertificate({ commonName: 'somebody', dnsNames: ['localhost'] }, period)
  writeFileSync(join(directory, 'tls.key'), key)
  writeFileSync(join(directory, 'tls.crt'), cert)
}

const unusedApi: KubeApi = {
  request: () => Promise.reject(new Error('unexpected API request')),
  async *stream() {},
  close() {},
}

function buildOptions(readiness: ReadinessChecks, port = 0): WebhooksOptions {
  const common = { api: unusedApi, log: createLog('none'), clock: systemClock, random: Math.random }
  const serverOptions = {
    namespace: 'metallb-system',
    host: '127.0.0.1',
    port,
    tls: { minVersion: 'TLSv1.2' },
  } as const
  return { ...common, ...serverOptions, certificate: { directory }, readiness }
}

async function fetchSerialNumber(port: number): Promise<string> {
  const socket = connect({ host: '127.0.0.1', port, rejectUnauthorized: false })
  await once(socket, 'secureConnect')
  const { serialNumber } = socket.getPeerCertificate()
  socket.destroy()
  return serialNumber
}

test('webhook server reports why it is not ready until the certificate directory has a certificate', async () => {
  const readiness = new ReadinessChecks()
  const webhooks = await startWebhooks(buildOptions(readiness))
  assert.deepEqual([webhooks.isReady(), webhooks.expiresAtMs()], [false, null])
  assert.match(readiness.describe(), new RegExp(`^\\[-\\]webhooks the certificate in ${directory} cannot be used: `))
  await writeCertificate()
  for (let tries = 0; tries < 1000 && !webhooks.isReady(); tries++) await sleep(50)
  assert.deepEqual([webhooks.isReady(), readiness.ready], [true, true])
  const wholeSeconds = Math.floor(period.notAfterMs / 1000) * 1000
  assert.equal(webhooks.expiresAtMs(), wholeSeconds)
  assert.notEqual(await fetchSerialNumber(webhooks.port), '')
  await webhooks.close()
})

test('webhook server serves the certificate from a directory immediately and reloads it on change', async () => {
  await writeCertificate()
  const readiness = new ReadinessChecks()
  const webhooks = await startWebhooks(buildOptions(readiness))
  assert.deepEqual([webhooks.isReady(), readiness.describe()], [true, '[+]webhooks ok\n'])
  const before = await fetchSerialNumber(webhooks.port)
  await writeCertificate()
  let serial = before
  for (let tries = 0; tries < 1000 && serial === before; tries++) {
    await sleep(50)
    serial = await fetchSerialNumber(webhooks.port)
  }
  assert.notEqual(serial, before)
  await webhooks.close()
})

test('startWebhooks throws an OperationalError that names the port if it is in use', async () => {
  const first = await startWebhooks(buildOptions(new ReadinessChecks()))
  await assert.rejects(startWebhooks(buildOptions(new ReadinessChecks(), first.port)), (error) => {
    return error instanceof OperationalError && error.message.includes(String(first.port))
  })
  await first.close()
})
