// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../../../test/framework/fake/clock.ts'
import { PowerDnsZoneSyncer } from './powerdns-zone-syncer.ts'

const RECORD = { name: 'shop.example.com.', type: 'A', ttlSeconds: 10, contents: ['192.0.2.1'] }

for (const { name, closes, expectedWrites } of [
  { name: 'writes the records that a zone lacks', closes: false, expectedWrites: 1 },
  { name: 'writes nothing if it was closed while it read the zone', closes: true, expectedWrites: 0 },
]) {
  test(`PowerDnsZoneSyncer ${name}`, async ({ mock }) => {
    const clock = new SimClock()
    const write = mock.fn(async () => {})
    const readZone = async () => {
      if (closes) syncer.close()
      return []
    }
    const syncer: PowerDnsZoneSyncer = new PowerDnsZoneSyncer({
      server: { readZone, getSerial: async () => 1, createZone: write, patchZone: write },
      buildSoa: () => RECORD,
      clock,
      random: () => 0,
    })
    syncer.set('example.com', { sets: [RECORD], preservedNames: new Set() })
    await clock.advance(1)
    assert.equal(write.mock.callCount(), expectedWrites)
  })
}
