// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildLink } from '../../../test/framework/fake/link-builder.ts'
import { listInterfaceNetworks } from '../../l2/interface-networks.ts'
import { buildLayer2InterfacesStatus, noteFallbackInterfaces } from './layer2-interfaces.ts'

const LAN = buildLink({ addresses: [{ address: '192.0.2.11', prefixBits: 24 }] })
const CARD = buildLink({ index: 3, name: 'eth1' })
const ONLY_LAN = [{ name: 'eth0', networks: ['192.0.2.0/24'] }]

for (const { name, other, expected } of [
  {
    name: 'lists two cards with their networks',
    other: CARD,
    expected: [
      { name: 'eth0', networks: ['192.0.2.0/24'] },
      { name: 'eth1', networks: [] },
    ],
  },
  { name: 'omits a card that is down', other: { ...CARD, up: false }, expected: ONLY_LAN },
  { name: 'omits a bridge of Pods', other: { ...CARD, isHostOnly: true }, expected: ONLY_LAN },
]) {
  test(`buildLayer2InterfacesStatus ${name}`, () => {
    assert.deepEqual(buildLayer2InterfacesStatus([LAN, other], listInterfaceNetworks([LAN, other])), expected)
  })
}

const SPARE = { ...CARD, mac: '02:00:00:00:00:03' }
const IPV4_ONLY = { ...SPARE, addresses: [{ address: '203.0.113.11', prefixBits: 24 }] }
const IPV6_ONLY = { ...SPARE, addresses: [{ address: '2001:db8::11', prefixBits: 64 }] }

for (const { name, card, others = [], hasClients = false, isNoted } of [
  { name: 'a card without an address', card: SPARE, isNoted: true },
  { name: 'a VLAN without an address', card: { ...CARD, name: 'eth0.50' }, isNoted: true },
  { name: 'a trunk', card: SPARE, others: [{ ...IPV4_ONLY, index: 9, name: 'eth1.50' }], isNoted: false },
  { name: 'the tunnel of a CNI plugin', card: { ...SPARE, name: 'cilium_vxlan' }, isNoted: false },
  { name: 'a bridge of Pods', card: { ...SPARE, isHostOnly: true }, isNoted: false },
  { name: 'a card with only an IPv4 address', card: IPV4_ONLY, isNoted: false },
  { name: 'a card with only an IPv6 address', card: IPV6_ONLY, isNoted: false },
  { name: 'any card on which a client was answered', card: IPV4_ONLY, hasClients: true, isNoted: true },
]) {
  test(`noteFallbackInterfaces ${isNoted ? 'names' : 'does not name'} ${name}`, () => {
    const links = new Map([LAN, card, ...others].map((link) => [link.name, link]))

    const notes = noteFallbackInterfaces([{ name: card.name, hasClients }], links)

    assert.deepEqual(
      notes.map(({ code, severity }) => `${severity} ${code}`),
      isNoted ? ['note fallbackInterface'] : [],
    )
  })
}

test('noteFallbackInterfaces says what clients notice, and how to serve them fully', () => {
  const [note] = noteFallbackInterfaces([{ name: 'eth1', hasClients: true }], new Map())

  assert.equal(
    note?.message,
    'On eth1, Layer 2 addresses are not announced, and only repeated ARP/NDP requests are answered, because the node is not in the network of the addresses there. Clients there wait a second longer, and follow a failover only when their neighbor cache expires. To serve them fully, list all interfaces that have clients in spec.interfaces of each L2Advertisement. If no client is there, nothing needs to change.',
  )
})
