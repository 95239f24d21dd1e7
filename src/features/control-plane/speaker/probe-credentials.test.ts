// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:https'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { SimClock } from '../../../../test/framework/fake/clock.ts'
import { pollUntil } from '../../../../test/framework/netns/poll.ts'
import { getNestedField } from '../../../lib/unstructured.ts'
import { createSelfSignedCertificate } from '../../../lib/x509.ts'
import { ApiServerProbe } from './api-server-probe.ts'
import type { ProbeOutcome } from './backend-health.ts'
import { readProbeCredentials } from './probe-credentials.ts'

const createKeyPair = (name = 'kubernetes.default.svc', notAfterMs = Date.now() + 3_600_000) =>
  createSelfSignedCertificate({ commonName: name, dnsNames: [name] }, { notBeforeMs: 0, notAfterMs })
const VALID = await createKeyPair()
const OTHER_CA = await createKeyPair()

/** `statuses` has the server's response to each token, or to `none`. The default is 401. */
async function setUp(context: TestContext, statuses: Record<string, number>, keyPair = VALID) {
  const directory = mkdtempSync(join(tmpdir(), 'probe-credentials-'))
  const write = (file: string, text: string) => writeFileSync(join(directory, file), text)
  write('token', 'a')
  write('ca.crt', keyPair.cert)
  const tokens: string[] = []
  const server = createServer(keyPair, ({ headers }, response) => {
    const token = headers.authorization?.replace('Bearer ', '') ?? 'none'
    tokens.push(token)
    response.writeHead(statuses[token] ?? 401).end()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const target = { host: '127.0.0.1', port: Number(getNestedField(server.address(), 'port')), path: '/readyz' }
  const outcomes: ProbeOutcome[] = []
  const clock = new SimClock()
  const probe = new ApiServerProbe(
    { ...target, onOutcome: (one) => outcomes.push(one) },
    () => readProbeCredentials(directory),
    clock,
  )
  context.after(() => {
    probe.close()
    server.close().closeAllConnections()
    rmSync(directory, { recursive: true })
  })
  /** Returns the tokens that the server receives for one probe, and the outcome. */
  const send = async () => {
    probe.send()
    const outcome = await pollUntil(
      () => outcomes.shift(),
      () => 'the probe has no outcome',
    )
    return `${tokens.splice(0).join()}: ${outcome}`
  }
  return { send, write, clock }
}

for (const { name, statuses, expected } of [
  { name: 'sends no token if none is needed', statuses: { none: 500 }, expected: ['none: failed', 'none: failed'] },
  { name: 'uses the token after status 401', statuses: { a: 200 }, expected: ['none,a: passed', 'a: passed'] },
  {
    name: 'uses the token after status 403',
    statuses: { none: 403, a: 500 },
    expected: ['none,a: failed', 'a: failed'],
  },
  {
    name: 'stops sending a rejected token',
    statuses: {},
    expected: ['none,a,none: unauthorized', 'none: unauthorized'],
  },
]) {
  test(`ApiServerProbe ${name}`, async (context) => {
    const { send } = await setUp(context, statuses)
    assert.deepEqual([await send(), await send()], expected)
  })
}

for (const { name, keyPair, file, text = '' } of [
  { name: 'the certificate is for another name', keyPair: await createKeyPair('node-1') },
  { name: 'the certificate has expired', keyPair: await createKeyPair(undefined, 1000) },
  { name: 'the certificate is from another CA', file: 'ca.crt', text: OTHER_CA.cert },
  { name: 'the CA is not PEM', file: 'ca.crt', text: 'garbage' },
  { name: 'the CA is empty', file: 'ca.crt', text: '' },
  { name: 'the token has two lines', file: 'token', text: 'a\nb' },
]) {
  test(`ApiServerProbe stays anonymous if ${name}`, async (context) => {
    const { send, write } = await setUp(context, { a: 200 }, keyPair)
    if (file) write(file, text)
    assert.match(await send(), /^none(,none)?: unauthorized$/)
  })
}

test('ApiServerProbe follows the rotation, the expiry and the renewal of the token', async (context) => {
  const statuses = { a: 200, b: 200, c: 200, none: 401 }
  const { send, write, clock } = await setUp(context, statuses)
  await send()
  write('token', 'b')
  assert.equal(await send(), 'b: passed')
  statuses.b = 401
  assert.equal(await send(), 'b,none: unauthorized')
  write('token', 'c')
  await clock.advance(5000)
  assert.equal(await send(), 'none,c: passed')
  Object.assign(statuses, { c: 401, none: 200 })
  assert.equal(await send(), 'c,none: passed')
})
