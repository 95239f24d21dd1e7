// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildLink } from '../../../test/framework/fake/link-builder.ts'
import { listInterfaceNetworks } from '../../l2/interface-networks.ts'
import { buildLayer2InterfacesStatus } from './layer2-interfaces.ts'

const LAN = buildLink({ addresses: [{ address: '192.0.2.11', prefixBits: 24 }] })
const CARD = buildLink({ index: 3, name: 'eth1' })

for (const { name, other, expected } of [
  {
    name: 'lists two cards with their networks',
    other: CARD,
    expected: [
      { name: 'eth0', networks: ['192.0.2.0/24'] },
      { name: 'eth1', networks: [] },
    ],
  },
  { name: 'is empty if the second card is down', other: { ...CARD, up: false }, expected: [] },
  { name: 'is empty beside a bridge of Pods', other: { ...CARD, isHostOnly: true }, expected: [] },
]) {
  test(`buildLayer2InterfacesStatus ${name}`, () => {
    assert.deepEqual(buildLayer2InterfacesStatus([LAN, other], listInterfaceNetworks([LAN, other])), expected)
  })
}
