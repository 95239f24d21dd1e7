// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildCoreObject,
  buildPeerObject,
  loadTestConfig,
} from '../../../test/framework/builders/model/kube-objects.ts'
import type { KubeObject } from '../../lib/kube-object.ts'
import {
  BGP_PASSWORDS_SECRET_NAME,
  buildBgpPasswordsSecretData,
  buildUncopiedSecretPlaceholder,
  parseBgpPasswordsSecret,
} from './bgp-passwords-secret.ts'

const toBase64 = (text: string) => Buffer.from(text).toString('base64')
const buildBgpSecret = (sections: object = {}) =>
  buildCoreObject('Secret', 'bgp', {
    type: 'Opaque',
    data: { password: toBase64('s3cret'), pw: toBase64('other') },
    ...sections,
  })
const buildPeerWithSecret = (name: string, key?: string) =>
  buildPeerObject(`${name}-${key ?? ''}`, { passwordSecret: { name, ...(key !== undefined && { key }) } })

function buildCopy(peers: readonly KubeObject[], ...secrets: readonly KubeObject[]): KubeObject {
  const data = buildBgpPasswordsSecretData(peers, (name) => secrets.find(({ metadata }) => metadata.name === name))
  return buildCoreObject('Secret', BGP_PASSWORDS_SECRET_NAME, { data })
}

const listCopiedSecrets = (copy: KubeObject) =>
  parseBgpPasswordsSecret(copy).flatMap(({ type, object }) => (type === 'applied' ? [object] : []))

/** Loads each peer separately, because two of them would conflict, and returns its password and problems. */
const loadPasswords = (peers: readonly KubeObject[], ...secrets: readonly KubeObject[]) =>
  peers.map((item) => {
    const { model, problems } = loadTestConfig(item, ...secrets)
    return { problems, password: model?.peers[0]?.password }
  })

const CASES: Readonly<{ name: string; peers: KubeObject[]; secrets: KubeObject[] }>[] = [
  { name: 'one Secret', peers: [buildPeerWithSecret('bgp')], secrets: [buildBgpSecret()] },
  {
    name: 'two peers that use different keys of one Secret',
    peers: [buildPeerWithSecret('bgp'), buildPeerWithSecret('bgp', 'pw')],
    secrets: [buildBgpSecret()],
  },
  {
    name: 'a missing Secret',
    peers: [buildPeerWithSecret('bgp'), buildPeerWithSecret('none')],
    secrets: [buildBgpSecret()],
  },
  {
    name: 'a missing key, whose error lists the other keys',
    peers: [buildPeerWithSecret('bgp', 'x')],
    secrets: [buildBgpSecret()],
  },
  {
    name: 'a Secret without data',
    peers: [buildPeerWithSecret('bgp')],
    secrets: [buildBgpSecret({ data: undefined })],
  },
  {
    name: 'a Secret of an unsupported type',
    peers: [buildPeerWithSecret('bgp')],
    secrets: [buildBgpSecret({ type: 'kubernetes.io/tls' })],
  },
  {
    name: 'a Secret of an unsupported type without the key',
    peers: [buildPeerWithSecret('bgp', 'x')],
    secrets: [buildBgpSecret({ type: 'kubernetes.io/tls' })],
  },
  {
    name: 'an empty password',
    peers: [buildPeerWithSecret('bgp')],
    secrets: [buildBgpSecret({ data: { password: '' } })],
  },
  {
    name: 'a password of maximum length with a trailing newline',
    peers: [buildPeerWithSecret('bgp')],
    secrets: [buildBgpSecret({ data: { password: toBase64(`${'p'.repeat(80)}\n`) } })],
  },
]
for (const { name, peers, secrets } of CASES) {
  test(`the copied BGP passwords give a speaker the same result as the original Secrets for ${name}`, () => {
    assert.deepEqual(
      loadPasswords(peers, ...listCopiedSecrets(buildCopy(peers, ...secrets))),
      loadPasswords(peers, ...secrets),
    )
  })
}

/** Peers first use `keysBefore` of a valid Secret. `expected` has the passwords that a new speaker finds afterwards. */
const DAMAGE_CASES: Readonly<{
  name: string
  secret?: KubeObject
  keysBefore?: string[]
  keys?: string[]
  expected: Record<string, string>
}>[] = [
  { name: 'keeps the password of a deleted Secret', expected: { password: 's3cret' } },
  {
    name: 'keeps the password of a renamed key',
    secret: buildBgpSecret({ data: { renamed: toBase64('new') } }),
    expected: { password: 's3cret' },
  },
  {
    name: 'keeps the password of a Secret that returns with an unsupported type',
    secret: buildBgpSecret({ type: 'kubernetes.io/tls' }),
    expected: { password: 's3cret' },
  },
  {
    name: 'keeps the password for the last valid version of a BGPPeer that names a missing key',
    secret: buildBgpSecret(),
    keys: ['password', 'typo'],
    expected: { password: 's3cret' },
  },
  {
    name: 'keeps the password if the new one is too long for TCP MD5',
    secret: buildBgpSecret({ data: { password: toBase64('p'.repeat(88)) } }),
    expected: { password: 's3cret' },
  },
  {
    name: 'updates one key while another is missing',
    secret: buildBgpSecret({ data: { pw: toBase64('new') } }),
    keysBefore: ['password', 'pw'],
    expected: { password: 's3cret', pw: 'new' },
  },
  {
    name: 'gives no empty password for a key that it never copied',
    keys: ['password', 'pw'],
    expected: { password: 's3cret' },
  },
  { name: 'drops the password once no BGPPeer names its key', keys: ['typo'], expected: {} },
  { name: 'drops the password once no BGPPeer names its Secret', keys: [], expected: {} },
]
for (const { name, secret, keysBefore = ['password'], keys = keysBefore, expected } of DAMAGE_CASES) {
  test(`buildBgpPasswordsSecretData ${name}`, () => {
    const before = buildBgpPasswordsSecretData(
      keysBefore.map((key) => buildPeerWithSecret('bgp', key)),
      () => buildBgpSecret(),
    )
    const peers = keys.map((key) => buildPeerWithSecret('bgp', key))
    const data = buildBgpPasswordsSecretData(peers, () => secret, before)
    const copies = listCopiedSecrets(buildCoreObject('Secret', BGP_PASSWORDS_SECRET_NAME, { data }))
    const found = [...keysBefore, ...keys].flatMap((key) =>
      loadPasswords([buildPeerWithSecret('bgp', key)], ...copies)
        .filter(({ problems }) => problems.length === 0)
        .map(({ password }) => [key, password]),
    )
    assert.deepEqual(Object.fromEntries(found), expected)
    assert.deepEqual(
      buildBgpPasswordsSecretData(peers, () => secret, data),
      data,
      'a new controller changes nothing',
    )
  })
}

test('buildBgpPasswordsSecretData copies only the passwords that peers reference', () => {
  const tls = buildCoreObject('Secret', 'tls', { type: 'kubernetes.io/tls', data: { 'tls.key': toBase64('a key') } })
  const memberlistSecret = buildCoreObject('Secret', 'memberlist', {
    type: 'Opaque',
    data: { secretkey: toBase64('a gossip key') },
  })
  const peers = [buildPeerWithSecret('bgp'), buildPeerWithSecret('tls', 'tls.key')]

  const copy = buildCopy(peers, buildBgpSecret(), tls, memberlistSecret)

  const shown = JSON.stringify(listCopiedSecrets(copy))
  assert.match(shown, new RegExp(toBase64('s3cret')))
  for (const other of ['other', 'a key', 'a gossip key']) assert.doesNotMatch(shown, new RegExp(toBase64(other)))

  assert.deepEqual(
    buildBgpPasswordsSecretData([buildPeerObject('open', { password: 'x' })], () => undefined),
    {},
  )
})

test('buildBgpPasswordsSecretData does not copy a private key that a BGPPeer references', () => {
  const key = `-----BEGIN PRIVATE KEY-----\n${'MIGHAgEA'.repeat(20)}`
  const webhooks = buildCoreObject('Secret', 'webhooks', { type: 'Opaque', data: { 'tls.key': toBase64(key) } })
  const peers = [buildPeerWithSecret('webhooks', 'tls.key')]
  const copies = listCopiedSecrets(buildCopy(peers, webhooks))
  assert.doesNotMatch(JSON.stringify(copies), new RegExp(toBase64(key).slice(0, 20)))
  // TCP MD5 rejects the placeholder like the original, so no session starts without a password.
  const [loaded] = loadPasswords(peers, ...copies)
  assert.equal(loaded?.password?.length, 81)
  const longest = toBase64('p'.repeat(80))
  assert.match(
    JSON.stringify(
      listCopiedSecrets(buildCopy([buildPeerWithSecret('bgp')], buildBgpSecret({ data: { password: longest } }))),
    ),
    new RegExp(longest),
  )
})

test('buildBgpPasswordsSecretData does not copy the Secret of copied BGP passwords into itself when a BGPPeer references it', () => {
  const peers = [buildPeerWithSecret(BGP_PASSWORDS_SECRET_NAME, BGP_PASSWORDS_SECRET_NAME)]
  const first = buildCopy(peers)
  assert.deepEqual(buildCopy(peers, first), first)
})

test('the Secret with copied BGP passwords yields no usable password for entries that the controller did not write', () => {
  const data = { a: 'e', b: 7, c: toBase64('null'), d: toBase64('"x"') }
  const copy = buildCoreObject('Secret', BGP_PASSWORDS_SECRET_NAME, { data })
  const found = parseBgpPasswordsSecret(copy).map(({ type, object }) => `${type} ${object.metadata.name}`)
  assert.deepEqual(found, ['deleted c', 'applied d'])
  assert.equal(loadTestConfig(buildPeerWithSecret('d'), ...listCopiedSecrets(copy)).problems.length, 1)
})

test('the parser of copied BGP passwords skips an entry whose type field is deeply nested, without crashing', () => {
  const type = `${'['.repeat(50_000)}${']'.repeat(50_000)}`
  const text = `{"type": ${type}, "data": {"password": "eA=="}}`
  const copy = buildCoreObject('Secret', BGP_PASSWORDS_SECRET_NAME, {
    data: { bgp: Buffer.from(text).toString('base64') },
  })
  assert.deepEqual(
    loadTestConfig(buildPeerWithSecret('bgp'), ...listCopiedSecrets(copy)).problems.map(({ code }) => code),
    ['unknownSecret'],
  )
})

test('loadConfig reports a transient error for a BGP password that the controller has not copied yet', () => {
  const [problem, ...others] = loadTestConfig(
    buildPeerWithSecret('bgp'),
    buildUncopiedSecretPlaceholder('bgp', 'metallb-system'),
  ).problems
  assert.deepEqual([problem?.code, problem?.transient, others], ['secretPending', true, []])
})
