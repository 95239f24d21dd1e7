// SPDX-License-Identifier: Apache-2.0
/** Tests a controller that starts while the configuration is invalid. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { core, NAMESPACE, node, peer, pool } from '../../../test/model/objects.ts'
import { MemoryObjects } from '../../../test/sim/memory-objects.ts'
import { systemClock } from '../../lib/clock.ts'
import { createLog } from '../../lib/log.ts'
import type { KubeObject } from '../../lib/object.ts'
import { supervise } from '../../lib/supervise.ts'
import type { Valid } from '../../model/compose.ts'
import { Configuration } from '../daemon/configuration.ts'
import { textOf } from '../daemon/last-valid.ts'
import { Controller } from './controller.ts'
import { holdingOf } from './holding.ts'

const service = (name: string): KubeObject =>
  core('Service', name, { spec: { type: 'LoadBalancer', ports: [{ port: 80 }] } }, { namespace: 'default' })
const LAN = pool('lan', ['192.0.2.0/24'])
const CLASH = pool('clash', ['192.0.2.128/25'])
const ODD = peer('odd', { bfdProfile: 'none' })

function validOf(...objects: KubeObject[]): string {
  const configuration = new Configuration(NAMESPACE)
  for (const object of objects) configuration.apply({ type: 'applied', object })
  configuration.reload()
  return textOf(configuration.valid)
}

function rig(...objects: KubeObject[]) {
  const api = new MemoryObjects()
  api.apply(...objects)
  const client = api.open()
  const answer = Promise.withResolvers<string | null>()
  const kept: string[] = []
  const controller = new Controller({
    source: client,
    sink: client,
    log: createLog('none'),
    clock: systemClock,
    namespace: NAMESPACE,
    classes: [],
    fillDefaults: true,
    standby: true,
    keeper: { load: () => answer.promise, keep: (valid: Valid) => void kept.push(textOf(valid)), forget: () => {} },
  })
  const stateOf = (name: string) => {
    const object = api.objects.get(`Service/default/${name}`)
    const { ips, condition } = object ? holdingOf(object) : { ips: [], condition: null }
    return ips.join() || (condition?.reason ?? 'undecided')
  }
  return { api, controller, kept, stateOf, answer: answer.resolve }
}

test('Controller with invalid pools waits for the last known good configuration and then allocates from it', async () => {
  const { api, controller, kept, stateOf, answer } = rig(LAN, CLASH, service('web'))
  supervise('starting', controller.start())
  const leading = controller.lead()
  await new Promise((resolve) => setTimeout(resolve, 20))
  assert.deepEqual([controller.leads, stateOf('web'), kept.length], [false, 'undecided', 0])
  answer(validOf(LAN))
  await leading
  await controller.settled()
  assert.equal(stateOf('web'), '192.0.2.0')
  assert.deepEqual(
    api.eventWrites.map(({ reason }) => reason),
    ['IPAllocated'],
  )
  assert.equal(kept.at(-1), validOf(LAN))
  await controller.stop()
})

test('Controller with invalid pools and no stored configuration reports notConfigured to pending Services', async () => {
  const { controller, stateOf, answer } = rig(LAN, CLASH, service('web'))
  answer(null)
  await controller.start()
  await controller.lead()
  await controller.settled()
  assert.equal(stateOf('web'), 'notConfigured')
  await controller.stop()
})

test('Controller keeps allocating despite an invalid BGPPeer and preserves the last known good BGP configuration', async () => {
  const { api, controller, kept, stateOf, answer } = rig(node('n1'), LAN, ODD, service('web'))
  answer(validOf(node('n1'), LAN, peer('odd', { peerPort: 1179 })))
  await controller.start()
  await controller.lead()
  api.apply(pool('more', ['198.51.100.0/24']))
  const asks = service('asks')
  api.apply({ ...asks, metadata: { ...asks.metadata, annotations: { 'metallb.io/address-pool': 'more' } } })
  await controller.settled()
  assert.deepEqual([stateOf('web'), stateOf('asks')], ['192.0.2.0', '198.51.100.0'])
  assert.match(kept.at(-1) ?? '', /"peerPort":1179/)
  await controller.stop()
})
