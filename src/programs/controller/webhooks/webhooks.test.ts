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
import type { KubeApi } from '../../../kube/api.ts'
import { makeCertificate } from '../../../lib/certificate.ts'
import { systemClock } from '../../../lib/clock.ts'
import { Fault } from '../../../lib/fault.ts'
import { createLog } from '../../../lib/log.ts'
import { Readiness } from '../../listeners/readiness.ts'
import { startWebhooks, type WebhooksOptions } from './webhooks.ts'

const directory = mkdtempSync(join(tmpdir(), 'webhooks-'))
after(() => rmSync(directory, { recursive: true }))
const period = { notBeforeMs: Date.now() - 60_000, notAfterMs: Date.now() + 3_600_000 }

async function writeCertificate(): Promise<void> {
  const { cert, key } = await makeCertificate({ commonName: 'somebody', dnsNames: ['localhost'] }, period)
  writeFileSync(join(directory, 'tls.key'), key)
  writeFileSync(join(directory, 'tls.crt'), cert)
}

const nobody: KubeApi = {
  request: () => Promise.reject(new Error('unexpected API request')),
  async *stream() {},
  close() {},
}

function optionsOf(readiness: Readiness, port = 0): WebhooksOptions {
  const common = { api: nobody, log: createLog('none'), clock: systemClock, random: Math.random }
  const place = { namespace: 'metallb-system', host: '127.0.0.1', port, tls: { minVersion: 'TLSv1.2' } } as const
  return { ...common, ...place, certificate: { directory }, readiness, losses: () => [] }
}

async function serialOf(port: number): Promise<string> {
  const socket = connect({ host: '127.0.0.1', port, rejectUnauthorized: false })
  await once(socket, 'secureConnect')
  const { serialNumber } = socket.getPeerCertificate()
  socket.destroy()
  return serialNumber
}

test('webhook server reports why it is not ready until the certificate directory has a certificate', async () => {
  const readiness = new Readiness()
  const webhooks = await startWebhooks(optionsOf(readiness))
  assert.deepEqual([webhooks.ready(), webhooks.expiresAtMs()], [false, null])
  assert.match(readiness.describe(), new RegExp(`^\\[-\\]webhooks the certificate in ${directory} cannot be used: `))
  await writeCertificate()
  for (let tries = 0; tries < 100 && !webhooks.ready(); tries++) await sleep(50)
  assert.deepEqual([webhooks.ready(), readiness.ready], [true, true])
  const wholeSeconds = Math.floor(period.notAfterMs / 1000) * 1000
  assert.equal(webhooks.expiresAtMs(), wholeSeconds)
  assert.notEqual(await serialOf(webhooks.port), '')
  await webhooks.close()
})

test('webhook server serves the certificate from a directory immediately and reloads it on change', async () => {
  await writeCertificate()
  const readiness = new Readiness()
  const webhooks = await startWebhooks(optionsOf(readiness))
  assert.deepEqual([webhooks.ready(), readiness.describe()], [true, '[+]webhooks ok\n'])
  const before = await serialOf(webhooks.port)
  await writeCertificate()
  let serial = before
  for (let tries = 0; tries < 100 && serial === before; tries++) {
    await sleep(50)
    serial = await serialOf(webhooks.port)
  }
  assert.notEqual(serial, before)
  await webhooks.close()
})

test('startWebhooks throws an OperationalError that names the port if it is in use', async () => {
  const first = await startWebhooks(optionsOf(new Readiness()))
  await assert.rejects(startWebhooks(optionsOf(new Readiness(), first.port)), (thrown) => {
    return thrown instanceof Fault && thrown.message.includes(String(first.port))
  })
  await first.close()
})
