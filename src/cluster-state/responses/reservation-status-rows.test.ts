// SPDX-License-Identifier: Apache-2.0
/** Tests how the CLI commands and the UI show retained and reserved addresses. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildStatusSources, startController } from '../../../test/framework/builders/diagnostics/controller.ts'
import { buildPoolObject } from '../../../test/framework/builders/model/kube-objects.ts'
import { MemoryApiServer } from '../../../test/framework/fake/memory-api-server.ts'
import { renderClusterStatus } from '../../cli/status/render.ts'
import { Controller } from '../../controller/controller.ts'
import { systemClock as clock } from '../../lib/clock.ts'
import { createLog } from '../../lib/log.ts'
import { listPoolAddresses } from '../../ui/pool-addresses.ts'
import { explainAddress } from './explain-objects.ts'
import { buildStatusResponse } from './status-and-doctor-responses.ts'

function buildReservation(name: string, sections: object) {
  const metadata = { name, namespace: 'metallb-system', labels: {}, annotations: {} }
  return { apiVersion: 'ipam.metallb.io/v1alpha1', kind: 'AddressReservation', metadata, ...sections }
}

test('status, explain address and the UI show retained addresses, reserved addresses and an invalid reservation', async () => {
  const api = new MemoryApiServer({ versioned: true })
  api.apply(
    buildPoolObject('p', ['192.0.2.1-192.0.2.3'], { retainFor: '1h' }),
    buildReservation('service.shop.web', {
      status: { addresses: ['192.0.2.1'], state: 'Retained', since: '2126-01-01T00:00:00Z', retainSeconds: 3600 },
    }),
    buildReservation('door', { spec: { pool: 'p', namespaces: ['edge'] } }),
    buildReservation('astray', { spec: { addresses: ['203.0.113.1'] } }),
  )
  const [client, common] = [
    api.createClient(),
    { log: createLog('none'), clock, namespace: 'metallb-system', classes: [] },
  ]
  const controller = new Controller({ ...common, source: client, sink: client, fillDefaults: true })
  await controller.start()
  await controller.stop()
  const sources = await buildStatusSources(controller)
  const status = await buildStatusResponse(sources)
  const [retained, reserved] = [
    'retained for shop/web until 2126-01-01 01:00:00 UTC',
    'reserved for namespace edge by AddressReservation door',
  ]

  const output = JSON.stringify(renderClusterStatus(status, { width: 200, paint: (_, text) => text }))
  for (const line of [`192.0.2.1 is ${retained}`, `192.0.2.2 is ${reserved}`, 'No pool can assign 203.0.113.1']) {
    assert.ok(output.includes(line), output)
  }
  assert.deepEqual(status.findings.find(({ code }) => code === 'invalidReservation')?.concerns, [
    'AddressReservation astray',
  ])
  assert.equal(
    explainAddress('192.0.2.1', { ...sources, status, history: { findEntries: () => [] } }).summary,
    `it is in pool p, and no Service has it. It is ${retained}`,
  )
  assert.deepEqual(
    listPoolAddresses(status).flatMap(({ used }) => used.map(({ address, users }) => `${address}: ${users}`)),
    [`192.0.2.1: ${retained}`, `192.0.2.2: ${reserved}`],
  )
})

test('status names both namespaces for which an address is reserved', async () => {
  const controller = await startController([
    buildPoolObject('p', ['192.0.2.1-192.0.2.3']),
    buildReservation('door', { spec: { pool: 'p', namespaces: ['edge', 'shop'] } }),
  ])
  await controller.stop()

  const { reservations } = await buildStatusResponse(await buildStatusSources(controller))

  assert.equal(reservations?.[0]?.description, 'reserved for namespaces edge and shop by AddressReservation door')
})
