// SPDX-License-Identifier: Apache-2.0
/**
 * Tests which BGP passwords a new speaker gets while the BGP configuration has an error. A real controller copies the
 * passwords and saves the last valid configuration, and the speaker's configuration is built from these two.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Controller } from '../../src/controller/controller.ts'
import { BgpPasswordCopier } from '../../src/controller/secrets/bgp-password-copier.ts'
import { ConfigStore } from '../../src/daemon/config-store.ts'
import { serializeLastGoodConfig } from '../../src/daemon/last-good-config-codec.ts'
import type { KubeRequest } from '../../src/kube/api.ts'
import { buildObjectKey, type KubeObject } from '../../src/lib/kube-object.ts'
import { createLog } from '../../src/lib/log.ts'
import { runToCompletion } from '../../src/lib/steps.ts'
import { asRecord } from '../../src/lib/unstructured.ts'
import type { LastGoodConfig } from '../../src/model/config/merge-last-good.ts'
import { BGP_PASSWORDS_SECRET_NAME, parseBgpPasswordsSecret } from '../../src/model/peer/bgp-passwords-secret.ts'
import { BgpPasswordSource } from '../../src/speaker/bgp/password-source.ts'
import {
  buildBgpAdvertisement,
  buildCoreObject,
  buildHostnameSelector,
  buildNodeObject,
  buildPeerObject,
  buildPoolObject,
  NAMESPACE,
} from '../framework/builders/model/kube-objects.ts'
import { SimClock } from '../framework/fake/clock.ts'
import { MemoryApiServer } from '../framework/fake/memory-api-server.ts'
import { ScriptedKubeApi } from '../framework/fake/scripted-api.ts'

const COPY_KEY = buildObjectKey('Secret', NAMESPACE, BGP_PASSWORDS_SECRET_NAME)

/** Builds a Secret from plain-text values. */
function buildSecret(name: string, values: Readonly<Record<string, string>>, type = 'Opaque'): KubeObject {
  const data = Object.fromEntries(Object.entries(values).map(([key, value]) => [key, btoa(value)]))
  return buildCoreObject('Secret', name, { type, data })
}

const buildLeftPeer = (passwordSecret: object, fields: object = {}) =>
  buildPeerObject('left', { peerAddress: '10.0.0.1', passwordSecret, ...fields })
const buildRightPeer = (passwordSecret: object) => buildPeerObject('right', { peerAddress: '10.0.0.2', passwordSecret })

/** Applies the copier's requests to the Secret with the copied passwords. */
class PasswordCopyApi extends ScriptedKubeApi {
  readonly #server: MemoryApiServer

  constructor(server: MemoryApiServer) {
    super()
    this.#server = server
  }

  override async request({ body }: KubeRequest): Promise<unknown> {
    const merged = { ...asRecord(this.#server.objects.get(COPY_KEY)?.data), ...asRecord(asRecord(body)['data']) }
    const data = Object.fromEntries(Object.entries(merged).filter(([, value]) => value !== null))
    this.#server.put(buildCoreObject('Secret', BGP_PASSWORDS_SECRET_NAME, { data }))
    return {}
  }
}

/** A cluster with a controller, two nodes, and two routers that each have a password. */
class Cluster {
  readonly #server = new MemoryApiServer({ versioned: true })
  readonly #clock = new SimClock()
  #controller: Controller | null = null
  #savedConfig = ''

  static async start(): Promise<Cluster> {
    const cluster = new Cluster()
    await cluster.apply(
      buildNodeObject('n1'),
      buildNodeObject('n2'),
      buildPoolObject('lan', ['192.0.2.0/24']),
      buildBgpAdvertisement('all', { peers: ['left', 'right'] }),
      buildSecret('left', { password: 'left-old', next: 'left-next' }),
      buildSecret('right', { password: 'right-old' }),
      buildLeftPeer({ name: 'left' }),
      buildRightPeer({ name: 'right' }),
    )
    await cluster.replaceController()
    return cluster
  }

  async apply(...objects: readonly KubeObject[]): Promise<void> {
    for (const object of objects) this.#server.put(object)
    await this.#settle()
  }

  async deleteSecrets(...names: readonly string[]): Promise<void> {
    for (const name of names) this.#server.delete('Secret', NAMESPACE, name)
    await this.#settle()
  }

  async replaceController(): Promise<void> {
    await this.#controller?.stop()

    const deps = { namespace: NAMESPACE, clock: this.#clock, log: createLog('none') }
    const client = this.#server.createClient()
    const copier = new BgpPasswordCopier(client, {
      ...deps,
      api: new PasswordCopyApi(this.#server),
      mayWrite: () => true,
    })
    const lastGoodWriter = {
      // The copier gets its turn while the new controller does not know the last valid configuration yet.
      load: () => this.#clock.advance(1000).then(() => this.#savedConfig),
      save: (config: LastGoodConfig) => {
        this.#savedConfig = runToCompletion(serializeLastGoodConfig(config))
        copier.setLastGoodConfig(config)
      },
      reset: () => {},
    }
    const options = { ...deps, source: copier, sink: client, lastGoodWriter, classes: [], fillDefaults: true }
    this.#controller = new Controller({ ...options, standby: true })

    await this.#controller.start()
    await this.#controller.startLeading()
    await this.#settle()
  }

  /**
   * Returns the password of each BGPPeer with which a new speaker on the node n1 would start a session. Asserts that
   * the speaker would miss only the `lostPeer`, which keeps it from being ready.
   */
  async readSessionsOfNewSpeaker(lostPeer: string | null = null): Promise<Record<string, string | null>> {
    const store = new ConfigStore(NAMESPACE)
    const readable = new MemoryApiServer()
    for (const [key, object] of this.#server.objects) {
      if (object.kind !== 'Secret' || key === COPY_KEY) readable.put(object)
    }
    await new BgpPasswordSource(readable.createClient(), this.#clock).start({
      onEvents: (events) => {
        for (const event of events) store.apply(event)
      },
      onProblems: () => {},
    })

    store.reload()
    if (store.getBlockingError({ node: 'n1' }) !== null) store.restoreLastGood(this.#savedConfig)
    const peers = store.reload()?.peers.filter(({ nodes }) => nodes.has('n1')) ?? []
    assert.equal(store.getBlockingError({ node: 'n1' }), null)
    assert.equal(store.findLostPeer('n1'), lostPeer)
    return Object.fromEntries(peers.map(({ name, password }) => [name, password]))
  }

  /** Returns all passwords that speakers can read, in alphabetical order. */
  listCopiedPasswords(): string[] {
    const copy = this.#server.objects.get(COPY_KEY)
    assert.ok(copy)
    const values = parseBgpPasswordsSecret(copy).flatMap(({ object }) => Object.values(asRecord(object.data)))
    return values.flatMap((value) => atob(String(value)) || []).toSorted()
  }

  async #settle(): Promise<void> {
    await this.#controller?.idle()
    await this.#clock.advance(1000)
    await this.#controller?.idle()
    await this.#clock.advance(1000)
  }
}

/** Edits after which the last valid configuration is the first one. */
const MISTAKES: Readonly<Record<string, (cluster: Cluster) => Promise<void>>> = {
  'names a missing Secret': (cluster) => cluster.apply(buildLeftPeer({ name: 'new' })),
  'names a Secret without the key': (cluster) =>
    cluster.apply(buildSecret('new', { typo: 'left-new' }), buildLeftPeer({ name: 'new' })),
  'names a Secret of the wrong type': (cluster) =>
    cluster.apply(buildSecret('new', { password: 'left-new' }, 'kubernetes.io/tls'), buildLeftPeer({ name: 'new' })),
  'gets too long a password in its Secret': (cluster) =>
    cluster.apply(buildSecret('left', { password: 'x'.repeat(81) })),
  'names a missing key': (cluster) => cluster.apply(buildLeftPeer({ name: 'left', key: 'typo' })),
  'names a usable Secret and a missing BFDProfile': (cluster) =>
    cluster.apply(buildSecret('new', { password: 'left-new' }), buildLeftPeer({ name: 'new' }, { bfdProfile: 'none' })),
  'names another key and a missing BFDProfile': (cluster) =>
    cluster.apply(buildLeftPeer({ name: 'left', key: 'next' }, { bfdProfile: 'none' })),
  'loses its Secret': (cluster) => cluster.deleteSecrets('left'),
  'names a missing Secret, and the old one is deleted': async (cluster) => {
    await cluster.apply(buildLeftPeer({ name: 'new' }))
    await cluster.deleteSecrets('left')
  },
  'loses its Secret, and then names a missing one': async (cluster) => {
    await cluster.deleteSecrets('left')
    await cluster.apply(buildLeftPeer({ name: 'new' }))
  },
  'names two missing Secrets in turn': async (cluster) => {
    await cluster.apply(buildLeftPeer({ name: 'new' }))
    await cluster.apply(buildLeftPeer({ name: 'newer' }))
  },
  'names a missing Secret, and another BGPPeer moves to a usable one': async (cluster) => {
    await cluster.apply(buildLeftPeer({ name: 'new' }))
    await cluster.apply(buildSecret('other', { password: 'right-new' }), buildRightPeer({ name: 'other' }))
    await cluster.deleteSecrets('left', 'right')
  },
  'names a missing Secret, and the copied passwords are deleted': async (cluster) => {
    await cluster.apply(buildLeftPeer({ name: 'new' }))
    await cluster.deleteSecrets(BGP_PASSWORDS_SECRET_NAME)
  },
}

for (const [name, makeMistake] of Object.entries(MISTAKES)) {
  test(`new speakers and controllers keep the last valid passwords when a BGPPeer ${name}`, async () => {
    const cluster = await Cluster.start()
    const expected = { left: 'left-old', right: 'right-old' }

    await makeMistake(cluster)
    assert.deepEqual(await cluster.readSessionsOfNewSpeaker(), expected)

    for (const controller of ['second', 'third']) {
      await cluster.replaceController()
      assert.deepEqual(await cluster.readSessionsOfNewSpeaker(), expected, `under the ${controller} controller`)
    }
  })
}

test('new speakers and controllers keep a password that was only ever valid beside an error on another node', async () => {
  const cluster = await Cluster.start()
  const nodeSelectors = [buildHostnameSelector('n2')]
  await cluster.apply(buildPeerObject('far', { peerAddress: '10.0.0.3', nodeSelectors, bfdProfile: 'none' }))
  await cluster.apply(buildSecret('new', { password: 'left-new' }), buildLeftPeer({ name: 'new' }))

  await cluster.apply(buildLeftPeer({ name: 'missing' }))
  await cluster.deleteSecrets('new')
  await cluster.replaceController()

  assert.deepEqual(await cluster.readSessionsOfNewSpeaker(), { left: 'left-new', right: 'right-old' })
})

const LOSSES: Readonly<Record<string, (cluster: Cluster) => Promise<void>>> = {
  'its Secret and from the copy': async (cluster) => {
    await cluster.apply(buildLeftPeer({ name: 'new' }))
    await cluster.deleteSecrets('left', BGP_PASSWORDS_SECRET_NAME)
  },
  'spec.password': async (cluster) => {
    await cluster.apply(buildPeerObject('left', { peerAddress: '10.0.0.1', password: 'inline' }))
    await cluster.apply(buildLeftPeer({ name: 'new' }))
  },
}

for (const [name, losePassword] of Object.entries(LOSSES)) {
  test(`a password that is gone from ${name} costs only its own session, and halts a rollout until it is fixed`, async () => {
    const cluster = await Cluster.start()
    await losePassword(cluster)

    // Each controller restores the last valid configuration and saves it again.
    for (let controllers = 0; controllers < 3; controllers++) {
      assert.deepEqual(await cluster.readSessionsOfNewSpeaker('left'), { right: 'right-old' })
      await cluster.replaceController()
    }

    await cluster.apply(buildSecret('new', { password: 'left-new' }))
    assert.deepEqual(await cluster.readSessionsOfNewSpeaker(), { left: 'left-new', right: 'right-old' })
  })
}

test('a new BGPPeer whose Secret is missing does not halt a rollout, because no speaker had its session', async () => {
  const cluster = await Cluster.start()
  await cluster.apply(buildPeerObject('third', { peerAddress: '10.0.0.3', passwordSecret: { name: 'none' } }))

  assert.deepEqual(await cluster.readSessionsOfNewSpeaker(), { left: 'left-old', right: 'right-old' })
})

test('the controller removes the copy of an old password once the new Secret is usable', async () => {
  const cluster = await Cluster.start()
  await cluster.apply(buildLeftPeer({ name: 'new' }))

  await cluster.apply(buildSecret('new', { password: 'left-new' }))

  assert.deepEqual(await cluster.readSessionsOfNewSpeaker(), { left: 'left-new', right: 'right-old' })
  assert.deepEqual(cluster.listCopiedPasswords(), ['left-new', 'right-old'])
})

test('the copied passwords do not accumulate while an error lasts', async () => {
  const cluster = await Cluster.start()
  await cluster.apply(buildLeftPeer({ name: 'left', key: 'typo' }))

  for (const name of ['a', 'b', 'c']) {
    await cluster.apply(buildSecret(name, { password: `secret-${name}` }), buildRightPeer({ name }))
    const secret = buildSecret('left', { password: 'left-old', [name]: `key-${name}` })
    await cluster.apply(secret, buildRightPeer({ name: 'left', key: name }))
  }

  assert.deepEqual(cluster.listCopiedPasswords(), ['key-c', 'left-old', 'right-old'])
})
