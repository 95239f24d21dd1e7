// SPDX-License-Identifier: Apache-2.0
/** Tests how `runRevert` treats the newest versions of MetalLB. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeRevertCluster, SPEAKERS } from '../../../../test/framework/fake/revert-cluster.ts'
import { IP_ADDRESS_POOLS, L2_ADVERTISEMENTS, SERVICES } from '../../../kube/api-resources.ts'

const { namespace } = SPEAKERS

for (const { version, expected } of [
  { version: '0.16.2', expected: /^$/ },
  { version: '0.16.10', expected: /^Warning: .* only up to 0\.16\.2, so it may miss what 0\.16\.10 rejects/ },
  { version: '1.0.0', expected: /^Warning: .* may miss what 1\.0\.0 rejects/ },
]) {
  test(`runRevert warns only about a version that is newer than those that it knows (${version})`, async () => {
    const cluster = new FakeRevertCluster({ version })

    assert.equal(await cluster.run({ isDryRun: true }), 0)

    assert.match(cluster.context.stderr, expected)
  })
}

test('runRevert asks about shared addresses that 0.16.2 does not announce, and then does not wait for them', async () => {
  const cluster = new FakeRevertCluster({ version: '0.16.2', announcesLayer2: false })
  const { api } = cluster
  api.put(IP_ADDRESS_POOLS, { metadata: { namespace, name: 'lan' }, spec: { addresses: ['192.0.2.0/24'] } })
  const serviceSelectors = [{ matchLabels: { zone: 'lan' } }]
  api.put(L2_ADVERTISEMENTS, { metadata: { namespace, name: 'lan' }, spec: { serviceSelectors } })
  const metadata = { labels: { zone: 'lan' }, annotations: { 'metallb.io/allow-shared-ip': 'web' } }
  for (const [index, name] of ['web-n1', 'web-n2'].entries()) {
    const spec = { type: 'LoadBalancer', ports: [{ port: 80 + index }] }
    api.patch(SERVICES, { namespace: 'default', name }, { metadata, spec })
  }

  assert.equal(await cluster.run(), 1)
  assert.match(cluster.context.stdout, /default\/web-n1 and default\/web-n2: not announced on Layer 2/)

  assert.equal(await cluster.run({ isConfirmed: true }), 0)
})
