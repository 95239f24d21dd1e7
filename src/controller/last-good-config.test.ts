// SPDX-License-Identifier: Apache-2.0
/** Tests a controller that starts while the configuration is invalid. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import {
  buildCoreObject,
  buildNodeObject,
  buildPeerObject,
  buildPoolObject,
  NAMESPACE,
} from '../../test/framework/builders/model/kube-objects.ts'
import { MemoryApiServer } from '../../test/framework/fake/memory-api-server.ts'
import { ConfigStore } from '../daemon/config-store.ts'
import { serializeLastGoodConfig } from '../daemon/last-good-config-codec.ts'
import { parseServiceStatus } from '../ipam/service-status.ts'
import { runInBackground } from '../lib/background-task.ts'
import { systemClock } from '../lib/clock.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import { createLog } from '../lib/log.ts'
import { runToCompletion } from '../lib/steps.ts'
import type { LastGoodConfig } from '../model/config/merge-last-good.ts'
import { Controller } from './controller.ts'

const buildService = (name: string): KubeObject =>
  buildCoreObject('Service', name, { spec: { type: 'LoadBalancer', ports: [{ port: 80 }] } }, { namespace: 'default' })
const LAN = buildPoolObject('lan', ['192.0.2.0/24'])
const OVERLAPPING = buildPoolObject('overlapping', ['192.0.2.128/25'])
const INVALID_PEER = buildPeerObject('odd', { bfdProfile: 'none' })

function serializeLastGood(...objects: KubeObject[]): string {
  const configuration = new ConfigStore(NAMESPACE)
  for (const object of objects) configuration.apply({ type: 'applied', object })
  configuration.reload()
  return runToCompletion(serializeLastGoodConfig(configuration.lastGood))
}

function createFixture(...objects: KubeObject[]) {
  const api = new MemoryApiServer()
  api.apply(...objects)
  const client = api.createClient()
  const resolveLoad = Promise.withResolvers<string | null>()
  const saved: string[] = []
  const controller = new Controller({
    source: client,
    sink: client,
    log: createLog('none'),
    clock: systemClock,
    namespace: NAMESPACE,
    classes: [],
    fillDefaults: true,
    standby: true,
    lastGoodWriter: {
      load: () => resolveLoad.promise,
      save: (valid: LastGoodConfig) => void saved.push(runToCompletion(serializeLastGoodConfig(valid))),
      reset: () => {},
    },
  })
  const getState = (name: string) => {
    const object = api.objects.get(`Service/default/${name}`)
    const { ips, condition } = object ? parseServiceStatus(object) : { ips: [], condition: null }
    return ips.join() || (condition?.reason ?? 'undecided')
  }
  return { api, controller, saved, getState, resolveLoad: resolveLoad.resolve }
}

test('Controller with invalid pools waits for the last known good configuration and then allocates from it', async () => {
  const { api, controller, saved, getState, resolveLoad } = createFixture(LAN, OVERLAPPING, buildService('web'))
  runInBackground('starting', controller.start())
  const leading = controller.startLeading()
  await sleep(20)
  assert.deepEqual([controller.isLeader, getState('web'), saved.length], [false, 'undecided', 0])
  resolveLoad(serializeLastGood(LAN))
  await leading
  await controller.idle()
  assert.equal(getState('web'), '192.0.2.0')
  assert.deepEqual(
    api.eventWrites.map(({ reason }) => reason),
    ['IPAllocated'],
  )
  assert.equal(saved.at(-1), serializeLastGood(LAN))
  await controller.stop()
})

test('Controller with invalid pools and no stored configuration reports notConfigured to pending Services', async () => {
  const { controller, getState, resolveLoad } = createFixture(LAN, OVERLAPPING, buildService('web'))
  resolveLoad(null)
  await controller.start()
  await controller.startLeading()
  await controller.idle()
  assert.equal(getState('web'), 'notConfigured')
  await controller.stop()
})

test('Controller keeps allocating despite an invalid BGPPeer and preserves the last known good BGP configuration', async () => {
  const { api, controller, saved, getState, resolveLoad } = createFixture(
    buildNodeObject('n1'),
    LAN,
    INVALID_PEER,
    buildService('web'),
  )
  resolveLoad(serializeLastGood(buildNodeObject('n1'), LAN, buildPeerObject('odd', { peerPort: 1179 })))
  await controller.start()
  await controller.startLeading()
  api.apply(buildPoolObject('more', ['198.51.100.0/24']))
  const requester = buildService('asks')
  api.apply({ ...requester, metadata: { ...requester.metadata, annotations: { 'metallb.io/address-pool': 'more' } } })
  await controller.idle()
  assert.deepEqual([getState('web'), getState('asks')], ['192.0.2.0', '198.51.100.0'])
  assert.match(saved.at(-1) ?? '', /"peerPort":1179/)
  await controller.stop()
})
