// SPDX-License-Identifier: Apache-2.0
/** Gives the real kubectl and the CLI the same kubeconfigs, and compares what a server sees of their requests. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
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
import { generateCertificates, issueTestCertificate } from '../../../framework/apiserver/credentials.ts'
import { startHttpProxy, startSocksProxy } from '../../../framework/fake/proxies.ts'

/**
 * `cluster` and `user` are fields of the kubeconfig, and `save` turns its YAML into the file's content. The server
 * first responds with status 429 if `isThrottled` is set. Both programs must fail if there is a `message`, which is that
 * of the CLI. `kuberc` is the content of ~/.kube/kuberc, and the servers use the key pairs that `serverKeyPair` and
 * `proxyKeyPair` name. Both programs run with `env`, in which `~` stands for the directory of all files.
 */
type KubeconfigCase = Readonly<{
  name: string
  cluster?: object
  user?: object
  proxy?: 'socks5' | 'http' | 'https'
  save?(yaml: string): string | Buffer
  isThrottled?: boolean
  kuberc?: string
  env?: Readonly<Record<string, string>>
  serverKeyPair?: string
  proxyKeyPair?: string
  message?: RegExp
}>

const CERTIFICATE = { 'client-certificate': 'server.crt', 'client-key': 'server.key' }
const API_VERSION = 'client.authentication.k8s.io/v1'
const CREDENTIAL = JSON.stringify({ apiVersion: API_VERSION, kind: 'ExecCredential', status: { token: 'plugin' } })
const PLUGIN = { exec: { apiVersion: API_VERSION, interactiveMode: 'Never', command: 'echo', args: [CREDENTIAL] } }
const BETA_VERSION = 'client.authentication.k8s.io/v1beta1'
/** Returns a user whose plugin has other settings. */
const buildPlugin = (settings: object) => ({ exec: { ...PLUGIN.exec, ...settings } })
/** Returns a user whose plugin prints other fields. */
const buildPrintingPlugin = (fields: object) =>
  buildPlugin({ args: [JSON.stringify({ ...JSON.parse(CREDENTIAL), ...fields })] })
/** The token of this plugin is what it has received, with the keys in order. */
const ECHOING_SCRIPT = `
  const info = JSON.parse(process.env.KUBERNETES_EXEC_INFO)
  const token = util.inspect(info, { sorted: true, depth: null }).replaceAll(/\\s+/g, '')
  console.log('%j', { ...info, status: { token } })`
const ECHOING_PLUGIN = { command: process.execPath, args: ['-e', ECHOING_SCRIPT] }

const formatKuberc = (fields: object, version = 'v1') =>
  stringify({ apiVersion: `kubectl.config.k8s.io/${version}`, kind: 'Preference', ...fields })
const formatAllowlist = (entry: object, version?: string) =>
  formatKuberc({ credentialPluginPolicy: 'Allowlist', credentialPluginAllowlist: [entry] }, version)
const DENY_ALL = formatKuberc({ credentialPluginPolicy: 'DenyAll' })
const NOT_LISTED = /is not allowed: credentialPluginAllowlist in .* does not list \//
const ID_TOKEN = `e30.${Buffer.from('{"exp":4102444800}').toString('base64url')}.c2ln`
const OIDC = {
  name: 'oidc',
  config: { 'idp-issuer-url': 'https://127.0.0.1:1', 'client-id': 'c', 'id-token': ID_TOKEN },
}

const toUtf16 = (text: string) => Buffer.from(`\ufeff${text.replaceAll('\n', '\r\n')}`, 'utf16le')

const TRUST_CASES: readonly KubeconfigCase[] = [
  { name: "the server's own certificate as the CA", cluster: { 'certificate-authority': 'server.crt' } },
  {
    name: 'only the root CA, for a server that omits the intermediate',
    cluster: { 'certificate-authority': 'root.crt' },
    message: /unknown authority/,
  },
  { name: 'a server that another CA below the root has signed', serverKeyPair: 'other', message: /unknown authority/ },
  {
    name: 'a server that has its name only as the common name',
    cluster: { 'tls-server-name': 'kubernetes' },
    serverKeyPair: 'nameless',
    message: /not valid for this host name/,
  },
  {
    name: 'both a CA and insecure-skip-tls-verify',
    cluster: { 'insecure-skip-tls-verify': true },
    message: /has both a certificate authority and insecure-skip-tls-verify/,
  },
  {
    name: 'an HTTPS proxy with another CA',
    proxy: 'https',
    proxyKeyPair: 'other',
    cluster: { server: 'https://192.0.2.2' },
    message: /opened no tunnel/,
  },
]

const PLUGIN_CASES: readonly KubeconfigCase[] = [
  { name: 'a plugin that shows its input', user: buildPlugin(ECHOING_PLUGIN) },
  { name: 'a plugin that gets a CA file', user: buildPlugin({ ...ECHOING_PLUGIN, provideClusterInfo: true }) },
  {
    name: "a plugin that gets the cluster's settings",
    user: buildPlugin({ ...ECHOING_PLUGIN, provideClusterInfo: true, apiVersion: BETA_VERSION, interactiveMode: '' }),
    proxy: 'http',
    cluster: {
      'tls-server-name': 'kubernetes',
      'disable-compression': true,
      extensions: [{ name: 'client.authentication.k8s.io/exec', extension: { audience: 'a' } }],
    },
  },
  { name: 'a plugin that prints YAML', user: buildPlugin({ args: [stringify(JSON.parse(CREDENTIAL))] }) },
  { name: 'a plugin that prints no kind', user: buildPrintingPlugin({ kind: undefined }) },
  { name: 'a plugin that prints another kind', user: buildPrintingPlugin({ kind: 'Pod' }), message: /no ExecCred/ },
  {
    name: 'a plugin that prints another version',
    user: buildPrintingPlugin({ apiVersion: BETA_VERSION }),
    message: /printed another apiVersion/,
  },
  {
    name: 'a plugin that prints a key without a certificate',
    user: buildPrintingPlugin({ status: { token: 't', clientKeyData: 'k' } }),
    message: /printed only one of a certificate and its key$/,
  },
  {
    name: 'a plugin that prints an invalid expiry',
    user: buildPrintingPlugin({ status: { token: 't', expirationTimestamp: 'soon' } }),
    message: /printed an invalid expirationTimestamp$/,
  },
  {
    name: 'a plugin of the version v1alpha1',
    user: buildPlugin({ apiVersion: 'client.authentication.k8s.io/v1alpha1' }),
    message: /needs the apiVersion/,
  },
  { name: 'a plugin without interactiveMode', user: buildPlugin({ interactiveMode: '' }), message: /interactiveMode/ },
  { name: 'a plugin that has a PATH of its own', user: buildPlugin({ env: [{ name: 'PATH', value: '/nowhere' }] }) },
]

const KUBERC_CASES: readonly KubeconfigCase[] = [
  { name: 'AllowAll', kuberc: formatKuberc({ credentialPluginPolicy: 'AllowAll' }) },
  { name: 'DenyAll', kuberc: DENY_ALL, message: /is not allowed: credentialPluginPolicy in .* is DenyAll$/ },
  { name: 'DenyAll in a file with CRLF', kuberc: DENY_ALL.replaceAll('\n', '\r\n'), message: /is DenyAll$/ },
  { name: 'DenyAll after a byte order mark', kuberc: `\ufeff${DENY_ALL}`, message: /is DenyAll$/ },
  {
    name: 'DenyAll after an unknown version',
    kuberc: `${formatKuberc({}, 'v9')}---\n${DENY_ALL}`,
    message: /DenyAll$/,
  },
  { name: 'DenyAll after a known version', kuberc: `${formatKuberc({}, 'v1alpha1')}---\n${DENY_ALL}` },
  { name: 'DenyAll, but KUBERC=off', kuberc: DENY_ALL, env: { KUBERC: 'off' } },
  { name: 'DenyAll, beside a token', kuberc: DENY_ALL, user: { ...PLUGIN, token: 'secret' } },
  { name: 'DenyAll in the file that KUBERC names', env: { KUBERC: '~/deny-all' }, message: /deny-all is DenyAll$/ },
  { name: 'a missing file that KUBERC names', env: { KUBERC: '~/missing' }, message: /cannot read the kuberc/ },
  { name: 'nothing', kuberc: '' },
  {
    name: 'an unknown policy',
    kuberc: formatKuberc({ credentialPluginPolicy: 'denyall' }),
    message: /must be AllowAll/,
  },
  { name: 'no allowlist', kuberc: formatKuberc({ credentialPluginPolicy: 'Allowlist' }), message: /is empty/ },
  {
    name: 'an allowlist without its policy',
    kuberc: formatKuberc({ credentialPluginAllowlist: [{ command: 'echo' }] }),
    message: /requires the credentialPluginPolicy Allowlist$/,
  },
  { name: "the plugin's name", kuberc: formatAllowlist({ command: 'echo' }) },
  { name: "the plugin's path", kuberc: formatAllowlist({ command: '/bin/echo' }), env: { PATH: '/bin' } },
  {
    name: "the name of a plugin's path",
    kuberc: formatAllowlist({ command: 'echo' }),
    user: buildPlugin({ command: '/bin/echo' }),
    env: { PATH: '/bin' },
  },
  {
    name: 'the name of a plugin outside PATH',
    kuberc: formatAllowlist({ command: 'echo' }),
    user: buildPlugin({ command: '/bin/echo' }),
    env: { PATH: '/usr/bin' },
    message: NOT_LISTED,
  },
  { name: 'another plugin', kuberc: formatAllowlist({ command: 'true' }), message: NOT_LISTED },
  { name: 'a path that is not normalized', kuberc: formatAllowlist({ command: '/bin//echo' }), message: /normalized/ },
  { name: 'the field name of v1beta1', kuberc: formatAllowlist({ name: 'echo' }, 'v1beta1') },
  { name: 'the field name in v1', kuberc: formatAllowlist({ name: 'echo' }), message: /\[0\]\.command must be/ },
]

const CASES: readonly KubeconfigCase[] = [
  ...TRUST_CASES,
  ...PLUGIN_CASES,
  ...KUBERC_CASES.map((row) => ({ user: PLUGIN, ...row, name: `a plugin, and a kuberc with ${row.name}` })),
  { name: 'UTF-16 and CRLF, as from Windows PowerShell', save: toUtf16 },
  { name: 'big-endian UTF-16', save: (yaml) => toUtf16(yaml).swap16() },
  { name: 'a UTF-8 byte order mark', save: (yaml) => `\ufeff${yaml}` },
  { name: 'a first and a final ---', save: (yaml) => `---\n${yaml}---\n` },
  { name: 'a second document', save: (yaml) => `${yaml}---\ncurrent-context: other\n` },
  { name: 'a repeated key', save: (yaml) => `current-context: other\n${yaml}` },
  { name: 'a merge key', save: (yaml) => yaml.replace('token: secret', 'token: first\n      <<: {token: merged}') },
  {
    name: 'yes as a boolean',
    save: (yaml) => yaml.replace('certificate-authority: ca.crt', 'insecure-skip-tls-verify: yes'),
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
  { name: 'no CA', cluster: { 'certificate-authority': '' }, message: /unknown authority/ },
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

/** Writes the certificates. `other` comes from a second CA below the root, and `nameless` has no alternative names. */
async function writeCertificates(directory: string, keyPairs: readonly string[]): Promise<void> {
  await generateCertificates(directory, ['127.0.0.1', '192.0.2.2'])

  if (keyPairs.includes('nameless')) {
    await issueTestCertificate(directory, 'nameless', { commonName: 'kubernetes', issuer: 'ca', extensions: [] })
  }
  if (keyPairs.includes('other')) {
    await issueTestCertificate(directory, 'other-ca', { issuer: 'root', extensions: ['keyUsage=keyCertSign'] })
    await issueTestCertificate(directory, 'other', { issuer: 'other-ca', extensions: ['subjectAltName=IP:127.0.0.1'] })
  }
}

/** Starts a server that responds with a description of each request, and returns the path of the case's kubeconfig. */
async function setUp(t: TestContext, testCase: KubeconfigCase) {
  const { cluster, user = { token: 'secret' }, proxy, save, isThrottled, kuberc } = testCase
  const { serverKeyPair = 'server', proxyKeyPair = 'server' } = testCase

  const directory = mkdtempSync(join(tmpdir(), 'metallb-kubeconfig-parity-'))
  t.after(() => rmSync(directory, { recursive: true }))
  await writeCertificates(directory, [serverKeyPair, proxyKeyPair])
  const readKeyPair = (name: string) => ({
    cert: readFileSync(join(directory, `${name}.crt`)),
    key: readFileSync(join(directory, `${name}.key`)),
  })
  const tls = readKeyPair(serverKeyPair)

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
  } = await startProxy(() => port, proxy === 'https' ? readKeyPair(proxyKeyPair) : undefined)
  t.after(close)

  const fields = {
    server: `https://127.0.0.1:${port}`,
    'certificate-authority': 'ca.crt',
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

  writeFileSync(join(directory, 'deny-all'), DENY_ALL)
  mkdirSync(join(directory, '.kube'))
  if (kuberc !== undefined) writeFileSync(join(directory, '.kube/kuberc'), kuberc)

  const variables = Object.entries(testCase.env ?? {}).map(([name, value]) => [name, value.replace('~', directory)])
  const env = { PATH: process.env['PATH'], HOME: directory, ...Object.fromEntries(variables) }
  return { client: { kubeconfig, env }, tunnels }
}

type ClientSettings = Readonly<{ kubeconfig: string; env: NodeJS.ProcessEnv }>

async function requestWithCli(t: TestContext, { kubeconfig, env }: ClientSettings): Promise<unknown> {
  const { api } = connect({ kubeconfig }, env)
  t.after(() => api.close())
  return await api.request({ method: 'GET', path: '/echo' })
}

/** Registers the tests. `getKubectl` returns the path of kubectl. */
export function testKubeconfigParity(getKubectl: () => string): void {
  const requestWithKubectl = async ({ kubeconfig, env }: ClientSettings): Promise<unknown> => {
    const args = [`--kubeconfig=${kubeconfig}`, 'get', '--raw=/echo']
    const { stdout } = await promisify(execFile)(getKubectl(), args, { env })
    return JSON.parse(stdout)
  }

  for (const testCase of CASES) {
    const { name, message } = testCase
    test(`the CLI and kubectl ${message ? 'both fail' : 'send the same'} for a kubeconfig with ${name}`, async (t) => {
      const { client, tunnels } = await setUp(t, testCase)

      if (message) {
        await assert.rejects(requestWithKubectl(client))
        await assert.rejects(requestWithCli(t, client), message)
      } else {
        assert.deepEqual(await requestWithCli(t, client), await requestWithKubectl(client))
        assert.deepEqual(tunnels[0], tunnels[1])
      }
    })
  }
}
