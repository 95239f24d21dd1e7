// SPDX-License-Identifier: Apache-2.0
/** Follows the third-party guide to BGP with multiple routers. Titles start with the block numbers. */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, before, beforeEach, test } from 'node:test'
import type { MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import { GuideClusterFixture } from './guide-fixture.ts'
import { readGuideBlock, replaceOrFail, selectYamlDocuments } from './guide-text.ts'

const PRODUCTION = selectYamlDocuments(readGuideBlock('2.8-advertisements.yaml'), 'production-advertisement')
/** A BFDProfile that the guide references but does not create. */
const DEFAULT_PROFILE = `apiVersion: metallb.io/v1beta1
kind: BFDProfile
metadata: { name: default, namespace: metallb-system }
`
let cluster: GuideClusterFixture
let controller: MetallbProcess

before(async () => {
  cluster = await GuideClusterFixture.create()
  const nodes = [1, 2, 3].map((at) => [`node-${at}`, { address: `192.168.1.${9 + at}` }] as const)
  await cluster.addNodes(Object.fromEntries(nodes))
  controller = await cluster.startController()
})
after(async () => await cluster.close())
beforeEach(async () => await cluster.clear())

const splitLines = (text: string) => text.trimEnd().split('\n')
const splitColumns = (text: string) => splitLines(text).map((line) => line.trimEnd().split(/ {2,}/))

test("2.3: in a third-party guide's setup, the verification commands list the installed CRDs and succeed without Pods", async () => {
  const { status, stdout } = await cluster.run(['bash', '-c', 'kubectl get crd | grep metallb'])
  assert.equal(status, 0)
  assert.ok(splitLines(stdout).length >= 9, stdout)
  assert.equal((await cluster.kubectl('get', 'pods', '-n', 'metallb-system')).status, 0)
})

test("2.4, 2.5: in a third-party guide's setup, both pools are created with eleven available addresses each", async () => {
  await cluster.applyOrFail(readGuideBlock('2.4-pools.yaml'))
  await cluster.waitForAvailableAddresses({ 'development-pool': 11, 'production-pool': 11 })
  const { stdout } = await cluster.kubectl('get', 'ipaddresspools', '-n', 'metallb-system')
  assert.deepEqual(splitColumns(stdout).slice(0, 3), [
    ['NAME', 'AUTO ASSIGN', 'AVOID BUGGY IPS', 'ADDRESSES', 'IN USE', 'FREE', 'RETAINED'],
    ['development-pool', 'false', 'false', '["192.168.2.240-192.168.2.250"]', '0', '11'],
    ['production-pool', 'true', 'true', '["192.168.1.240-192.168.1.250"]', '0', '11'],
  ])
})

test("2.6, 2.7, 2.14: in a third-party guide's setup, three BGPPeers with one source address are accepted and shown by kubectl", async () => {
  await cluster.applyOrFail(readGuideBlock('2.4-pools.yaml') + '---\n' + PRODUCTION)
  assert.equal(splitLines((await cluster.applyOrFail(readGuideBlock('2.6-peers.yaml'))).stdout).length, 3)
  const peers = await cluster.kubectl('get', 'bgppeers', '-n', 'metallb-system')
  assert.deepEqual(splitColumns(peers.stdout), [
    ['NAME', 'ADDRESS', 'ASN', 'BFD PROFILE', 'MULTI HOPS', 'SESSIONS'],
    ['router-1', '192.168.1.1', '64501'],
    ['router-2', '192.168.1.2', '64501'],
    ['router-3', '192.168.1.3', '64501'],
  ])
  const advertisements = await cluster.kubectl('get', 'bgpadvertisements', '-n', 'metallb-system')
  assert.deepEqual(splitColumns(advertisements.stdout), [
    ['NAME', 'IPADDRESSPOOLS', 'IPADDRESSPOOL SELECTORS', 'PEERS'],
    ['production-advertisement', '["production-pool"]'],
  ])
  await cluster.applyOrFail(readGuideBlock('2.18-critical-service.yaml'))
  await cluster.waitForAddress('critical-service')
  const services = await cluster.run(['bash', '-c', 'kubectl get svc -A -o wide | grep LoadBalancer'])
  assert.match(services.stdout, /^default +critical-service +LoadBalancer +[\d.]+ +192\.168\.1\.240 /)
})

test("2.16: in a third-party guide's setup, the controller logs a line containing bgp for a BGPPeer, and kubectl describe shows the peer", async () => {
  await cluster.applyOrFail(readGuideBlock('2.6-peers.yaml'))
  await controller.waitForLog(({ msg, object }) => /bgp/i.test(msg) && String(object).endsWith('/router-1'))
  const { status, stdout } = await cluster.kubectl('describe', 'bgppeer', '-n', 'metallb-system', 'router-1')
  assert.equal(status, 0)
  assert.match(stdout, /Peer Address: +192\.168\.1\.1$/m)
})

test("2.8a, 2.8b: in a third-party guide's setup, the webhook denies an aggregate that is wider than its pool and admits the other advertisement", async () => {
  await cluster.applyOrFail(readGuideBlock('2.4-pools.yaml'))
  const { status, stdout, stderr } = await cluster.apply(readGuideBlock('2.8-advertisements.yaml'))
  assert.equal(status, 1)
  assert.equal(stdout, 'bgpadvertisement.metallb.io/production-advertisement created\n')
  assert.match(stderr, /denied the request: .*aggregationLength 24 .* pool development-pool .* nothing wider than \/29/)
  assert.match(stderr, /aggregationExceedsPool/)
  const pool = replaceOrFail(readGuideBlock('2.4-pools.yaml'), '192.168.2.240-192.168.2.250', '192.168.2.0/24')
  await cluster.applyOrFail(pool)
  await cluster.applyOrFail(readGuideBlock('2.8-advertisements.yaml'))
  const annotations = 'annotations: { metallb.io/address-pool: development-pool }'
  await cluster.applyOrFail(
    replaceOrFail(readGuideBlock('2.18-critical-service.yaml'), /\n {2}loadBalancerIP: .*/, '').replace(
      'name: critical-service',
      `name: dev, ${annotations}`,
    ),
  )
  assert.equal(await cluster.waitForAddress('dev'), '192.168.2.0')
  await cluster.waitForConfigState('Valid')
})

test("2.9: in a third-party guide's setup, the webhook denies per-node BGPPeers when cluster-wide peers have the same addresses", async () => {
  await cluster.applyOrFail(readGuideBlock('2.6-peers.yaml'))
  const { status, stdout, stderr } = await cluster.apply(readGuideBlock('2.9-node-peers.yaml'))
  assert.deepEqual([status, stdout], [1, ''])
  for (const at of [1, 2, 3]) {
    const address = `192.168.1.${at}`
    const line = splitLines(stderr).find((each) => each.includes(`node-${at}-router`))
    assert.ok(line?.includes(address) && line.includes(`router-${at}`) && line.includes('peersShareAddress'), stderr)
  }
})

test("2.9: in a third-party guide's setup, per-node BGPPeers are admitted when applied alone", async () => {
  assert.equal(splitLines((await cluster.applyOrFail(readGuideBlock('2.9-node-peers.yaml'))).stdout).length, 3)
})

test("2.10: in a third-party guide's setup, a second BGPAdvertisement with the same localPref does not conflict", async () => {
  await cluster.applyOrFail(readGuideBlock('2.4-pools.yaml') + '---\n' + PRODUCTION)
  await cluster.applyOrFail(readGuideBlock('2.10-ecmp.yaml'))
})

test("2.12: in a guide's setup, the webhook admits a BGPPeer with a missing BFDProfile, and the configuration is invalid until the profile exists", async () => {
  await cluster.applyOrFail(readGuideBlock('2.4-pools.yaml') + '---\n' + readGuideBlock('2.6-peers.yaml'))
  const { stdout } = await cluster.applyOrFail(readGuideBlock('2.12-graceful.yaml'))
  assert.equal(stdout, 'bgppeer.metallb.io/router-1 configured\n')
  await cluster.waitForConfigState('Invalid', 'BGPPeer router-1', 'there is no BFDProfile default')
  await cluster.applyOrFail(readGuideBlock('2.18-critical-service.yaml'))
  assert.equal(
    await cluster.waitForAddress('critical-service'),
    '192.168.1.240',
    'the last valid configuration stays in use',
  )
  await cluster.applyOrFail(DEFAULT_PROFILE)
  await cluster.waitForConfigState('Valid')
})

test("2.13: in a third-party guide's setup, a BFDProfile and its peer are admitted, unless another peer has the same address", async () => {
  assert.equal(splitLines((await cluster.applyOrFail(readGuideBlock('2.13-bfd.yaml'))).stdout).length, 2)
  await cluster.clear()
  await cluster.applyOrFail(readGuideBlock('2.6-peers.yaml'))
  const { status, stdout, stderr } = await cluster.apply(readGuideBlock('2.13-bfd.yaml'))
  assert.deepEqual([status, stdout], [1, 'bfdprofile.metallb.io/fast-failover created\n'])
  for (const word of ['router-1-bfd', 'peersShareAddress', '192.168.1.1']) assert.ok(stderr.includes(word), stderr)
})

test("2.15: a third-party guide's monitoring script lists peers, Services and pools", async () => {
  await cluster.applyOrFail(
    [readGuideBlock('2.4-pools.yaml'), readGuideBlock('2.6-peers.yaml'), PRODUCTION].join('---\n'),
  )
  await cluster.applyOrFail(readGuideBlock('2.18-critical-service.yaml'))
  await cluster.waitForAddress('critical-service')
  const { status, stdout } = await cluster.run(['bash', join(import.meta.dirname, 'blocks/2.15-monitor.sh')])
  assert.equal(status, 0)
  for (const at of [1, 2, 3]) assert.match(stdout, new RegExp(`^router-${at} +64500 +192\\.168\\.1\\.${at}$`, 'm'))
  assert.match(stdout, /^default +critical-service +192\.168\.1\.240$/m)
  for (const range of ['192.168.1.240-192.168.1.250', '192.168.2.240-192.168.2.250']) assert.ok(stdout.includes(range))
})

for (const { name, others } of [
  { name: 'alone', others: '' },
  { name: 'together with another localPref', others: `---\n${PRODUCTION}` },
] as const) {
  test(`2.17, 2.18: an advertisement with a Service selector is admitted ${name}, and its Service gets the requested address`, async () => {
    await cluster.applyOrFail(
      [readGuideBlock('2.4-pools.yaml'), readGuideBlock('2.6-peers.yaml')].join('---\n') + others,
    )
    await cluster.applyOrFail(readGuideBlock('2.17-filtered.yaml'))
    await cluster.applyOrFail(readGuideBlock('2.18-critical-service.yaml'))
    assert.equal(await cluster.waitForAddress('critical-service'), '192.168.1.240')
    await cluster.waitForConfigState('Valid')
  })
}

test("2.19: in a third-party guide's setup, the webhook denies a second localPref for the same routes, and admits it alone", async () => {
  await cluster.applyOrFail(
    [readGuideBlock('2.4-pools.yaml'), readGuideBlock('2.6-peers.yaml'), PRODUCTION].join('---\n'),
  )
  const { status, stderr } = await cluster.apply(readGuideBlock('2.19-prepend.yaml'))
  assert.equal(status, 1)
  assert.match(stderr, /prepend-advertisement \(localPref 50\) and production-advertisement \(localPref 100\) announce/)
  assert.match(stderr, /localPrefConflict/)
  await cluster.kubectl('delete', 'bgpadvertisement', '-n', 'metallb-system', 'production-advertisement')
  await cluster.applyOrFail(readGuideBlock('2.19-prepend.yaml'))
})

test("2.21: in a third-party guide's setup, a pinned Service gets its address and a warning for each of its three deprecated annotations", async () => {
  await cluster.applyOrFail([readGuideBlock('2.4-pools.yaml'), PRODUCTION].join('---\n'))
  await cluster.applyOrFail(readGuideBlock('2.21-pinned-service.yaml'))
  assert.equal(await cluster.waitForAddress('pinned-service'), '192.168.1.241')
  await cluster.waitForEvents('pinned-service', [
    'Normal IPAllocated 1',
    ...Array<string>(3).fill('Warning deprecatedAnnotation 1'),
  ])
  const { items } = await cluster.client.list('/api/v1/namespaces/default/events')
  const messages = items.map(({ message }) => String(message)).filter((message) => message.includes('deprecated'))
  const keys = ['address-pool', 'allow-shared-ip', 'loadBalancerIPs']
  assert.deepEqual(
    messages.toSorted(),
    keys.map((key) => `Service uses deprecated annotation metallb.universe.tf/${key}`),
  )
})

test("2.22: in a third-party guide's setup, a BGPPeer's address can be patched to a wrong value and back", async () => {
  await cluster.applyOrFail(readGuideBlock('2.6-peers.yaml'))
  for (const value of ['192.168.1.99', '192.168.1.1']) {
    const patch = JSON.stringify([{ op: 'replace', path: '/spec/peerAddress', value }])
    const resourceArgs = ['bgppeer', 'router-1', '-n', 'metallb-system']
    const { status, stdout } = await cluster.kubectl('patch', ...resourceArgs, '--type=json', '-p', patch)
    assert.deepEqual([status, stdout], [0, 'bgppeer.metallb.io/router-1 patched\n'])
    const { stdout: now } = await cluster.kubectl('get', ...resourceArgs, '-o', 'jsonpath={.spec.peerAddress}')
    assert.equal(now, value)
  }
})
