// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { once } from 'node:events'
import type { RequestListener } from 'node:http'
import { createServer } from 'node:https'
import { type TestContext, test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { pollUntil } from '../../../../test/framework/netns/poll.ts'
import { getNestedField } from '../../../lib/unstructured.ts'
import { createSelfSignedCertificate } from '../../../lib/x509.ts'
import { ApiServerProbe } from './api-server-probe.ts'
import type { ProbeOutcome } from './backend-health.ts'

const PATH = '/livez?exclude=etcd'
/** The certificate has expired and is for another name, which a probe must not mind. */
const KEY_PAIR = await createSelfSignedCertificate(
  { commonName: 'other', dnsNames: ['other'] },
  { notBeforeMs: 0, notAfterMs: 1000 },
)

async function startProbe(context: TestContext, respond: RequestListener, host = '127.0.0.1') {
  const seen = { outcomes: [] as ProbeOutcome[], connections: 0 }
  const server = createServer(KEY_PAIR, respond).on('connection', () => seen.connections++)
  await once(server.listen(0, host), 'listening')
  const port = Number(getNestedField(server.address(), 'port'))
  const probe = new ApiServerProbe({ host, port, path: PATH, onOutcome: (outcome) => seen.outcomes.push(outcome) })
  const stopServer = () => server.close().closeAllConnections()
  context.after(() => {
    probe.close()
    stopServer()
  })
  const waitForOutcomes = (count: number, sendProbe = () => {}) =>
    pollUntil(
      () => {
        if (seen.outcomes.length < count) sendProbe()
        return seen.outcomes.length < count ? undefined : seen.outcomes.slice(0, count)
      },
      () => `the outcomes are only ${seen.outcomes.join()}`,
    )
  probe.send()
  return { probe, server, seen, stopServer, waitForOutcomes }
}

for (const { status, expected, host } of [
  { status: 200, expected: 'passed' },
  { status: 200, expected: 'passed', host: '::1' },
  { status: 401, expected: 'unauthorized' },
  { status: 403, expected: 'unauthorized' },
  { status: 302, expected: 'failed' },
  { status: 500, expected: 'failed' },
]) {
  test(`ApiServerProbe reports status ${status} as ${expected} over one ${host ? 'IPv6' : 'IPv4'} connection`, async (context) => {
    const { probe, seen, waitForOutcomes } = await startProbe(
      context,
      ({ url }, response) => response.writeHead(url === PATH ? status : 404).end('text'),
      host,
    )
    assert.deepEqual(await waitForOutcomes(2, () => probe.send()), [expected, expected])
    assert.equal(seen.connections, 1)
  })
}

test('ApiServerProbe notices the exit of the server without waiting for the next probe', async (context) => {
  const { stopServer, waitForOutcomes } = await startProbe(context, (_, response) => response.end())
  await waitForOutcomes(1)
  stopServer()
  assert.deepEqual(await waitForOutcomes(2), ['passed', 'refused'])
})

test('ApiServerProbe does not count the loss of a reused connection as a failure', async (context) => {
  let requests = 0
  const { probe, waitForOutcomes } = await startProbe(context, ({ socket }, response) =>
    ++requests === 2 ? socket.destroy() : response.end(),
  )
  assert.deepEqual(await waitForOutcomes(2, () => probe.send()), ['passed', 'passed'])
})

test('ApiServerProbe repeats a probe only once if the server closes every connection', async (context) => {
  const { seen, waitForOutcomes } = await startProbe(context, ({ socket }) => socket.destroy())
  assert.deepEqual(await waitForOutcomes(2), ['refused', 'refused'])
  await new Promise((resolve) => setTimeout(resolve, 30))
  assert.equal(seen.connections, 2)
})

test('ApiServerProbe abandons a connection without an answer after 3 s, and reports nothing for it', async (context) => {
  context.mock.timers.enable({ apis: ['setTimeout'] })
  let requests = 0
  const { server, seen, waitForOutcomes } = await startProbe(context, (_, response) => ++requests > 1 && response.end())
  await once(server, 'request')
  context.mock.timers.tick(3000)
  context.mock.timers.reset()
  assert.deepEqual([await waitForOutcomes(1), seen.connections], [['passed'], 2])
})

test('ApiServerProbe reports nothing after it is closed', async (context) => {
  const { probe, server, seen } = await startProbe(context, () => {})
  const closed = new Promise((resolve) => server.on('request', ({ socket }) => socket.on('close', resolve)))
  await once(server, 'request')
  probe.close()
  await closed
  await setImmediate()
  assert.deepEqual(seen, { outcomes: [], connections: 1 })
})
