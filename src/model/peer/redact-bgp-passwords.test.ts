// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildCoreObject,
  buildPeerObject,
  loadTestConfig,
} from '../../../test/framework/builders/model/kube-objects.ts'
import { redactBgpPasswords } from './redact-bgp-passwords.ts'

const PASSWORD = 'hunter2'
const FROM_SECRET = { passwordSecret: { name: 'tor' } }

const CASES: readonly Readonly<{ name: string; spec: object; secret?: object; codes: readonly string[] }>[] = [
  { name: 'an inline password', spec: { password: PASSWORD }, codes: [] },
  { name: 'an inline password that is too long', spec: { password: PASSWORD.repeat(12) }, codes: ['passwordTooLong'] },
  {
    name: 'a Secret with another key',
    spec: FROM_SECRET,
    secret: { data: { password: btoa(PASSWORD), [PASSWORD]: '' } },
    codes: [],
  },
  { name: 'a missing Secret', spec: FROM_SECRET, codes: ['unknownSecret'] },
  {
    name: 'a Secret without the key',
    spec: FROM_SECRET,
    secret: { data: { pw: btoa(PASSWORD) } },
    codes: ['invalidSecret'],
  },
  {
    name: 'a Secret of the wrong type',
    spec: FROM_SECRET,
    secret: { type: 'kubernetes.io/tls', data: { password: btoa(PASSWORD) } },
    codes: ['invalidSecret'],
  },
  {
    name: 'both kinds of password',
    spec: { ...FROM_SECRET, password: PASSWORD },
    secret: { data: { password: btoa(PASSWORD) } },
    codes: ['conflictingPassword'],
  },
]
for (const { name, spec, secret, codes } of CASES) {
  test(`redactBgpPasswords removes the password and preserves the problems of ${name}`, () => {
    const peer = buildPeerObject('tor', spec)
    const annotations = { note: PASSWORD }
    const secrets = secret ? [buildCoreObject('Secret', 'tor', secret, { annotations })] : []
    const redacted = redactBgpPasswords([peer], () => secrets[0])
    const { problems } = loadTestConfig(...redacted)
    assert.deepEqual(problems, loadTestConfig(peer, ...secrets).problems)
    assert.deepEqual(
      problems.map(({ code }) => code),
      codes,
    )
    assert.doesNotMatch(JSON.stringify(redacted), new RegExp(`${PASSWORD}|${btoa(PASSWORD)}`))
  })
}
