// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildNodeObject,
  buildPoolObject,
  loadTestConfig,
} from '../../../test/framework/builders/model/kube-objects.ts'
import { ETH0 } from '../../../test/framework/fake/peering-fixture.ts'
import { MAX_REPORTED_INTERFACE_ADDRESSES } from '../../model/node/node-network.ts'
import { listInterfaceAddresses } from './interface-addresses.ts'

const NODE = buildNodeObject('a', {}, { addresses: [{ type: 'InternalIP', address: '192.0.2.11' }] })
const MODEL = loadTestConfig(NODE, buildPoolObject('lan', ['192.0.2.100-192.0.2.110'])).model ?? assert.fail()

function listAddresses(addressesByInterface: Readonly<Record<string, readonly string[]>>): readonly string[] {
  const links = Object.entries(addressesByInterface).map(([name, addresses]) => ({
    ...ETH0,
    name,
    addresses: addresses.map((address) => ({ address, prefixBits: 32 })),
  }))
  return listInterfaceAddresses('a', links, MODEL).map((one) => `${one.address} ${one.interface}`)
}

const CASES = [
  {
    name: "lists a virtual IP but not the Node's address",
    links: { eth0: ['192.0.2.11', '192.0.2.100'] },
    expected: ['192.0.2.100 eth0'],
  },
  {
    name: 'lists an address on lo that is not in any pool yet',
    links: { lo: ['127.0.0.1', '::1', '2001:db8::7'] },
    expected: ['2001:db8::7 lo'],
  },
  {
    name: "ignores kube-proxy's IPVS interface",
    links: { 'kube-ipvs0': ['192.0.2.100', '192.0.2.101'], eth0: ['192.0.2.100'] },
    expected: ['192.0.2.100 eth0'],
  },
  {
    name: 'lists an address only once if several interfaces have it',
    links: { veth1: ['10.244.0.1'], veth2: ['10.244.0.1'] },
    expected: ['10.244.0.1 veth1'],
  },
]
for (const { name, links, expected } of CASES) {
  test(`when listing the node's interface addresses for the controller, the speaker ${name}`, () =>
    assert.deepEqual(listAddresses(links), expected))
}

test('listInterfaceAddresses prefers addresses inside pools when it truncates the list', () => {
  const listed = listAddresses({ br0: Array.from({ length: 100 }, (_, at) => `10.0.0.${at}`), eth0: ['192.0.2.100'] })
  assert.equal(listed.length, MAX_REPORTED_INTERFACE_ADDRESSES)
  assert.equal(listed.at(-1), '192.0.2.100 eth0')
})
