// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { after, test } from 'node:test'
import { resolveContext } from './kubeconfig.ts'
import { findProxyUrl } from './proxy-environment.ts'

const directory = mkdtempSync(join(tmpdir(), 'kubeconfig-'))
after(() => rmSync(directory, { recursive: true }))
const FILES = {
  first: `current-context: prod
contexts: [{name: prod, context: {cluster: c, user: u, namespace: shop}}]
clusters: [{name: c, cluster: {server: "https://first", certificate-authority: ca.crt}}]`,
  second: `current-context: lab
contexts: [{name: lab, context: {cluster: gone}}, {name: prod, context: {cluster: c}}]
clusters: [{name: c, cluster: {server: "https://second"}}]
users: [{name: u, user: {exec: {command: ./login}}}]`,
  empty: '',
  invalid: 'token: hunter2: x',
}
for (const [name, text] of Object.entries(FILES)) writeFileSync(join(directory, name), text)
const listFiles = (...names: readonly string[]) => names.map((name) => join(directory, name)).join(delimiter)

test('resolveContext merges KUBECONFIG: the first file wins, and missing and empty files are skipped', () => {
  const KUBECONFIG = listFiles('missing', 'empty', 'first', 'second', 'first')

  const { name, namespace, server, ca, user } = resolveContext({}, { KUBECONFIG })

  assert.deepEqual([name, namespace, server.host], ['prod', 'shop', 'first'])
  assert.deepEqual([ca, user.exec.command], [{ file: join(directory, 'ca.crt') }, join(directory, 'login')])
})

const ERRORS = [
  { name: 'no kubeconfig', options: {}, files: [], expected: /no kubeconfig found at .*config; set KUBECONFIG/ },
  { name: 'no current context', options: {}, files: ['empty'], expected: /has no current context/ },
  { name: 'an unknown context', options: { context: 'prd' }, files: ['first'], expected: /"prd"; did you mean prod/ },
  { name: 'an unknown cluster', options: {}, files: ['second'], expected: /refers to cluster "gone"/ },
  {
    name: 'invalid YAML, without quoting it',
    options: {},
    files: ['invalid'],
    expected: /: line 1: This is not valid YAML(?!.*hunter2)/,
  },
  {
    name: 'a missing --kubeconfig, although KUBECONFIG is usable',
    options: { kubeconfig: join(directory, 'missing') },
    files: ['first'],
    expected: /cannot read the kubeconfig .*missing/,
  },
]
for (const { name, options, files, expected } of ERRORS) {
  test(`resolveContext reports ${name}`, () => {
    assert.throws(() => resolveContext(options, { HOME: directory, KUBECONFIG: listFiles(...files) }), expected)
  })
}

const PROXY_CASES = [
  { server: 'https://api.example.com', noProxy: '', isProxied: true },
  { server: 'http://api.example.com', noProxy: '', isProxied: false },
  { server: 'https://127.0.0.2:6443', noProxy: '', isProxied: false },
  { server: 'https://api.example.com', noProxy: '*', isProxied: false },
  { server: 'https://api.example.com', noProxy: 'other, Example.com', isProxied: false },
  { server: 'https://badexample.com', noProxy: 'example.com', isProxied: true },
  { server: 'https://example.com', noProxy: '.example.com', isProxied: true },
  { server: 'https://example.com', noProxy: 'example.com:6443', isProxied: true },
  { server: 'https://10.1.2.3:6443', noProxy: '10.0.0.0/8', isProxied: false },
  { server: 'https://10.1.2.3:6443', noProxy: '10.0.0.0/16,10.0.0.0/99', isProxied: true },
  { server: 'https://[2001:db8::1]:6443', noProxy: '2001:db8:0::1', isProxied: false },
]
for (const { server, noProxy, isProxied } of PROXY_CASES) {
  test(`findProxyUrl ${isProxied ? 'uses' : 'bypasses'} HTTPS_PROXY for ${server} with NO_PROXY=${noProxy}`, () => {
    const proxy = findProxyUrl(new URL(server), { https_proxy: 'proxy:3128', NO_PROXY: noProxy })
    assert.equal(proxy, isProxied ? 'http://proxy:3128' : undefined)
  })
}
