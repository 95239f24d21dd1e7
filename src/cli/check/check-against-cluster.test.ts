// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { buildMetallbObject, buildPool } from '../../../test/framework/apiserver/object-builders.ts'
import { runCommandLine } from '../../../test/framework/fake/cli-command-line.ts'
import { FakeCommandContext } from '../../../test/framework/fake/cli-context.ts'
import { IP_ADDRESS_POOLS } from '../../kube/api-resources.ts'

const directory = mkdtempSync(join(tmpdir(), 'check-cluster-'))
after(() => rmSync(directory, { recursive: true }))

async function check(context: FakeCommandContext, object: object, ...flags: readonly string[]): Promise<number> {
  const file = join(directory, 'change.json')
  writeFileSync(file, JSON.stringify(object))
  return await runCommandLine(context, ['check', '-f', file, ...flags])
}

test('kubectl metallb check compares with the cluster, unless --no-cluster is given', async () => {
  const context = new FakeCommandContext()
  context.cluster.api.put(IP_ADDRESS_POOLS, buildPool('live', '192.0.2.0/24'))
  const pool = buildPool('new', '192.0.2.0/28')
  assert.deepEqual([await check(context, pool, '--no-cluster'), context.cluster.api.requests], [0, []])
  assert.equal(await check(context, pool), 1)
  assert.match(context.stdout, /\[poolOverlap\]/)
})

test('check reads no Secret, and says so instead of reporting that the Secret is missing', async () => {
  const context = new FakeCommandContext()
  const spec = { myASN: 64_512, peerASN: 64_513, peerAddress: '192.0.2.1', passwordSecret: { name: 'tor' } }
  assert.equal(await check(context, buildMetallbObject('BGPPeer', 'tor', spec, 'v1beta2')), 0)
  assert.doesNotMatch(context.stdout, /unknownSecret/)
  assert.match(context.stderr, /^not checked: whether Secret tor holds a valid password/)
  assert(!context.cluster.api.requests.some(({ resource }) => resource === 'secrets'))
})

test('check without a cluster passes a BGPPeer whose Secret is not in the files, and lists it as not checked', async () => {
  const context = new FakeCommandContext()
  const spec = { myASN: 64_512, peerASN: 64_513, peerAddress: '192.0.2.1', passwordSecret: { name: 'tor' } }
  const items = [
    buildMetallbObject('BGPPeer', 'tor', spec, 'v1beta2'),
    buildMetallbObject('BGPAdvertisement', 'all', {}),
    buildPool('routed', '198.51.100.8/29'),
  ]

  assert.equal(await check(context, { apiVersion: 'v1', kind: 'List', items }, '--no-cluster', '--strict'), 0)
  assert.equal(
    context.stderr,
    'not checked: whether Secret tor holds a valid password, because these files do not have it in namespace metallb-system\n',
  )
})

test('check does not report a BGPPeer as missing if it can read neither BGPPeers nor their copies', async () => {
  const context = new FakeCommandContext()
  const advertisement = buildMetallbObject('BGPAdvertisement', 'a', { peers: ['tor'] })
  await check(context, advertisement)
  assert.match(context.stdout, /unknownPeer/)
  context.cluster.api.fail({ resource: 'bgppeers' }, 'forbidden')
  await check(context, advertisement)
  assert.doesNotMatch(context.stdout, /unknownPeer/)
  assert.match(context.stderr, /^not checked: the cluster's BGPPeer objects: missing permission to list bgppeers/)
})
