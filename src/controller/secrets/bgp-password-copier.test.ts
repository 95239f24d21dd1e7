// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildCoreObject, buildPeerObject } from '../../../test/framework/builders/model/kube-objects.ts'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import { MemoryApiServer } from '../../../test/framework/fake/memory-api-server.ts'
import { createApiError, ScriptedKubeApi } from '../../../test/framework/fake/scripted-api.ts'
import type { KubeObject } from '../../lib/kube-object.ts'
import { createLog } from '../../lib/log.ts'
import { EMPTY_MERGED_CONFIG } from '../../model/config/merge-last-good.ts'
import { BGP_PASSWORDS_SECRET_NAME } from '../../model/peer/bgp-passwords-secret.ts'
import { BgpPasswordCopier } from './bgp-password-copier.ts'

const buildSecret = (name: string, password: string) =>
  buildCoreObject('Secret', name, { type: 'Opaque', data: { password } })
const buildPeer = (name: string) => buildPeerObject(`to-${name}`, { passwordSecret: { name } })
const encode = (value: unknown) => Buffer.from(JSON.stringify(value)).toString('base64')
const encodePassword = (password: string) => encode({ type: 'Opaque', data: { password } })
const NONE = encode(null)

async function createFixture({
  isLeader = true,
  objects = [],
}: {
  isLeader?: boolean
  objects?: readonly KubeObject[]
}) {
  const store = new MemoryApiServer({ versioned: true })
  for (const object of objects) store.put(object)
  const [api, clock, lines] = [new ScriptedKubeApi(), new SimClock(), [] as string[]]
  const state = { isLeader }
  const copier = new BgpPasswordCopier(store.createClient(), {
    api,
    namespace: 'metallb-system',
    mayWrite: () => state.isLeader,
    clock,
    log: createLog('info', (line) => lines.push(line)),
  })
  await copier.start({ onEvents: () => {}, onProblems: () => {} })
  copier.setLastGoodConfig(EMPTY_MERGED_CONFIG.lastGood)
  await clock.advance(0)
  const takeWrites = () => api.requests.splice(0).map(({ method, body }) => [method, Object(body).data])
  return { objects: store, api, clock, copier, lines, state, takeWrites }
}

test('BgpPasswordCopier creates the password Secret only once a BGPPeer references a Secret', async () => {
  const { objects, clock, takeWrites } = await createFixture({
    objects: [buildSecret('a', 'x'), buildPeerObject('open')],
  })
  assert.deepEqual(takeWrites(), [])
  objects.put(buildPeer('a'))
  await clock.advance(0)
  assert.deepEqual(takeWrites(), [['POST', { a: encodePassword('x') }]])
})

test('BgpPasswordCopier patches the Secret only on change, with the cached resourceVersion as precondition', async () => {
  const copy = buildCoreObject('Secret', BGP_PASSWORDS_SECRET_NAME, { data: { a: encodePassword('x'), old: NONE } })
  const { objects, api, clock, takeWrites } = await createFixture({
    objects: [copy, buildSecret('a', 'x'), buildPeer('a'), buildPeer('old')],
  })
  assert.deepEqual(takeWrites(), [])
  objects.delete('BGPPeer', 'metallb-system', 'to-old')
  objects.put(buildSecret('a', 'y'))
  await clock.advance(0)
  const { resourceVersion } = objects.objects.get(`Secret/metallb-system/${BGP_PASSWORDS_SECRET_NAME}`)?.metadata ?? {}
  assert.deepEqual(
    api.requests.map(({ body }) => Object(body).metadata.resourceVersion),
    api.requests.map(() => resourceVersion),
  )
  assert.deepEqual(takeWrites().at(-1), ['PATCH', { a: encodePassword('y'), old: null }])
})

test('BgpPasswordCopier recreates the password Secret when it is deleted', async () => {
  const copy = buildCoreObject('Secret', BGP_PASSWORDS_SECRET_NAME, { data: { a: encodePassword('x') } })
  const { objects, clock, takeWrites } = await createFixture({ objects: [copy, buildSecret('a', 'x'), buildPeer('a')] })
  objects.delete('Secret', 'metallb-system', BGP_PASSWORDS_SECRET_NAME)
  await clock.advance(0)
  assert.deepEqual(takeWrites(), [['POST', { a: encodePassword('x') }]])
})

test('BgpPasswordCopier copies no BGP passwords as a follower and catches up when it becomes the leader', async () => {
  const { state, clock, copier, takeWrites } = await createFixture({ isLeader: false, objects: [buildPeer('a')] })
  assert.deepEqual(takeWrites(), [])
  state.isLeader = true
  copier.setLastGoodConfig(EMPTY_MERGED_CONFIG.lastGood)
  await clock.advance(0)
  assert.deepEqual(takeWrites(), [['POST', { a: NONE }]])
})

test('BgpPasswordCopier logs and retries a failed write, but leaves a write conflict to the watch', async () => {
  const { objects, api, clock, lines, takeWrites } = await createFixture({ objects: [] })
  api.responses.push(createApiError('unavailable'), createApiError('alreadyExists'))
  objects.put(buildPeer('a'))
  await clock.advance(60_000)
  assert.equal(takeWrites().length, 2)
  assert.equal(lines.length, 1)
})
