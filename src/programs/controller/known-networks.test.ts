// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../test/sim/clock.ts'
import { KnownNetworks, LINGER_MS, MAX_TOTAL_INTERFACE_ADDRESSES, MOST_TELLERS } from './known-networks.ts'

function rig() {
  const clock = new SimClock()
  const known = new KnownNetworks({ namespace: 'ours', clock, onChange: () => {} })
  const tell = (type: 'applied' | 'deleted', status: object, name = 'speaker-a') => {
    const metadata = { name, namespace: 'ours', labels: {}, annotations: {} }
    known.take({ type, object: { apiVersion: 'metallb.io/v1beta1', kind: 'ConfigurationState', metadata, status } })
  }
  return { clock, known, tell, taken: () => [...known.taken(null).keys()] }
}

test('NodeNetworkIndex remembers a network for a while after its report is deleted, but not an external host', async () => {
  const { clock, tell, taken } = rig()
  const strangers = [{ address: '192.0.2.9', mac: '02:00:00:00:00:09' }]
  tell('applied', { networks: [{ prefix: '192.0.2.0/24', gateways: ['192.0.2.1'] }], externalHosts: strangers })
  assert.deepEqual(taken(), ['192.0.2.1', '192.0.2.0', '192.0.2.255', '192.0.2.9'])
  tell('deleted', {})
  assert.deepEqual(taken(), ['192.0.2.1', '192.0.2.0', '192.0.2.255'])
  await clock.advance(LINGER_MS)
  assert.deepEqual(taken(), [])
})

test('NodeNetworkIndex bounds the number of reports from a compromised speaker', () => {
  const { tell, taken } = rig()
  for (let at = 0; at < 2 * MOST_TELLERS; at++) {
    const first = `10.${at >> 8}.${at & 255}.0`
    tell('applied', { networks: [{ prefix: `${first}/24`, gateways: [first] }] }, `speaker-${at}`)
    if (at % 2 === 0) tell('deleted', {}, `speaker-${at}`)
  }
  assert.equal(taken().length, 2 * MOST_TELLERS)
})

test('NodeNetworkIndex limits the addresses in a report from a compromised speaker and drops malformed entries', () => {
  const { tell, taken } = rig()
  const gateways = Array.from({ length: 200 }, (_, at) => `192.0.2.${at + 1}`)
  const networks = [{ prefix: '192.0.2.0/24', gateways, nameServers: ['198.51.100.1', 7] }, { prefix: '; rm' }, null]
  tell('applied', { networks, externalHosts: [{ address: '192.0.2.99', mac: 'run this' }] })
  assert.deepEqual(taken(), [...gateways.slice(0, 8), '192.0.2.0', '192.0.2.255'])
})

const withNodes = (...names: readonly string[]) => ({
  nodes: new Map(names.map((name) => [name, { name, addresses: [] }])),
  peers: [],
})

test('NodeNetworkIndex excludes an interface address while its Node exists and hides an invalid interface name', () => {
  const { known, tell } = rig()
  const interfaceAddresses = [
    { address: '192.0.2.100', interface: 'eth0' },
    { address: '192.0.2.101', interface: 'run this' },
  ]
  tell('applied', { interfaceAddresses })
  assert.deepEqual(
    Array.from(known.taken(withNodes('a')).values(), ({ what }) => what),
    ['in use on interface eth0 of Node a', 'in use on interface (unknown) of Node a'],
  )
  assert.equal(known.taken(withNodes('b')).size, 0)
})

test('NodeNetworkIndex bounds interface addresses without displacing network reports', () => {
  const { known, tell } = rig()
  const names = Array.from({ length: 2 * MOST_TELLERS }, (_, at) => `n${at}`)
  for (const [at, name] of names.entries()) {
    const addresses = Array.from({ length: 50 }, (_, host) => `10.${at >> 8}.${at & 255}.${host}`)
    tell('applied', { interfaceAddresses: addresses.map((address) => ({ address })) }, `speaker-${name}`)
  }
  tell('applied', { networks: [{ prefix: '192.0.2.0/31', gateways: ['192.0.2.1'] }] })
  assert.equal(known.taken(withNodes(...names)).size, MAX_TOTAL_INTERFACE_ADDRESSES + 1)
})
