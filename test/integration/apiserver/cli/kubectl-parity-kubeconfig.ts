// SPDX-License-Identifier: Apache-2.0
/** Gives the real kubectl and the CLI the same kubeconfigs, and compares what a server sees of their requests. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { createServer } from 'node:https'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { TLSSocket } from 'node:tls'
import { promisify } from 'node:util'
import { stringify } from 'yaml'
import { connect } from '../../../../src/cli/cluster/connect.ts'
import { getNestedField } from '../../../../src/lib/unstructured.ts'
import { generateCertificates } from '../../../framework/apiserver/credentials.ts'
import { startHttpProxy, startSocksProxy } from '../../../framework/fake/proxies.ts'

/**
 * `cluster` and `user` are fields of the kubeconfig, and `save` turns its YAML into the file's content. The server
 * first responds with status 429 if `isThrottled` is set. Both programs must fail if there is a `message`, which is that
 * of the CLI.
 */
type KubeconfigCase = Readonly<{
  name: string
  cluster?: object
  user?: object
  proxy?: 'socks5' | 'http' | 'https'
  save?(yaml: string): string | Buffer
  isThrottled?: boolean
  message?: RegExp
}>

const CERTIFICATE = { 'client-certificate': 'server.crt', 'client-key': 'server.key' }
const API_VERSION = 'client.authentication.k8s.io/v1'
const CREDENTIAL = JSON.stringify({ apiVersion: API_VERSION, kind: 'ExecCredential', status: { token: 'plugin' } })
const PLUGIN = { exec: { apiVersion: API_VERSION, interactiveMode: 'Never', command: 'echo', args: [CREDENTIAL] } }
const ID_TOKEN = `e30.${Buffer.from('{"exp":4102444800}').toString('base64url')}.c2ln`
const OIDC = {
  name: 'oidc',
  config: { 'idp-issuer-url': 'https://127.0.0.1:1', 'client-id': 'c', 'id-token': ID_TOKEN },
}

const toUtf16 = (text: string) => Buffer.from(`\ufeff${text.replaceAll('\n', '\r\n')}`, 'utf16le')

const CASES: readonly KubeconfigCase[] = [
  { name: 'UTF-16 and CRLF, as from Windows PowerShell', save: toUtf16 },
  { name: 'big-endian UTF-16', save: (yaml) => toUtf16(yaml).swap16() },
  { name: 'a UTF-8 byte order mark', save: (yaml) => `\ufeff${yaml}` },
  { name: 'a first and a final ---', save: (yaml) => `---\n${yaml}---\n` },
  { name: 'a second document', save: (yaml) => `${yaml}---\ncurrent-context: other\n` },
  { name: 'a repeated key', save: (yaml) => `current-context: other\n${yaml}` },
  { name: 'a merge key', save: (yaml) => yaml.replace('token: secret', 'token: first\n      <<: {token: merged}') },
  {
    name: 'yes as a boolean',
    save: (yaml) => yaml.replace('certificate-authority: server.crt', 'insecure-skip-tls-verify: yes'),
  },
  {
    name: 'a context named no, without quotes',
    save: (yaml) => yaml.replaceAll('my-context', 'no'),
    message: /current-context must be a string/,
  },
  {
    name: 'a number as the token',
    user: { token: 123456 },
    message: /field token must be a string; put it in quotes$/,
  },
  { name: 'a token file and a token', user: { tokenFile: 'token', token: 'secret' } },
  { name: 'a missing token file and a token', user: { tokenFile: 'missing', token: 'secret' } },
  { name: 'a password', user: { username: 'me', password: 'pä:ss' } },
  { name: 'a client certificate', user: CERTIFICATE },
  { name: 'a credential plugin', user: PLUGIN },
  { name: 'a credential plugin and a token', user: { ...PLUGIN, token: 'secret' } },
  { name: 'a credential plugin and a client certificate', user: { ...PLUGIN, ...CERTIFICATE } },
  { name: 'an OIDC token', user: { 'auth-provider': OIDC } },
  { name: 'the auth provider gcp', user: { 'auth-provider': { name: 'gcp' } }, message: /"gcp" is not supported/ },
  {
    name: 'impersonation',
    user: { token: 't', as: 'u', 'as-uid': '7', 'as-groups': ['a', 'b'], 'as-user-extra': { 'x.io/y': ['1', '2'] } },
  },
  { name: 'a name in tls-server-name', cluster: { 'tls-server-name': 'kubernetes' } },
  { name: 'an address in tls-server-name', cluster: { 'tls-server-name': '192.0.2.2' } },
  { name: 'a wrong tls-server-name', cluster: { 'tls-server-name': 'other' }, message: /not valid for this host name/ },
  { name: 'no CA', cluster: { 'certificate-authority': '' }, message: /not trusted/ },
  {
    name: 'a SOCKS proxy and an address',
    proxy: 'socks5',
    cluster: { server: 'https://192.0.2.2' },
    user: CERTIFICATE,
  },
  { name: 'a SOCKS proxy and a name', proxy: 'socks5', cluster: { server: 'https://kubernetes.default.svc:6443' } },
  { name: 'an HTTP proxy', proxy: 'http', cluster: { server: 'https://192.0.2.2:6443' } },
  { name: "an HTTPS proxy with the cluster's CA", proxy: 'https', cluster: { server: 'https://192.0.2.2' } },
  { name: 'a server that first responds with 429', isThrottled: true },
]

/** Returns the parts of a request that the kubeconfig determines. */
function describeRequest({ headers, socket }: IncomingMessage) {
  assert(socket instanceof TLSSocket)
  const identity = Object.entries(headers).filter(([name]) => /^(?:authorization|host|impersonate-.*)$/.test(name))
  const client = socket.getPeerCertificate().subject?.CN
  return { ...Object.fromEntries(identity), serverName: Reflect.get(socket, 'servername'), client }
}

/** Starts a server that responds with a description of each request, and returns the path of the case's kubeconfig. */
async function setUp(
  t: TestContext,
  { cluster, user = { token: 'secret' }, proxy, save, isThrottled }: KubeconfigCase,
) {
  const directory = mkdtempSync(join(tmpdir(), 'metallb-kubeconfig-parity-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const { certFile, keyFile } = await generateCertificates(directory, ['127.0.0.1', '192.0.2.2'])
  const tls = { cert: readFileSync(certFile), key: readFileSync(keyFile) }

  let count = 0
  const server = createServer({ ...tls, requestCert: true, rejectUnauthorized: false }, (request, response) => {
    if (isThrottled && ++count % 2 === 1) response.writeHead(429, { 'Retry-After': '1' }).end()
    else response.end(JSON.stringify(describeRequest(request)))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close().closeAllConnections())
  const port = Number(getNestedField(server.address(), 'port'))

  const startProxy = proxy === 'socks5' ? startSocksProxy : startHttpProxy
  const {
    port: proxyPort,
    close,
    requests: tunnels,
  } = await startProxy(() => port, proxy === 'https' ? tls : undefined)
  t.after(close)

  const fields = {
    server: `https://127.0.0.1:${port}`,
    'certificate-authority': 'server.crt',
    'proxy-url': proxy && `${proxy}://me:p%40ss@127.0.0.1:${proxyPort}`,
    ...cluster,
  }
  const yaml = stringify({
    'current-context': 'my-context',
    contexts: [{ name: 'my-context', context: { cluster: 'c', user: 'u' } }],
    clusters: [{ name: 'c', cluster: fields }],
    users: [{ name: 'u', user }],
  })
  const kubeconfig = join(directory, 'config')
  writeFileSync(kubeconfig, save?.(yaml) ?? yaml)
  writeFileSync(join(directory, 'token'), 'from-file\n')
  return { kubeconfig, tunnels }
}

async function requestWithCli(t: TestContext, kubeconfig: string): Promise<unknown> {
  const { api } = connect({ kubeconfig }, {})
  t.after(() => api.close())
  return await api.request({ method: 'GET', path: '/echo' })
}

/** Registers the tests. `getKubectl` returns the path of kubectl. */
export function testKubeconfigParity(getKubectl: () => string): void {
  const requestWithKubectl = async (kubeconfig: string): Promise<unknown> => {
    const args = [`--kubeconfig=${kubeconfig}`, 'get', '--raw=/echo']
    const { stdout } = await promisify(execFile)(getKubectl(), args, { env: { PATH: process.env['PATH'] } })
    return JSON.parse(stdout)
  }

  for (const testCase of CASES) {
    const { name, message } = testCase
    test(`the CLI and kubectl ${message ? 'both fail' : 'send the same'} for a kubeconfig with ${name}`, async (t) => {
      const { kubeconfig, tunnels } = await setUp(t, testCase)

      if (message) {
        await assert.rejects(requestWithKubectl(kubeconfig))
        await assert.rejects(requestWithCli(t, kubeconfig), message)
      } else {
        assert.deepEqual(await requestWithCli(t, kubeconfig), await requestWithKubectl(kubeconfig))
        assert.deepEqual(tunnels[0], tunnels[1])
      }
    })
  }
}
