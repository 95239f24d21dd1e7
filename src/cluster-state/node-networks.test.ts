// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../test/framework/fake/clock.ts'
import {
  MAX_CACHED_SPEAKER_NETWORK_REPORTS,
  MAX_TOTAL_INTERFACE_ADDRESSES,
  NODE_NETWORK_RETENTION_MS,
  NodeNetworkIndex,
} from './node-networks.ts'

function createFixture() {
  const clock = new SimClock()
  const index = new NodeNetworkIndex({ namespace: 'ours', clock, onChange: () => {} })
  const report = (type: 'applied' | 'deleted', status: object, name = 'speaker-a') => {
    const metadata = { name, namespace: 'ours', labels: {}, annotations: {} }
    index.onEvent({ type, object: { apiVersion: 'metallb.io/v1beta1', kind: 'ConfigurationState', metadata, status } })
  }
  return { clock, index, report, listExcluded: () => [...index.getExcludedAddresses(null).keys()] }
}

test('NodeNetworkIndex remembers a node network for a while after its report is deleted, but forgets external hosts at once', async () => {
  const { clock, report, listExcluded } = createFixture()
  const externalHosts = [{ address: '192.0.2.9', mac: '02:00:00:00:00:09' }]
  report('applied', { networks: [{ prefix: '192.0.2.0/24', gateways: ['192.0.2.1'] }], externalHosts })
  assert.deepEqual(listExcluded(), ['192.0.2.1', '192.0.2.0', '192.0.2.255', '192.0.2.9'])
  report('deleted', {})
  assert.deepEqual(listExcluded(), ['192.0.2.1', '192.0.2.0', '192.0.2.255'])
  await clock.advance(NODE_NETWORK_RETENTION_MS)
  assert.deepEqual(listExcluded(), [])
})

test('NodeNetworkIndex limits the number of node network reports that it stores from a compromised speaker', () => {
  const { report, listExcluded } = createFixture()
  for (let at = 0; at < 2 * MAX_CACHED_SPEAKER_NETWORK_REPORTS; at++) {
    const first = `10.${at >> 8}.${at & 255}.0`
    report('applied', { networks: [{ prefix: `${first}/24`, gateways: [first] }] }, `speaker-${at}`)
    if (at % 2 === 0) report('deleted', {}, `speaker-${at}`)
  }
  assert.equal(listExcluded().length, 2 * MAX_CACHED_SPEAKER_NETWORK_REPORTS)
})

test('NodeNetworkIndex limits the addresses in a report from a compromised speaker and drops malformed entries', () => {
  const { report, listExcluded } = createFixture()
  const gateways = Array.from({ length: 200 }, (_, at) => `192.0.2.${at + 1}`)
  const networks = [{ prefix: '192.0.2.0/24', gateways, nameServers: ['198.51.100.1', 7] }, { prefix: '; rm' }, null]
  report('applied', { networks, externalHosts: [{ address: '192.0.2.99', mac: 'run this' }] })
  assert.deepEqual(listExcluded(), [...gateways.slice(0, 8), '192.0.2.0', '192.0.2.255'])
})

const withNodes = (...names: readonly string[]) => ({
  nodes: new Map(names.map((name) => [name, { name, addresses: [] }])),
  peers: [],
})

test("NodeNetworkIndex excludes a node's interface address from allocation while the Node exists, and hides an invalid interface name", () => {
  const { index, report } = createFixture()
  const interfaceAddresses = [
    { address: '192.0.2.100', interface: 'eth0' },
    { address: '192.0.2.101', interface: 'run this' },
  ]
  report('applied', { interfaceAddresses })
  assert.deepEqual(
    Array.from(index.getExcludedAddresses(withNodes('a')).values(), ({ description }) => description),
    ['in use on interface eth0 of Node a', 'in use on interface (unknown) of Node a'],
  )
  assert.equal(index.getExcludedAddresses(withNodes('b')).size, 0)
})

test('NodeNetworkIndex limits the interface addresses that it stores without evicting the reports of node networks', () => {
  const { index, report } = createFixture()
  const names = Array.from({ length: 2 * MAX_CACHED_SPEAKER_NETWORK_REPORTS }, (_, at) => `n${at}`)
  for (const [at, name] of names.entries()) {
    const addresses = Array.from({ length: 50 }, (_, host) => `10.${at >> 8}.${at & 255}.${host}`)
    report('applied', { interfaceAddresses: addresses.map((address) => ({ address })) }, `speaker-${name}`)
  }
  report('applied', { networks: [{ prefix: '192.0.2.0/31', gateways: ['192.0.2.1'] }] })
  assert.equal(index.getExcludedAddresses(withNodes(...names)).size, MAX_TOTAL_INTERFACE_ADDRESSES + 1)
})
