// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { type TestContext, test } from 'node:test'
import { asRecord } from '../../lib/unstructured.ts'
import { buildTextResponse, createRequestListener } from '../../server/http-response.ts'
import { protectWithSecretPath } from './serve-ui.ts'

/** Starts a protected server whose handler responds with the path that it receives. */
async function startServer(t: TestContext) {
  const { handler, ...paths } = protectWithSecretPath((_request, path) => buildTextResponse(200, path))
  const server = createServer(createRequestListener('a test server', handler)).listen(0, '127.0.0.1')
  t.after(() => server.close().closeAllConnections())
  await once(server, 'listening')
  const get = (path: string) => fetch(`http://127.0.0.1:${Number(asRecord(server.address())['port'])}${path}`)
  return { ...paths, get }
}

test('protectWithSecretPath serves requests only below a path that differs for each server', async (t) => {
  const [{ secretPath, get }, other] = [await startServer(t), await startServer(t)]
  assert.equal(await (await get(secretPath)).text(), '/\n')
  assert.equal(await (await get(`${secretPath}api/v1/status?only=version`)).text(), '/api/v1/status\n')
  for (const path of ['/', '/api/v1/status', other.secretPath, `${secretPath.slice(0, -2)}/`]) {
    const response = await get(path)
    assert.equal(response.status, 403, path)
    assert.doesNotMatch(await response.text(), /[0-9a-f]{32}/)
  }
})
