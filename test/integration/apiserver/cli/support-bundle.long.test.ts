// SPDX-License-Identifier: Apache-2.0
/**
 * Runs `doctor --bundle` against a real API server and the log of a real controller, with canary secrets in the
 * objects. No speaker runs. The tests run in order.
 */
import assert from 'node:assert/strict'
import { statSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { applyManifests } from '../../../framework/apiserver/apply-manifests.ts'
import { waitForAddress } from '../../../framework/apiserver/controller-fixture.ts'
import { NAMESPACE } from '../../../framework/apiserver/credentials.ts'
import { buildMetallbObject, buildService } from '../../../framework/apiserver/object-builders.ts'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'
import { mention } from '../../../framework/mention.ts'
import { pollUntil } from '../../../framework/netns/poll.ts'
import { readBundle } from '../../../framework/support-bundle.ts'
import { BGP_PASSWORD, CliFixture, type User } from './cli-fixture.ts'

const DIRECTORY = createScratchDirectory('support-bundle')
const SECRET_PATTERN = new RegExp(`CANARY|${btoa('CANARY')}|${BGP_PASSWORD}|managedFields|last-applied`)
const KEY_CONFLICT = mention('keys equal')

function buildSharingService(name: string, key: string) {
  const annotations = {
    'metallb.io/loadBalancerIPs': '192.0.2.5',
    'metallb.io/allow-shared-ip': key,
    'example.com/note': 'CANARY-annotation',
    'kubectl.kubernetes.io/last-applied-configuration': '{"note":"CANARY-applied"}',
  }
  return buildService(name, {}, { annotations })
}

let fixture: CliFixture
const isConflictRecorded = async () =>
  KEY_CONFLICT.test((await writeBundle('admin')).get('objects/events.json') ?? '') || undefined

before(async () => {
  fixture = await CliFixture.start()
  await fixture.install()
  const { client } = fixture.server
  const peer = { myASN: 64_512, peerASN: 64_513, peerAddress: '198.51.100.2', passwordSecret: { name: 'router' } }
  const container = {
    name: 'sidecar',
    image: 'none',
    args: ['--token=CANARY-flag'],
    env: [{ name: 'HTTPS_PROXY', value: 'http://user:CANARY-proxy@proxy.example' }],
  }
  await applyManifests(client, [
    {
      apiVersion: 'v1',
      kind: 'Secret',
      metadata: { namespace: NAMESPACE, name: 'router' },
      type: 'kubernetes.io/basic-auth',
      stringData: { password: 'CANARY-secret' },
    },
    buildMetallbObject('BGPPeer', 'second', peer, 'v1beta2'),
    buildSharingService('first', 'CANARY-first'),
  ])
  const metadata = { namespace: NAMESPACE, name: 'with-sidecar', labels: { app: 'metallb' } }
  await client.create({ apiVersion: 'v1', kind: 'Pod', metadata, spec: { containers: [container] } })
  await waitForAddress(fixture.server, 'first')
  await client.apply(buildSharingService('second', 'CANARY-second'))
  await pollUntil(isConflictRecorded, () => 'the controller should record the conflict of the sharing keys', 30_000)
})
after(() => fixture.stop())

async function writeBundle(user: User): Promise<ReadonlyMap<string, string>> {
  const file = join(DIRECTORY, `${user}.tar.gz`)
  const { status, output } = await fixture.run(user, `doctor --bundle ${file}`)
  // The pending Services and the absent speaker are problems. A tenant may not run the checks.
  assert.equal(status, user === 'tenant' ? 2 : 1, output)
  assert.equal(statSync(file).mode & 0o777, 0o600)
  const files = readBundle(file)
  for (const [name, text] of files) assert.doesNotMatch(text, SECRET_PATTERN, `${name} as ${user}`)
  return files
}

test('the controller logs the conflict of two sharing keys, but no secret', () => {
  const log = JSON.stringify(fixture.controller?.lines)
  assert.match(log, KEY_CONFLICT)
  assert.doesNotMatch(log, SECRET_PATTERN)
})

for (const user of ['admin', 'viewer'] as const) {
  test(`doctor --bundle as ${user} has the objects, Events and logs, and no secret`, async () => {
    const files = await writeBundle(user)
    const keys = files.get('objects/services.json')?.match(/<sharing-key-\d+>/g) ?? []
    assert.equal(new Set(keys).size, 2)
    for (const key of keys) assert(files.get('objects/events.json')?.includes(key), key)
    assert.match(files.get('logs/controller-1_controller.log') ?? '', /IPAllocated/)
    assert.match(files.get('objects/bgppeers.json') ?? '', /198\.51\.100\.1/)
    assert.match(files.get('objects/pods.json') ?? '', /--token=<redacted>/)
    assert.match(files.get('versions.json') ?? '', /"kubernetes": "v\d/)
    assert.equal(mention('bgppeers forbidden').test(files.get('README.txt') ?? ''), user === 'viewer')
  })
}

test('doctor --bundle as a tenant lists what is forbidden', async () => {
  assert.match((await writeBundle('tenant')).get('README.txt') ?? '', mention('nodes forbidden', 'missing permission'))
})

test('doctor --bundle works without a controller', async () => {
  await fixture.controller?.kill()
  assert.match((await writeBundle('viewer')).get('objects/ipaddresspools.json') ?? '', /192\.0\.2\.1-192\.0\.2\.9/)
})
