// SPDX-License-Identifier: Apache-2.0
/** Tests how the CLI commands and the UI show retained and reserved addresses. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { pool } from '../../../../test/model/objects.ts'
import { MemoryObjects } from '../../../../test/sim/memory-objects.ts'
import { systemClock as clock } from '../../../lib/clock.ts'
import { createLog } from '../../../lib/log.ts'
import { screenOf } from '../../cli/status/screen.ts'
import { blocksOf, heldAddresses } from '../../page/pool-cells.ts'
import { Controller } from '../controller.ts'
import { NO_CLUSTER } from './cluster-reader.ts'
import { explainAddress } from './explain-objects.ts'
import { statusOf } from './status.ts'

function object(name: string, sections: object) {
  const metadata = { name, namespace: 'metallb-system', labels: {}, annotations: {} }
  return { apiVersion: 'ipam.metallb.io/v1alpha1', kind: 'AddressReservation', metadata, ...sections }
}

test('status, explain address and the UI show retained addresses, reserved addresses and an invalid reservation', async () => {
  const api = new MemoryObjects({ versioned: true })
  api.apply(
    pool('p', ['192.0.2.1-192.0.2.3'], { keepFor: '1h' }),
    object('service.shop.web', {
      status: { addresses: ['192.0.2.1'], state: 'Kept', since: '2126-01-01T00:00:00Z', keepSeconds: 3600 },
    }),
    object('door', { spec: { pool: 'p', namespaces: ['edge'] } }),
    object('astray', { spec: { addresses: ['203.0.113.1'] } }),
  )
  const [client, common] = [api.open(), { log: createLog('none'), clock, namespace: 'metallb-system', classes: [] }]
  const controller = new Controller({ ...common, source: client, sink: client, fillDefaults: true })
  await controller.start()
  await controller.stop()
  const sources = { view: controller.view, cluster: NO_CLUSTER, leader: () => null, nowMs: 0 }
  const status = await statusOf(sources)
  const [kept, reserved] = [
    'kept for shop/web until 2126-01-01T01:00:00Z',
    'reserved for namespace edge by AddressReservation door',
  ]

  const screen = JSON.stringify(screenOf(status, { width: 200, paint: (_, text) => text }))
  for (const line of [`192.0.2.1 is ${kept}`, `192.0.2.2 is ${reserved}`, 'no pool hands out 203.0.113.1'])
    assert.ok(screen.includes(line), screen)
  assert.deepEqual(status.findings.find(({ code }) => code === 'invalidReservation')?.concerns, [
    'AddressReservation astray',
  ])
  assert.equal(
    explainAddress('192.0.2.1', { ...sources, status, history: { mentioning: () => [] } }).answer,
    `it is of pool p, and no Service has it; it is ${kept}`,
  )
  const cells = status.pools
    .flatMap((row) => blocksOf(row, heldAddresses(status.services, null, status.promised)))
    .flatMap((block) => block.cells)
  assert.deepEqual(
    cells.map(({ title }) => title),
    [`192.0.2.1: ${kept}`, `192.0.2.2: ${reserved}`, '192.0.2.3: free'],
  )
})
