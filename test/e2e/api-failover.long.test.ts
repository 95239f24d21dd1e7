// SPDX-License-Identifier: Apache-2.0
/** Runs each scenario once, on the owner of the VIP. The clients must recover; benchmark.ts checks how quickly. */
import '../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { before, test } from 'node:test'
import { disableChecksumOffload } from '../framework/netns/checksum-offload.ts'
import { formatMeasurement } from './api-failover/client.ts'
import { type ApiFailoverFixture, createApiFailoverFixture } from './api-failover/fixture.ts'
import { SCENARIOS } from './api-failover/scenarios.ts'

let fixture: ApiFailoverFixture

before(async () => {
  fixture = await createApiFailoverFixture()
  await disableChecksumOffload()
  await fixture.ensureApiServers({ shutdownDelaySeconds: 5 })
})

for (const [position, { name, allowsFailedRequests, measure }] of SCENARIOS.entries()) {
  test(`the API stays reachable through the VIP: ${name}`, async (t) => {
    const proxyMode = position % 2 === 0 ? 'nftables' : 'iptables'
    const measurement = await measure({ fixture, balancer: fixture.speakers.IPv4, proxyMode, index: 0 })
    t.diagnostic(`measured: ${name}: ${formatMeasurement(measurement)}`)
    if (!allowsFailedRequests) assert.deepEqual(measurement.failures, [])
  })
}
