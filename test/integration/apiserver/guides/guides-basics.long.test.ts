// SPDX-License-Identifier: Apache-2.0
/** Follows the third-party introductory guide. Titles start with the block numbers. */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { buildEndpointSlice, buildNamespace } from '../../../framework/apiserver/object-builders.ts'
import { runIp } from '../../../framework/netns/network-namespace.ts'
import { GuideClusterFixture } from './guide-fixture.ts'
import { readGuideBlock, replaceOrFail } from './guide-text.ts'

const NODE_ADDRESS = '192.168.1.10'
let cluster: GuideClusterFixture

before(async () => {
  cluster = await GuideClusterFixture.create()
  await cluster.addNodes({ 'node-1': { address: NODE_ADDRESS } })
  await cluster.startController()
})
after(async () => await cluster.close())

test("3.2, 3.3: a third-party guide's pool and L2Advertisement are created", async () => {
  const { stdout } = await cluster.applyOrFail(readGuideBlock('3.2-layer2.yaml'))
  assert.match(stdout, /^ipaddresspool\.metallb\.io\/first-pool created$/m)
  assert.match(stdout, /^l2advertisement\.metallb\.io\/example created$/m)
})

test("3.4, 3.5: a third-party guide's Deployment is created", async () => {
  const { stdout } = await cluster.applyOrFail(readGuideBlock('3.4-deployment.yaml'))
  assert.equal(stdout, 'deployment.apps/nginx-deployment created\n')
})

test("3.6, 3.7, 3.8: in a third-party guide's setup, the Service gets the first address of the pool, and kubectl shows it", async () => {
  await cluster.applyOrFail(readGuideBlock('3.6-service.yaml'))
  assert.equal(await cluster.waitForAddress('nginx-service'), '192.168.1.240')
  await cluster.waitForAssignedCondition('nginx-service', 'True Assigned')
  await cluster.waitForEvents('nginx-service', ['Normal IPAllocated 1'])
  const { stdout } = await cluster.kubectl('get', 'services')
  assert.match(stdout, /^NAME +TYPE +CLUSTER-IP +EXTERNAL-IP +PORT\(S\) +AGE$/m)
  assert.match(stdout, /^nginx-service +LoadBalancer +[\d.]+ +192\.168\.1\.240 +80:\d+\/TCP /m)
})

test("3.10: in a third-party guide's setup, the webhook denies a second pool with the same range but admits its advertisement", async () => {
  const { status, stdout, stderr } = await cluster.apply(readGuideBlock('3.10-interface.yaml'))
  assert.equal(status, 1)
  assert.match(stderr, /denied the request/)
  for (const word of ['poolOverlap', 'layer2-pool', 'first-pool']) assert.ok(stderr.includes(word), stderr)
  assert.equal(stdout, 'l2advertisement.metallb.io/layer2-advertisement created\n')
  await cluster.kubectl('delete', 'l2advertisement', '-n', 'metallb-system', 'layer2-advertisement')
})

test("3.11: in a third-party guide's setup, Kubernetes rejects healthCheckNodePort without the Local policy, and outside the node port range", async () => {
  const asWritten = await cluster.apply(readGuideBlock('3.11-health.yaml'))
  assert.equal(asWritten.status, 1)
  assert.match(asWritten.stderr, /spec\.healthCheckNodePort: Invalid value: 8080: may only be set when .*Local/)
  const local = replaceOrFail(readGuideBlock('3.11-health.yaml'), /^spec:$/m, 'spec:\n  externalTrafficPolicy: Local')
  const outside = await cluster.apply(local)
  assert.equal(outside.status, 1)
  assert.match(outside.stderr, /8080.*not in the valid range/)
})

test("3.11: in a third-party guide's setup, without spec.healthCheckNodePort, the Service is accepted and keeps its address", async () => {
  await cluster.applyOrFail(replaceOrFail(readGuideBlock('3.11-health.yaml'), '  healthCheckNodePort: 8080\n', ''))
  assert.equal(await cluster.waitForAddress('nginx-service'), '192.168.1.240')
})

test("3.11: in a third-party guide's setup, a Service whose health check passes on no node is still announced, with a Warning event", async () => {
  runIp('address', 'add', `${NODE_ADDRESS}/32`, 'dev', 'lo')
  await cluster.client.create(buildEndpointSlice('nginx-service', ['node-1']))
  const memberlistEnv = { METALLB_ML_BIND_ADDR: NODE_ADDRESS, METALLB_ML_LABELS: 'app=metallb,component=speaker' }
  const speaker = cluster.start('speaker', { env: { METALLB_NODE_NAME: 'node-1', ...memberlistEnv } })
  const expectedEvents = ['Normal IPAllocated 1', 'Normal nodeAssigned 1', 'Warning healthCheckNeverPassed 1']
  await cluster.waitForEvents('nginx-service', expectedEvents)
  const { stdout } = await cluster.kubectl('describe', 'service', 'nginx-service')
  assert.match(
    stdout,
    / healthCheckNeverPassed .* port 8080 \(annotation healthCheckNodePort\) has answered 200 on no node/,
  )
  const statuses = await cluster.kubectl('get', 'servicel2statuses', '-n', 'metallb-system')
  assert.match(statuses.stdout, / node-1 +nginx-service +default$/m)
  assert.equal(await speaker.stop(), 0)
})

test("3.12: in a third-party guide's setup, an Ingress controller in another namespace gets the next address", async () => {
  const { status, stdout, stderr } = await cluster.apply(readGuideBlock('3.12-ingress.yaml'))
  assert.equal(status, 1)
  assert.match(stderr, /namespaces "ingress-nginx" not found/)
  assert.equal(stdout, 'ingress.networking.k8s.io/nginx-ingress created\n')
  await cluster.client.create(buildNamespace('ingress-nginx'))
  await cluster.applyOrFail(readGuideBlock('3.12-ingress.yaml'))
  assert.equal(await cluster.waitForAddress('nginx-ingress', 'ingress-nginx'), '192.168.1.241')
})

test("3.13: in a third-party guide's setup, the troubleshooting commands show the Service and no BGPPeers", async () => {
  const services = await cluster.kubectl('get', 'svc', '-o', 'wide')
  assert.match(services.stdout, /^nginx-service .* 192\.168\.1\.240 .* app=nginx$/m)
  const peers = await cluster.kubectl('get', 'bgppeers', '-n', 'metallb-system')
  assert.equal(peers.status, 0)
  assert.equal(peers.stderr, 'No resources found in metallb-system namespace.\n')
})

test("3.10: in a third-party guide's setup, the single-interface configuration assigns an address when applied alone", async () => {
  await cluster.clear()
  await cluster.applyOrFail(readGuideBlock('3.10-interface.yaml'))
  await cluster.applyOrFail(readGuideBlock('3.6-service.yaml'))
  assert.equal(await cluster.waitForAddress('nginx-service'), '192.168.1.240')
  const { stdout } = await cluster.kubectl('get', 'l2advertisements', '-n', 'metallb-system')
  assert.match(stdout, /^NAME +IPADDRESSPOOLS +IPADDRESSPOOL SELECTORS +INTERFACES$/m)
  assert.match(stdout, /^layer2-advertisement +\["layer2-pool"\] +\["eth0"\]$/m)
})

test("3.11: in a third-party guide's setup, a new Service with the deprecated annotation gets a deprecatedAnnotation event", async () => {
  await cluster.kubectl('delete', 'service', 'nginx-service')
  await cluster.applyOrFail(replaceOrFail(readGuideBlock('3.11-health.yaml'), '  healthCheckNodePort: 8080\n', ''))
  assert.equal(await cluster.waitForAddress('nginx-service'), '192.168.1.240')
  await cluster.waitForEvents('nginx-service', ['Normal IPAllocated 1', 'Warning deprecatedAnnotation 1'])
})

test("3.9: in a guide's setup, a v1beta1 BGPPeer is accepted with a warning and read back as v1beta2, and the Service gets its address", async () => {
  await cluster.clear()
  const { stderr } = await cluster.applyOrFail(readGuideBlock('3.9-bgp.yaml'))
  assert.match(stderr, /^Warning: v1beta1 is deprecated, please use v1beta2$/m)
  const { stdout } = await cluster.kubectl('get', 'bgppeer', 'router1', '-n', 'metallb-system', '-o', 'json')
  const { apiVersion, spec } = JSON.parse(stdout)
  assert.equal(apiVersion, 'metallb.io/v1beta2')
  assert.deepEqual([spec.holdTime, spec.keepaliveTime, spec.routerID], ['30s', '10s', '192.168.1.10'])
  await cluster.applyOrFail(readGuideBlock('3.6-service.yaml'))
  assert.equal(await cluster.waitForAddress('nginx-service'), '203.0.113.0')
})

test("3.9: in a third-party guide's setup, hostnames in BGPAdvertisement spec.peers cause an unknownPeer warning", async () => {
  await cluster.kubectl('delete', 'bgpadvertisement', '-n', 'metallb-system', 'bgp-advertisement')
  const { stderr } = await cluster.applyOrFail(readGuideBlock('3.9-bgp.yaml'))
  assert.match(stderr, /^Warning: .*no BGPPeer router1\.example\.com.*router1 \(unknownPeer\)$/m)
})

test("3.9: in a third-party guide's setup, the BGPAdvertisement is valid with the BGPPeer's name instead of hostnames", async () => {
  const hosts = 'peers: [router1.example.com, router2.example.com]'
  const { stdout } = await cluster.applyOrFail(replaceOrFail(readGuideBlock('3.9-bgp.yaml'), hosts, 'peers: [router1]'))
  assert.match(stdout, /^bgpadvertisement\.metallb\.io\/bgp-advertisement configured$/m)
  await cluster.waitForConfigState('Valid')
})
