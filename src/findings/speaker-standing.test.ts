// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildStanding } from '../../test/framework/builders/diagnostics/standings.ts'
import { parseConfigurationState } from '../model/configuration-state.ts'
import { buildStandingStatus, parseStandings } from './speaker-standing.ts'

function parse(standing: unknown) {
  return parseStandings([parseConfigurationState({ metadata: { name: 'speaker-a' }, status: { standing } })]).get('a')
}

test('a standing keeps what ranks the node', () => {
  const standing = buildStanding({ drained: true, bootDelayEndMs: 5 }, { ignoreExcludeLabel: false })

  assert.deepEqual(parse(buildStandingStatus(standing)), standing)
})

test('a standing without a memberlist keeps the flags', () => {
  const standing = buildStanding({}, { metadata: null, drainOnCordon: true })

  assert.deepEqual(parse(buildStandingStatus(standing)), standing)
})

test('buildStandingStatus omits the secret instance ID, and what changes without affecting a rank', () => {
  const unranked = { instanceId: '0123456789abcdef', macs: ['02:00:00:00:00:01'], mtu: 9000, bfdPort: 7947 }
  const standing = buildStanding({ ...unranked, reachableGateways: new Set(['192.0.2.1']) })

  assert.deepEqual(buildStandingStatus(standing), buildStandingStatus(buildStanding()))
})

const FLAGS = { drainOnCordon: false, prefersReady: true }
for (const { name, standing } of [
  { name: 'a missing standing', standing: undefined },
  { name: 'text in place of the object', standing: 'drained' },
  { name: 'metadata of another program', standing: { ...FLAGS, metadata: 'AAAA' } },
  { name: 'truncated metadata', standing: { ...FLAGS, metadata: 'TWIBAQAF' } },
  { name: 'a number in place of the metadata', standing: { ...FLAGS, metadata: 7 } },
]) {
  test(`parseStandings has no entry for ${name}`, () => {
    assert.equal(parse(standing), undefined)
  })
}
