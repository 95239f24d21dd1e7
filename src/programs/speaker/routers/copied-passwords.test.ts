// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { core, peer, pool } from '../../../../test/model/objects.ts'
import { SimClock } from '../../../../test/sim/clock.ts'
import { MemoryObjects } from '../../../../test/sim/memory-objects.ts'
import type { KubeObject } from '../../../lib/object.ts'
import { copyPasswords, PASSWORDS } from '../../../model/password-copy.ts'
import { CopiedPasswords } from './copied-passwords.ts'

const secret = (name: string, password = 'x') => core('Secret', name, { type: 'Opaque', data: { password } })
const tor = (name: string, fields: object = {}) => peer('tor', { passwordSecret: { name }, ...fields })

/**
 * Builds the aggregated password Secret for peers that reference these Secrets. The Secrets in `missing` do not exist.
 */
function copy(secrets: readonly KubeObject[], missing: readonly string[] = []): KubeObject {
  const names = [...secrets.map(({ metadata }) => metadata.name), ...missing]
  const find = (name: string) => secrets.find(({ metadata }) => metadata.name === name)
  return core('Secret', PASSWORDS, {
    data: copyPasswords(
      names.map((name) => tor(name)),
      find,
    ),
  })
}

async function listen(...objects: readonly KubeObject[]) {
  const api = new MemoryObjects()
  for (const object of objects) api.put(object)
  const clock = new SimClock()
  const source = new CopiedPasswords(api.open(), clock)
  const batches: string[][] = []
  await source.start({
    onEvents: (events) => {
      const words = events.map(({ type, object: { kind, metadata, ...sections } }) => {
        const state = sections['awaited'] === true ? ' awaited' : ''
        return `${type} ${kind}/${metadata.name}${state}`
      })
      if (words.length > 0) batches.push(words)
    },
    onProblems: () => {},
  })
  return { api, clock, source, take: () => batches.splice(0) }
}

test('BgpPasswordSource delivers the copied Secrets before the BGPPeers that reference them and hides the copy', async () => {
  const { api, take } = await listen(tor('a'), pool('p', ['192.0.2.0/24']), copy([secret('a')], ['b']))
  assert.deepEqual(take(), [['applied IPAddressPool/p', 'applied Secret/a', 'deleted Secret/b', 'applied BGPPeer/tor']])
  api.put(copy([secret('a', 'y')]))
  assert.deepEqual(take(), [['applied Secret/a']])
})

test('BgpPasswordSource defers a new BGPPeer until its password arrives', async () => {
  const { api, clock, take } = await listen(copy([secret('a')]))
  take()
  api.put(tor('b'))
  api.put(tor('b', { peerPort: 1790 }))
  await clock.advance(1000)
  assert.deepEqual(take(), [])
  api.put(copy([secret('a'), secret('b')]))
  assert.deepEqual(take(), [['applied Secret/a', 'applied Secret/b', 'applied BGPPeer/tor']])
  await clock.advance(5000)
  assert.deepEqual(take(), [])
})

test('BgpPasswordSource delivers a BGPPeer with a pending Secret if its password has not arrived after 2 s', async () => {
  const { api, clock, take } = await listen(copy([secret('a')]))
  take()
  api.put(tor('b'))
  await clock.advance(2000)
  assert.deepEqual(take(), [['applied Secret/b awaited', 'applied BGPPeer/tor']])
  api.put(copy([secret('b')]))
  assert.deepEqual(take(), [['applied Secret/b']])
})

test('BgpPasswordSource does not defer BGPPeers at startup if the password copy is missing', async () => {
  const { take } = await listen(tor('a'), pool('p', ['192.0.2.0/24']))
  assert.deepEqual(take(), [['applied IPAddressPool/p', 'applied Secret/a awaited', 'applied BGPPeer/tor']])
})

test('BgpPasswordSource keeps known passwords when the copy is deleted or emptied', async () => {
  const { api, clock, take } = await listen(tor('a'), copy([secret('a')]))
  take()
  api.delete('Secret', 'metallb-system', PASSWORDS)
  api.put(copy([]))
  await clock.advance(5000)
  assert.deepEqual(take(), [])
})

test('BgpPasswordSource delivers only the deletion of a BGPPeer that is deleted while deferred', async () => {
  const { api, clock, take } = await listen(copy([]))
  api.put(tor('b'))
  api.delete('BGPPeer', 'metallb-system', 'tor')
  await clock.advance(5000)
  assert.deepEqual(take(), [['deleted BGPPeer/tor']])
})
