// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { after, test } from 'node:test'
import { makeCertificate } from '../lib/certificate.ts'
import { Fault } from '../lib/fault.ts'
import { inClusterConfig } from './config.ts'
import { Credentials } from './credentials.ts'
import { parseKubeconfig, readKubeconfig } from './kubeconfig.ts'

const directory = mkdtempSync(join(tmpdir(), 'metallb-kube-config-'))
after(() => rmSync(directory, { recursive: true }))
let count = 0

/** Creates a temporary directory with the given files and returns its path. */
function place(files: Readonly<Record<string, string>>): string {
  const root = join(directory, `${count++}`)
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, name)), { recursive: true })
    writeFileSync(join(root, name), text)
  }
  return root
}

const ACCOUNT = 'var/run/secrets/kubernetes.io/serviceaccount'
const POD = { [`${ACCOUNT}/token`]: 't1\n', [`${ACCOUNT}/ca.crt`]: 'CA', [`${ACCOUNT}/namespace`]: 'metallb-system\n' }
const ENV = { KUBERNETES_SERVICE_HOST: '10.96.0.1', KUBERNETES_SERVICE_PORT: '443' }

test('loadInClusterConfig finds the API server, token, CA and namespace', () => {
  const root = place(POD)
  const config = inClusterConfig({ root, env: ENV })
  assert.equal(config.server.href, 'https://10.96.0.1/')
  assert.equal(config.namespace, 'metallb-system')
  assert.deepEqual(config.token, { file: join(root, ACCOUNT, 'token') })
  assert.deepEqual(config.authority, { file: join(root, ACCOUNT, 'ca.crt') })
})

test('loadInClusterConfig puts an IPv6 API server address in brackets', () => {
  const env = { KUBERNETES_SERVICE_HOST: 'fd00:96::1', KUBERNETES_SERVICE_PORT: '6443' }
  assert.equal(inClusterConfig({ root: place(POD), env }).server.href, 'https://[fd00:96::1]:6443/')
})

const NO_POD: [string, Record<string, string>, Record<string, string>, RegExp][] = [
  ['a process outside a Pod', POD, {}, /KUBERNETES_SERVICE_HOST is not set, so this is no Pod.*name a kubeconfig/],
  [
    'a missing token',
    { [`${ACCOUNT}/ca.crt`]: 'CA' },
    ENV,
    /cannot read .*token: it does not exist.*automountServiceAccountToken/,
  ],
  ['an empty token', { ...POD, [`${ACCOUNT}/token`]: '' }, ENV, /cannot read .*token: it is empty/],
  ['an invalid port', POD, { ...ENV, KUBERNETES_SERVICE_PORT: 'tcp://x' }, /is no address of an API server/],
]
for (const [name, files, env, message] of NO_POD) {
  test(`loadInClusterConfig throws a descriptive error for ${name}`, () => {
    assert.throws(() => inClusterConfig({ root: place(files), env }), { name: 'Fault', message })
  })
}

const CLUSTER = { server: 'https://192.0.2.1:6443', 'certificate-authority': 'pki/ca.pem' }
const WITHOUT_AUTHORITY = { server: CLUSTER.server }
const base64 = (text: string) => Buffer.from(text).toString('base64')

function kubeconfig(user: object, cluster: object = CLUSTER, context: object = {}) {
  return {
    'current-context': 'here',
    contexts: [{ name: 'here', context: { cluster: 'c', user: 'u', ...context } }],
    clusters: [{ name: 'c', cluster }],
    users: [{ name: 'u', user }],
  }
}

async function read(value: unknown) {
  const root = place({ config: typeof value === 'string' ? value : JSON.stringify(value) })
  return { root, config: await readKubeconfig(join(root, 'config')) }
}

test('readKubeconfig loads the current context of a YAML kubeconfig', async () => {
  const { root, config } = await read(`
apiVersion: v1
kind: Config
current-context: b
contexts:
- {name: a, context: {cluster: other, user: nobody}}
- {name: b, context: {cluster: c, user: u, namespace: lb}}
clusters:
- name: c
  cluster: {server: "https://lb.example.com/k8s/c-1", certificate-authority-data: ${base64('PEM')}, tls-server-name: kubernetes}
users:
- name: u
  user: {client-certificate: me.crt, client-key-data: ${base64('KEY')}}
`)
  assert.deepEqual(config, {
    server: new URL('https://lb.example.com/k8s/c-1'),
    authority: { text: 'PEM' },
    insecure: false,
    serverName: 'kubernetes',
    token: null,
    certificate: { certificate: { file: join(root, 'me.crt') }, key: { text: 'KEY' } },
    namespace: 'lb',
  })
})

test('readKubeconfig loads a JSON kubeconfig with a token', async () => {
  const { root, config } = await read(kubeconfig({ token: 'x' }))
  assert.deepEqual(
    [config.token, config.namespace, config.authority],
    [{ text: 'x' }, 'default', { file: join(root, 'pki/ca.pem') }],
  )
})

test('readKubeconfig prefers tokenFile to token, like kubectl, and honors insecure-skip-tls-verify', async () => {
  const cluster = { server: 'https://192.0.2.1', 'insecure-skip-tls-verify': true }
  const { root, config } = await read(kubeconfig({ token: 'x', tokenFile: 't' }, cluster))
  assert.deepEqual([config.token, config.insecure, config.authority], [{ file: join(root, 't') }, true, null])
})

test('readKubeconfig merges colon-separated files: the first entry wins, paths are relative to their file, missing files are skipped', async () => {
  const { 'current-context': _, ...mine } = kubeconfig({ tokenFile: 'mine' })
  const theirs = { ...kubeconfig({ token: 'theirs' }, { server: 'https://192.0.2.2' }), 'current-context': 'there' }
  const there = { name: 'there', context: { cluster: 'd', user: 'u' } }
  const cluster = { name: 'd', cluster: CLUSTER }
  const other = { ...theirs, contexts: [there], clusters: [...theirs.clusters, cluster] }
  const root = place({ 'a/config': JSON.stringify(mine), 'b/config': JSON.stringify(other) })
  const paths = ['a/config', 'none', 'b/config'].map((path) => join(root, path))
  const { token, authority, server } = await readKubeconfig(paths.join(':'))
  assert.deepEqual(token, { file: join(root, 'a/mine') })
  assert.deepEqual([authority, server.href], [{ file: join(root, 'b/pki/ca.pem') }, `${CLUSTER.server}/`])
})

const TOKENS: [string, object, Readonly<Record<string, string>>][] = [
  ['given inline in a kubeconfig', { token: 'x\n' }, {}],
  ['read from tokenFile', { tokenFile: 't' }, { t: 'x\r\n' }],
]
for (const [name, user, files] of TOKENS) {
  test(`Credentials strips the trailing newline from a token ${name}`, async () => {
    const root = place({ ...files, config: JSON.stringify(kubeconfig(user, WITHOUT_AUTHORITY)) })
    const credentials = new Credentials(await readKubeconfig(join(root, 'config')), 0)
    assert.equal(credentials.authorization, 'Bearer x')
  })
}

const REFUSED: [string, unknown, RegExp][] = [
  ['invalid YAML', 'a: [', /config: .*; expected a kubeconfig in YAML or JSON/],
  ['invalid JSON', '{"a"', /config: .*; expected a kubeconfig in YAML or JSON/],
  ['content that is not a map', 'hello', /expected a kubeconfig: a map/],
  ['no current-context', { contexts: [] }, /no current-context; choose one by `kubectl config use-context`/],
  ['an undefined context', { 'current-context': 'x' }, /contexts has no entry "x" with a context/],
  ['an undefined cluster', { ...kubeconfig({}), clusters: null }, /clusters has no entry "c"/],
  ['no server', kubeconfig({}, {}), /server of the cluster: "" is no address of an API server/],
  ['a numeric server', kubeconfig({}, { server: 7 }), /server of the cluster is no text/],
  [
    'an exec credential plugin',
    kubeconfig({ exec: { command: 'aws' } }),
    /logs in by exec, which starts a program, and a daemon does not/,
  ],
  ['an auth provider', kubeconfig({ 'auth-provider': { name: 'gcp' } }), /logs in by auth-provider/],
  ['basic authentication', kubeconfig({ username: 'me', password: 'x' }), /takes? none since Kubernetes 1\.19/],
  ['a client certificate without a key', kubeconfig({ 'client-certificate': 'a' }), /has no client-key/],
  ['a proxy-url', kubeconfig({}, { ...CLUSTER, 'proxy-url': 'http://p' }), /proxy-url, which is not supported/],
]
for (const [name, value, message] of REFUSED) {
  test(`readKubeconfig rejects a kubeconfig with ${name}`, async () => {
    await assert.rejects(read(value), (thrown) => thrown instanceof Fault && message.test(thrown.message))
  })
}

const WHOLE = { server: 'https://192.0.2.1', 'certificate-authority-data': base64('PEM') }
/** Each case is [name, kubeconfig, pattern of the expected error or null if it is valid]. */
const IN_A_SECRET: readonly (readonly [string, unknown, RegExp | null])[] = [
  ['inline credentials', kubeconfig({ token: 'hidden' }, WHOLE), null],
  ['YAML that lacks the current context', 'current-context: a # hidden', /^Secret b: contexts has no entry "a"/],
  ['a CA file reference', kubeconfig({ token: 'hidden' }), /^Secret b: it names files, which are not here/],
  ['a token file reference', kubeconfig({ tokenFile: '/var/run/secrets/token' }, WHOLE), /it names files/],
  [
    'a key file reference',
    kubeconfig({ 'client-certificate-data': 'aA==', 'client-key': 'k' }, WHOLE),
    /it names files/,
  ],
  ['an exec credential plugin', kubeconfig({ exec: { command: 'hidden' } }, WHOLE), /logs in by exec/],
  ['truncated JSON', '{"token": "hidden', /^Secret b: this is no kubeconfig/],
  ['truncated YAML', 'token: [hidden', /^Secret b: this is no kubeconfig/],
  ['nothing', '', /^Secret b: this is no kubeconfig/],
]
for (const [name, value, message] of IN_A_SECRET) {
  test(`parseKubeconfig accepts only a self-contained kubeconfig and keeps secrets out of errors: ${name}`, async () => {
    const parsed = parseKubeconfig(typeof value === 'string' ? value : JSON.stringify(value), 'Secret b')
    if (!message) return assert.deepEqual((await parsed).token, { text: 'hidden' })
    const isSo = (thrown: unknown) => thrown instanceof Fault && message.test(thrown.message)
    await assert.rejects(parsed, (thrown) => isSo(thrown) && !String(thrown).includes('hidden'))
  })
}

test('readKubeconfig reports a missing file', async () => {
  await assert.rejects(readKubeconfig('/nowhere/config'), {
    message: /cannot read .*it does not exist; expected a kubeconfig/,
  })
})

test('Credentials reloads the token and CA after one minute or on demand', () => {
  const root = place(POD)
  const credentials = new Credentials(inClusterConfig({ root, env: ENV }), 0)
  const write = (name: string, text: string) => writeFileSync(join(root, ACCOUNT, name), text)
  write('token', 't2')
  write('ca.crt', 'CA2')
  const { secureContext } = credentials.tls()
  credentials.refresh(59_999)
  assert.deepEqual([credentials.authorization, credentials.tlsEpoch], ['Bearer t1', 0])
  assert.equal(credentials.tls().secureContext, secureContext, 'all connections share one TLS context')
  credentials.refresh(60_000)
  assert.deepEqual([credentials.authorization, credentials.tlsEpoch], ['Bearer t2', 1])
  assert.notEqual(credentials.tls().secureContext, secureContext, 'a new CA needs a new TLS context')
  assert.equal(credentials.reread(60_001), false, 'the token is unchanged')
  write('token', 't3')
  assert.equal(credentials.reread(60_002), true)
  write('token', '')
  assert.equal(credentials.reread(60_003), false, 'an empty token file is ignored during rotation')
  assert.equal(credentials.authorization, 'Bearer t3')
})

test('Credentials uses a rotated client certificate only once the matching key is present', async () => {
  const name = { commonName: 'speaker', dnsNames: [] }
  const pairs = [1, 2].map(() => makeCertificate(name, { notBeforeMs: Date.now(), notAfterMs: Date.now() + 60_000 }))
  const [old, fresh] = [await pairs[0], await pairs[1]]
  assert.ok(old && fresh)
  const { root, config } = await read(
    kubeconfig({ 'client-certificate': 'crt', 'client-key': 'key' }, WITHOUT_AUTHORITY),
  )
  const write = ({ cert, key }: { cert: string; key: string }) => {
    writeFileSync(join(root, 'crt'), cert)
    writeFileSync(join(root, 'key'), key)
  }
  write(old)
  const credentials = new Credentials(config, 0)
  const { secureContext } = credentials.tls()
  write({ cert: fresh.cert, key: old.key })
  credentials.reread(1)
  assert.equal(credentials.tls().secureContext, secureContext, 'the old key pair stays in use')
  assert.equal(credentials.tlsEpoch, 0)
  write(fresh)
  credentials.reread(2)
  assert.notEqual(credentials.tls().secureContext, secureContext)
  assert.equal(credentials.tlsEpoch, 1)
})
