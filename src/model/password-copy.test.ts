// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { core, load, peer } from '../../test/model/objects.ts'
import type { KubeObject } from '../lib/object.ts'
import { awaitedSecret, copyPasswords, PASSWORDS, readCopy } from './password-copy.ts'

const base64 = (text: string) => Buffer.from(text).toString('base64')
const bgp = (sections: object = {}) =>
  core('Secret', 'bgp', { type: 'Opaque', data: { password: base64('s3cret'), pw: base64('other') }, ...sections })
const named = (name: string, key?: string) =>
  peer(`${name}-${key ?? ''}`, { passwordSecret: { name, ...(key !== undefined && { key }) } })

function copied(peers: readonly KubeObject[], ...secrets: readonly KubeObject[]): KubeObject {
  const data = copyPasswords(peers, (name) => secrets.find(({ metadata }) => metadata.name === name))
  return core('Secret', PASSWORDS, { data })
}

const secretsIn = (copy: KubeObject) =>
  readCopy(copy).flatMap(({ type, object }) => (type === 'applied' ? [object] : []))

/** Loads each peer separately, because two of them would conflict, and returns its password and problems. */
const readings = (peers: readonly KubeObject[], ...secrets: readonly KubeObject[]) =>
  peers.map((one) => {
    const { model, problems } = load(one, ...secrets)
    return { problems, password: model?.peers[0]?.password }
  })

const CASES: [name: string, peers: KubeObject[], secrets: KubeObject[]][] = [
  ['one Secret', [named('bgp')], [bgp()]],
  ['two peers that use different keys of one Secret', [named('bgp'), named('bgp', 'pw')], [bgp()]],
  ['a missing Secret', [named('bgp'), named('none')], [bgp()]],
  ['a missing key, whose error lists the other keys', [named('bgp', 'x')], [bgp()]],
  ['a Secret without data', [named('bgp')], [bgp({ data: undefined })]],
  ['a Secret of an unsupported type', [named('bgp')], [bgp({ type: 'kubernetes.io/tls' })]],
  ['a Secret of an unsupported type without the key', [named('bgp', 'x')], [bgp({ type: 'kubernetes.io/tls' })]],
  ['an empty password', [named('bgp')], [bgp({ data: { password: '' } })]],
  [
    'a password of maximum length with a trailing newline',
    [named('bgp')],
    [bgp({ data: { password: base64(`${'p'.repeat(80)}\n`) } })],
  ],
]
for (const [name, peers, secrets] of CASES) {
  test(`the password copy gives a speaker the same result as the original Secrets for ${name}`, () => {
    assert.deepEqual(readings(peers, ...secretsIn(copied(peers, ...secrets))), readings(peers, ...secrets))
  })
}

test('buildPasswordCopy copies only the passwords that peers reference', () => {
  const tls = core('Secret', 'tls', { type: 'kubernetes.io/tls', data: { 'tls.key': base64('a key') } })
  const ring = core('Secret', 'ring', { type: 'Opaque', data: { secretkey: base64('a ring key') } })
  const shown = JSON.stringify(secretsIn(copied([named('bgp'), named('tls', 'tls.key')], bgp(), tls, ring)))
  assert.match(shown, new RegExp(base64('s3cret')))
  for (const other of ['other', 'a key', 'a ring key']) assert.doesNotMatch(shown, new RegExp(base64(other)))
  assert.deepEqual(
    copyPasswords([peer('open', { password: 'x' })], () => undefined),
    {},
  )
})

test('buildPasswordCopy does not copy a private key that a BGPPeer references', () => {
  const key = `-----BEGIN PRIVATE KEY-----\n${'MIGHAgEA'.repeat(20)}`
  const webhooks = core('Secret', 'webhooks', { type: 'Opaque', data: { 'tls.key': base64(key) } })
  const peers = [named('webhooks', 'tls.key')]
  const copies = secretsIn(copied(peers, webhooks))
  assert.doesNotMatch(JSON.stringify(copies), new RegExp(base64(key).slice(0, 20)))
  // TCP MD5 rejects the placeholder like the original, so no session starts without a password.
  const [reading] = readings(peers, ...copies)
  assert.equal(reading?.password?.length, 81)
  const longest = base64('p'.repeat(80))
  assert.match(
    JSON.stringify(secretsIn(copied([named('bgp')], bgp({ data: { password: longest } })))),
    new RegExp(longest),
  )
})

test('buildPasswordCopy does not copy the copy when a peer references it', () => {
  const peers = [named(PASSWORDS, PASSWORDS)]
  const first = copied(peers)
  assert.deepEqual(copied(peers, first), first)
})

test('parsePasswordCopy yields no usable Secret for entries that the controller did not write', () => {
  const data = { a: 'e', b: 7, c: base64('null'), d: base64('"x"') }
  const copy = core('Secret', PASSWORDS, { data })
  const found = readCopy(copy).map(({ type, object }) => `${type} ${object.metadata.name}`)
  assert.deepEqual(found, ['deleted c', 'applied d'])
  assert.equal(load(named('d'), ...secretsIn(copy)).problems.length, 1)
})

test('parsePasswordCopy skips an entry with a deeply nested type without crashing', () => {
  const type = `${'['.repeat(50_000)}${']'.repeat(50_000)}`
  const text = `{"type": ${type}, "data": {"password": "eA=="}}`
  const copy = core('Secret', PASSWORDS, { data: { bgp: Buffer.from(text).toString('base64') } })
  assert.deepEqual(
    load(named('bgp'), ...secretsIn(copy)).problems.map(({ code }) => code),
    ['unknownSecret'],
  )
})

test('loadConfig reports a password that is not copied yet as a transient error', () => {
  const [problem, ...others] = load(named('bgp'), awaitedSecret('bgp', 'metallb-system')).problems
  assert.deepEqual([problem?.code, problem?.transient, others], ['awaitedSecret', true, []])
})
