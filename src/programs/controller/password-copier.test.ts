// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { core, peer } from '../../../test/model/objects.ts'
import { SimClock } from '../../../test/sim/clock.ts'
import { MemoryObjects } from '../../../test/sim/memory-objects.ts'
import { refused, ScriptedApi } from '../../../test/sim/scripted-api.ts'
import { createLog } from '../../lib/log.ts'
import type { KubeObject } from '../../lib/object.ts'
import { PASSWORDS } from '../../model/password-copy.ts'
import { PasswordCopier } from './password-copier.ts'

const secret = (name: string, password: string) => core('Secret', name, { type: 'Opaque', data: { password } })
const tor = (name: string) => peer(`to-${name}`, { passwordSecret: { name } })
const encoded = (value: unknown) => Buffer.from(JSON.stringify(value)).toString('base64')
const says = (password: string) => encoded({ type: 'Opaque', data: { password } })
const NONE = encoded(null)

async function rig({ leads = true, objects = [] }: { leads?: boolean; objects?: readonly KubeObject[] }) {
  const objectsOf = new MemoryObjects({ versioned: true })
  for (const object of objects) objectsOf.put(object)
  const [api, clock, lines] = [new ScriptedApi(), new SimClock(), [] as string[]]
  const state = { leads }
  const copier = new PasswordCopier(objectsOf.open(), {
    api,
    namespace: 'metallb-system',
    mayWrite: () => state.leads,
    clock,
    log: createLog('info', (line) => lines.push(line)),
  })
  await copier.start({ onEvents: () => {}, onProblems: () => {} })
  await clock.advance(0)
  const written = () => api.requests.splice(0).map(({ method, body }) => [method, Object(body).data])
  return { objects: objectsOf, api, clock, copier, lines, state, written }
}

test('BgpPasswordCopier creates the password Secret only once a BGPPeer references a Secret', async () => {
  const { objects, clock, written } = await rig({ objects: [secret('a', 'x'), peer('open')] })
  assert.deepEqual(written(), [])
  objects.put(tor('a'))
  await clock.advance(0)
  assert.deepEqual(written(), [['POST', { a: says('x') }]])
})

test('BgpPasswordCopier patches the Secret only on change, with the cached resourceVersion as precondition', async () => {
  const copy = core('Secret', PASSWORDS, { data: { a: says('x'), old: NONE } })
  const { objects, api, clock, written } = await rig({ objects: [copy, secret('a', 'x'), tor('a'), tor('old')] })
  assert.deepEqual(written(), [])
  objects.delete('BGPPeer', 'metallb-system', 'to-old')
  objects.put(secret('a', 'y'))
  await clock.advance(0)
  const { resourceVersion } = objects.objects.get(`Secret/metallb-system/${PASSWORDS}`)?.metadata ?? {}
  assert.deepEqual(
    api.requests.map(({ body }) => Object(body).metadata.resourceVersion),
    api.requests.map(() => resourceVersion),
  )
  assert.deepEqual(written().at(-1), ['PATCH', { a: says('y'), old: null }])
})

test('BgpPasswordCopier recreates the password Secret when it is deleted', async () => {
  const copy = core('Secret', PASSWORDS, { data: { a: says('x') } })
  const { objects, clock, written } = await rig({ objects: [copy, secret('a', 'x'), tor('a')] })
  objects.delete('Secret', 'metallb-system', PASSWORDS)
  await clock.advance(0)
  assert.deepEqual(written(), [['POST', { a: says('x') }]])
})

test('BgpPasswordCopier writes nothing as a follower and catches up as the leader', async () => {
  const { state, clock, copier, written } = await rig({ leads: false, objects: [tor('a')] })
  assert.deepEqual(written(), [])
  state.leads = true
  copier.look()
  await clock.advance(0)
  assert.deepEqual(written(), [['POST', { a: NONE }]])
})

test('BgpPasswordCopier logs and retries a failed write, but leaves a write conflict to the watch', async () => {
  const { objects, api, clock, lines, written } = await rig({ objects: [] })
  api.answers.push(refused('unavailable'), refused('alreadyExists'))
  objects.put(tor('a'))
  await clock.advance(60_000)
  assert.equal(written().length, 2)
  assert.equal(lines.length, 1)
})
