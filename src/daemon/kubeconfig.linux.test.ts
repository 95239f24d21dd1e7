// SPDX-License-Identifier: Apache-2.0
/** Tests what a server on the loopback interface receives from a daemon's client with a kubeconfig. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer as createHttpServer, type RequestListener } from 'node:http'
import { createServer } from 'node:https'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { promisify } from 'node:util'
import { generateCertificates } from '../../test/framework/apiserver/credentials.ts'
import { createScratchDirectory } from '../../test/framework/apiserver/scratch-directory.ts'
import { createKubeClient } from '../kube/client.ts'
import type { KubeConfig } from '../kube/config.ts'
import { getNestedField } from '../lib/unstructured.ts'
import { parseKubeconfig, readKubeconfig } from './kubeconfig.ts'

const directory = createScratchDirectory('daemon-kubeconfig')
const { caFile, certFile, keyFile } = await generateCertificates(directory, ['127.0.0.1', '192.0.2.2'])
const CA = { 'certificate-authority-data': readFileSync(caFile, 'base64') }
const GET = { method: 'GET', path: '/' } as const

/** Starts a server that echoes the Authorization header, and returns the path of a kubeconfig for it. */
async function setUp(t: TestContext, { scheme = 'https', cluster = {}, user = {}, status = 200 }): Promise<string> {
  const respond: RequestListener = ({ headers }, response) =>
    response.writeHead(status).end(JSON.stringify(headers.authorization ?? 'none'))
  const tls = { cert: readFileSync(certFile), key: readFileSync(keyFile) }
  const server = scheme === 'https' ? createServer(tls, respond) : createHttpServer(respond)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close().closeAllConnections())

  const url = `${scheme}://127.0.0.1:${Number(getNestedField(server.address(), 'port'))}`
  const kubeconfig = {
    'current-context': 'a',
    contexts: [{ name: 'a', context: { cluster: 'a', user: 'a' } }],
    clusters: [{ name: 'a', cluster: { server: url, ...cluster } }],
    users: [{ name: 'a', user: { token: 'secret', ...user } }],
  }
  const path = join(directory, 'config')
  writeFileSync(path, JSON.stringify(kubeconfig))
  return path
}

async function sendRequest(config: KubeConfig): Promise<unknown> {
  const api = createKubeClient(config, { userAgent: 'test/1' })
  return await api.request(GET).finally(() => api.close())
}

const LOADERS = [
  { source: 'a file', load: readKubeconfig },
  { source: "a fleet's Secret", load: (path: string) => parseKubeconfig(readFileSync(path), 'Secret b') },
]
for (const { source, load } of LOADERS) {
  test(`a client with the kubeconfig of ${source} trusts an intermediate CA`, async (t) => {
    const config = await load(await setUp(t, { cluster: CA }))
    assert.equal(await sendRequest(config), 'Bearer secret')
  })

  test(`a client with the kubeconfig of ${source} sends no token to an http:// server`, async (t) => {
    const config = await load(await setUp(t, { scheme: 'http' }))
    assert.equal(await sendRequest(config), 'none')
  })
}

test('a client sends no tokenFile to an http:// server, and names that as the cause of a rejection', async (t) => {
  writeFileSync(join(directory, 'token'), 'secret')
  const config = await readKubeconfig(await setUp(t, { scheme: 'http', user: { tokenFile: 'token' }, status: 401 }))

  await assert.rejects(sendRequest(config), {
    message: `GET /: "none" (status 401); the kubeconfig's credentials are sent only to an https:// server`,
  })
})

test('a client verifies the IP address in tls-server-name', async (t) => {
  const load = async (name: string) =>
    await readKubeconfig(await setUp(t, { cluster: { ...CA, 'tls-server-name': name } }))

  assert.equal(await sendRequest(await load('192.0.2.2')), 'Bearer secret')
  await assert.rejects(sendRequest(await load('192.0.2.3')), /not valid for this host name/)
})

test("a client without a CA trusts the system's CAs, and no other server", async (t) => {
  const path = await setUp(t, {})
  // Node reads the system's CAs only once, so this client is another process.
  const script = `
    const { readKubeconfig } = await import(${JSON.stringify(import.meta.resolve('./kubeconfig.ts'))})
    const { createKubeClient } = await import(${JSON.stringify(import.meta.resolve('../kube/client.ts'))})
    const api = createKubeClient(await readKubeconfig(${JSON.stringify(path)}), { userAgent: 'test/1' })
    console.log(await api.request(${JSON.stringify(GET)}))`

  const env = { SSL_CERT_FILE: caFile }
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', script], { env })

  assert.equal(stdout, 'Bearer secret\n')
  await assert.rejects(sendRequest(await readKubeconfig(path)), /unknown authority/)
})
