// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildClusterNetwork } from '../../test/framework/builders/check/warning-fixture.ts'
import { buildPoolObject } from '../../test/framework/builders/model/kube-objects.ts'
import { buildExcludedAddresses } from '../ipam/infrastructure-addresses.ts'
import { lintPoolOverlaps } from './pool-overlaps.ts'

test('lintPoolOverlaps names the gateway and the name server in a pool, and suggests the remaining range', () => {
  const network = { prefix: '192.0.2.0/24', nodeAddresses: [], gateways: ['192.0.2.1'], nameServers: ['192.0.2.2'] }
  const taken = [...buildExcludedAddresses(null, [network]).values()]

  const [warning] = lintPoolOverlaps(buildPoolObject('a', ['192.0.2.1-192.0.2.9']), { taken, networks: [] })

  assert.equal(
    warning?.message,
    '"192.0.2.1-192.0.2.9" contains addresses that are already in use: 192.0.2.1 is a gateway of the nodes and 192.0.2.2 is a name server of the nodes. A Service gets such an address only by requesting it explicitly. Write 192.0.2.3-192.0.2.9 instead, and also leave out the addresses of DHCP and other hosts.',
  )
})

test('lintPoolOverlaps names the cluster network that a pool overlaps', () => {
  const networks = [buildClusterNetwork('Pod', '10.244.0.0/16')]

  const [warning] = lintPoolOverlaps(buildPoolObject('a', ['10.244.9.0/24']), { taken: [], networks })

  assert.equal(
    warning?.message,
    '"10.244.9.0/24" overlaps the Pod network 10.244.0.0/16. A Service could get an address that the cluster also uses internally. Choose addresses outside that network.',
  )
})
