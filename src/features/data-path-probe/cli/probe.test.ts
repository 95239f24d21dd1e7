// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LiveApiError } from '../../../cli/live/client.ts'
import { describeOnDemandProbes, probeDataPaths } from './probe.ts'

test('probeDataPaths keeps the results of the other speakers if one fails or sends an invalid response', async () => {
  const { results, errors } = await probeDataPaths({
    nodes: ['a', 'b', 'c'],
    request: (node) =>
      node === 'a'
        ? Promise.reject(new LiveApiError({ code: 'relayFailed' }, 'a does not respond'))
        : Promise.resolve(node === 'b' ? 'nonsense' : { results: [] }),
  })
  assert.deepEqual([...results.keys()], ['c'])
  assert.deepEqual(errors, ['--probe failed: a does not respond; the speaker on node b sent an invalid response'])
})

test('probeDataPaths asks at most 32 speakers, and says what it left out', async () => {
  const nodes = Array.from({ length: 40 }, (_, at) => `node-${at}`)
  const { results, notChecked } = await probeDataPaths({
    nodes,
    request: () => Promise.resolve({ results: [], omitted: 1 }),
  })
  assert.equal(results.size, 32)
  assert.match(notChecked.join('\n'), /^32 more data paths, .*\nthe data paths of 8 more speakers, /)
})

test('probeDataPaths reports a failure that the speaker could not confirm in time as an error', async () => {
  const target = { service: 'shop/web', address: '192.0.2.1', port: 80, protocol: 'layer2', node: 'b' }
  const { errors } = await probeDataPaths({
    nodes: ['a'],
    request: () => Promise.resolve({ results: [{ ...target, outcome: 'pending' }] }),
  })
  assert.match(errors.join(), /probes of shop\/web did not connect/)
})

test('describeOnDemandProbes names the first paths that connected, and returns null if none did', () => {
  const path = { address: '10.0.0.1', port: 80, protocol: 'layer2', node: 'b', probedAtMs: 1 } as const
  const reached = ['a', 'b', 'c', 'd'].map((name) => ({ ...path, service: `ns/${name}`, outcome: 'ok' }) as const)
  const pending = { ...path, service: 'ns/0', outcome: 'pending' } as const
  assert.match(
    describeOnDemandProbes({ results: new Map([['a', [pending, ...reached]]]) }) ?? '',
    /^--probe reached ns\/a \(10\.0\.0\.1 port 80\) from a through b; ns\/b .*; ns\/c .*; 1 more$/,
  )
  assert.equal(describeOnDemandProbes({ results: new Map([['a', [pending]]]) }), null)
})
