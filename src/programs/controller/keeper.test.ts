// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { NAMESPACE, peer, pool } from '../../../test/model/objects.ts'
import { refused, ScriptedApi } from '../../../test/sim/scripted-api.ts'
import { type Clock, systemClock } from '../../lib/clock.ts'
import { createLog } from '../../lib/log.ts'
import type { KubeObject } from '../../lib/object.ts'
import { composeModel, NOTHING, type Valid } from '../../model/compose.ts'
import { readKept } from '../daemon/kept-configuration.ts'
import { textOf } from '../daemon/last-valid.ts'
import { Keeper } from './keeper.ts'

/** A clock on which one second takes 5 ms. */
const quickClock = { ...systemClock, after: (ms: number, fire: () => void) => systemClock.after(ms / 200, fire) }
const pause = () => new Promise((resolve) => setTimeout(resolve, 50))

const validOf = (...objects: KubeObject[]): Valid =>
  composeModel({ objects, unusable: [] }, NOTHING.valid, { namespace: NAMESPACE }).valid

function rig(clock: Clock = quickClock) {
  const api = new ScriptedApi()
  const lines: string[] = []
  const log = createLog('info', (line) => lines.push(line))
  const lease = { mayWrite: true }
  const keeper = new Keeper({ api, namespace: NAMESPACE, clock, log, mayWrite: () => lease.mayWrite })
  const patches = () => api.requests.filter(({ method }) => method === 'PATCH')
  /** Decodes the written ConfigMaps in the same way as a starting controller. */
  const written = async () => {
    return await Promise.all(
      patches().map(({ body }) => readKept({ api: { request: () => Promise.resolve(body) }, namespace: NAMESPACE })),
    )
  }
  /** Waits for `count` writes, or at most 5 s, and returns the written configurations. */
  const writes = async (count: number) => {
    for (let tries = 0; tries < 100 && patches().length < count; tries++) await pause()
    await pause()
    return await written()
  }
  return { api, lines, lease, keeper, writes }
}

test('LastGoodConfigWriter writes only the latest changed configuration, and writes again after regaining leadership', async () => {
  const { keeper, writes, lease } = rig()
  const [a, b] = [validOf(pool('a', ['10.0.0.0/24'])), validOf(pool('b', ['10.0.0.0/24']))]
  keeper.keep(a)
  assert.deepEqual(await writes(1), [textOf(a)])
  keeper.keep(validOf(pool('a', ['10.0.0.0/24'])))
  assert.equal((await writes(1)).length, 1)
  for (const valid of [b, validOf(), b]) keeper.keep(valid)
  assert.deepEqual((await writes(2)).slice(1), [textOf(b)])
  keeper.forget()
  lease.mayWrite = false
  keeper.keep(a)
  assert.equal((await writes(2)).length, 2)
  lease.mayWrite = true
  keeper.keep(b)
  assert.equal((await writes(3)).length, 3)
  await keeper.close()
})

test('LastGoodConfigWriter flushes the latest configuration when closed during the write delay', async () => {
  const { keeper, writes } = rig(systemClock)
  const [a, b] = [validOf(pool('a', ['10.0.0.0/24'])), validOf(pool('b', ['10.0.0.0/24']))]
  keeper.keep(a)
  assert.deepEqual(await writes(1), [textOf(a)])
  keeper.keep(b)
  await keeper.close()
  keeper.forget()
  assert.deepEqual(await writes(2), [textOf(a), textOf(b)])
})

test('LastGoodConfigWriter writes nothing if the stored configuration is identical', async () => {
  const { api, keeper } = rig()
  const valid = validOf(pool('a', ['10.0.0.0/24']))
  const binaryData = { 'configuration.json.gz': gzipSync(textOf(valid)).toString('base64') }
  api.answers.push({ binaryData })
  keeper.keep(valid)
  await pause()
  assert.deepEqual(
    api.requests.map(({ method }) => method),
    ['GET'],
  )
  await keeper.close()
})

test('LastGoodConfigWriter logs a failed write once and retries it', async () => {
  const { api, keeper, writes, lines } = rig()
  api.answers.push(refused('unavailable'), refused('unavailable'))
  keeper.keep(validOf(peer('p', { password: 'hush' })))
  api.answers.push({}, refused('unavailable'))
  const written = await writes(2)
  assert.deepEqual([written.length, lines.length], [2, 1])
  assert.ok(!JSON.stringify(written).includes('hush'))
  assert.equal(api.requests[0]?.path, `/api/v1/namespaces/${NAMESPACE}/configmaps/metallb-last-valid`)
  await keeper.close()
})

const ANSWERS: [name: string, answers: ScriptedApi['answers'], requests: number][] = [
  ['the ConfigMap does not exist', [refused('notFound')], 1],
  ['reading the ConfigMap is forbidden', [refused('forbidden')], 1],
  ['the ConfigMap is corrupt', [{ binaryData: { 'configuration.json.gz': 'eA==' } }], 1],
  ['a retry after a transient error finds no ConfigMap', [refused('unavailable'), refused('notFound')], 2],
]
for (const [name, answers, requests] of ANSWERS) {
  test(`LastGoodConfigWriter.load returns null if ${name}`, async () => {
    const { api, keeper } = rig()
    api.answers.push(...answers)
    assert.equal(await keeper.load(), null)
    assert.equal(api.requests.length, requests)
  })
}
