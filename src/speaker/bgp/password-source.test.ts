// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildCoreObject,
  buildPeerObject,
  buildPoolObject,
} from '../../../test/framework/builders/model/kube-objects.ts'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import { MemoryApiServer } from '../../../test/framework/fake/memory-api-server.ts'
import type { KubeObject } from '../../lib/kube-object.ts'
import { BGP_PASSWORDS_SECRET_NAME, buildBgpPasswordsSecretData } from '../../model/peer/bgp-passwords-secret.ts'
import { BgpPasswordSource } from './password-source.ts'

const makeSecret = (name: string, password = 'x') =>
  buildCoreObject('Secret', name, { type: 'Opaque', data: { password } })
const makePeer = (name: string, fields: object = {}) => buildPeerObject('tor', { passwordSecret: { name }, ...fields })

/**
 * Builds the aggregated password Secret for peers that reference these Secrets. The Secrets in `missing` do not exist.
 */
function makePasswordCopy(secrets: readonly KubeObject[], missing: readonly string[] = []): KubeObject {
  const names = [...secrets.map(({ metadata }) => metadata.name), ...missing]
  const find = (name: string) => secrets.find(({ metadata }) => metadata.name === name)
  return buildCoreObject('Secret', BGP_PASSWORDS_SECRET_NAME, {
    data: buildBgpPasswordsSecretData(
      names.map((name) => makePeer(name)),
      find,
    ),
  })
}

async function listen(...objects: readonly KubeObject[]) {
  const api = new MemoryApiServer()
  for (const object of objects) api.put(object)
  const clock = new SimClock()
  const source = new BgpPasswordSource(api.createClient(), clock)
  const batches: string[][] = []
  await source.start({
    onEvents: (events) => {
      const descriptions = events.map(({ type, object: { kind, metadata, ...sections } }) => {
        const state = sections['awaited'] === true ? ' awaited' : ''
        return `${type} ${kind}/${metadata.name}${state}`
      })
      if (descriptions.length > 0) batches.push(descriptions)
    },
    onProblems: () => {},
  })
  return { api, clock, source, takeBatches: () => batches.splice(0) }
}

test('BgpPasswordSource delivers the unpacked password Secrets before the BGPPeers that use them, and hides the Secret that bundles them', async () => {
  const { api, takeBatches } = await listen(
    makePeer('a'),
    buildPoolObject('p', ['192.0.2.0/24']),
    makePasswordCopy([makeSecret('a')], ['b']),
  )
  assert.deepEqual(takeBatches(), [
    ['applied IPAddressPool/p', 'applied Secret/a', 'deleted Secret/b', 'applied BGPPeer/tor'],
  ])
  api.put(makePasswordCopy([makeSecret('a', 'y')]))
  assert.deepEqual(takeBatches(), [['applied Secret/a']])
})

test('BgpPasswordSource defers a new BGPPeer until its password arrives', async () => {
  const { api, clock, takeBatches } = await listen(makePasswordCopy([makeSecret('a')]))
  takeBatches()
  api.put(makePeer('b'))
  api.put(makePeer('b', { peerPort: 1790 }))
  await clock.advance(4500)
  assert.deepEqual(takeBatches(), [])
  api.put(makePasswordCopy([makeSecret('a'), makeSecret('b')]))
  assert.deepEqual(takeBatches(), [['applied Secret/a', 'applied Secret/b', 'applied BGPPeer/tor']])
  await clock.advance(5000)
  assert.deepEqual(takeBatches(), [])
})

test('BgpPasswordSource passes a BGPPeer on with its Secret marked as pending if the password has not arrived after 5 s', async () => {
  const { api, clock, takeBatches } = await listen(makePasswordCopy([makeSecret('a')]))
  takeBatches()
  api.put(makePeer('b'))
  await clock.advance(5000)
  assert.deepEqual(takeBatches(), [['applied Secret/b awaited', 'applied BGPPeer/tor']])
  api.put(makePasswordCopy([makeSecret('b')]))
  assert.deepEqual(takeBatches(), [['applied Secret/b']])
})

test('BgpPasswordSource does not delay BGPPeers at startup if the Secret with the copied passwords is missing', async () => {
  const { takeBatches } = await listen(makePeer('a'), buildPoolObject('p', ['192.0.2.0/24']))
  assert.deepEqual(takeBatches(), [['applied IPAddressPool/p', 'applied Secret/a awaited', 'applied BGPPeer/tor']])
})

test('BgpPasswordSource keeps known BGP passwords when the Secret with their copies is deleted or emptied', async () => {
  const { api, clock, takeBatches } = await listen(makePeer('a'), makePasswordCopy([makeSecret('a')]))
  takeBatches()
  api.delete('Secret', 'metallb-system', BGP_PASSWORDS_SECRET_NAME)
  api.put(makePasswordCopy([]))
  await clock.advance(5000)
  assert.deepEqual(takeBatches(), [])
})

test('BgpPasswordSource passes on only the deletion of a BGPPeer that is deleted while it waits for its password', async () => {
  const { api, clock, takeBatches } = await listen(makePasswordCopy([]))
  api.put(makePeer('b'))
  api.delete('BGPPeer', 'metallb-system', 'tor')
  await clock.advance(5000)
  assert.deepEqual(takeBatches(), [['deleted BGPPeer/tor']])
})
