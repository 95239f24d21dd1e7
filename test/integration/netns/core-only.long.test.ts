// SPDX-License-Identifier: Apache-2.0
/** Tests a copy of src/ without src/features/ and with empty lists of features. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { cpSync, globSync, mkdtempSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { BgpFixture } from '../../framework/interop/bgp-fixture.ts'
import {
  buildBgpAdvertisement,
  buildBgpPeerManifest,
  buildNode,
  buildServiceWithEndpoint,
} from '../../framework/interop/bgp-manifest-builders.ts'
import { pollUntil, SLOW_POLLING } from '../../framework/netns/poll.ts'
import { run } from '../../framework/netns/run-command.ts'

const ROOT = join(import.meta.dirname, '../../..')
const ADDRESS = '192.168.1.240'

const fixture = await BgpFixture.build(['node', 'router'])
const core = mkdtempSync(fixture.getManifestDirectory('core-'))
const isCore = (path: string) => path !== join(ROOT, 'src/features') && !path.endsWith('.test.ts')
for (const path of ['src', 'bin', 'package.json', 'tsconfig.json']) {
  cpSync(join(ROOT, path), join(core, path), { recursive: true, filter: isCore })
}
for (const path of ['node_modules', 'build']) symlinkSync(join(ROOT, path), join(core, path))
for (const path of globSync(join(core, 'src/**/{features,feature-codes}.ts'))) {
  const withoutImports = readFileSync(path, 'utf8').replaceAll(/^import [^']*'[./]+features\/.*\n/gm, '')
  writeFileSync(path, withoutImports.replace(/ = \[[^\]]*\]/, ' = []').replace(/ = \{[^}]*\}/, ' = {}'))
}

test('the core compiles without the features', async () => {
  await run([join(ROOT, 'node_modules/.bin/tsc'), '--project', core])
})

test('the core without the features allocates an address, and announces it by ARP and BGP', async () => {
  const [service, slice] = buildServiceWithEndpoint('web', [])
  assert.ok(service && slice)
  const common = { apiVersion: 'metallb.io/v1beta1', metadata: { name: 'lan', namespace: 'metallb-system' } }
  fixture.write('cluster', [
    buildNode('node', fixture.ipv4('node')),
    { ...common, kind: 'IPAddressPool', spec: { addresses: [`${ADDRESS}/32`] } },
    { ...common, kind: 'L2Advertisement' },
    buildBgpAdvertisement('all'),
    buildBgpPeerManifest('router', { myASN: 64_500, peerASN: 64_501, peerAddress: fixture.ipv4('router') }),
    service,
    slice,
  ])

  const router = fixture.createRouter('bird', 'router')
  const localAddress = fixture.ipv4('router')
  const neighbor = { address: fixture.ipv4('node'), localAddress, remoteAs: 64_500, families: ['ipv4'] } as const
  await router.start({ asn: 64_501, routerId: localAddress, neighbors: [neighbor] })

  const flags = ['--manifests', fixture.getManifestDirectory(), '--run-dir', join(core, 'run')]
  fixture.start('node', 'controller', [join(core, 'bin/metallb'), 'controller', ...flags])
  const speaker = fixture.start('node', 'speaker', [join(core, 'bin/metallb'), 'speaker', '--node-name=node', ...flags])

  const hasRoute = async () => (await router.listRoutes()).find(({ prefix }) => prefix === `${ADDRESS}/32`)
  await pollUntil(hasRoute, () => `no route: ${fixture.readLog(speaker)}`, SLOW_POLLING)
  const replies = await fixture.host('router').run(['arping', '-c', '1', '-w', '10', '-I', 'eth0', ADDRESS])
  assert.ok(replies.toLowerCase().includes(fixture.host('node').config.mac), replies)
})
