// SPDX-License-Identifier: Apache-2.0
/** Follows the third-party multi-cluster guide, one cluster at a time. Titles start with the block numbers. */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { buildNamespace } from '../../../framework/apiserver/object-builders.ts'
import { GuideClusterFixture } from './guide-fixture.ts'
import {
  buildBgpYaml,
  buildDemoAppYaml,
  buildPoolYaml,
  GLOBAL_POOL_YAML,
  GUIDE_CLUSTERS,
} from './guide-multi-cluster-manifests.ts'
import { readGuideBlock, replaceOrFail } from './guide-text.ts'

let cluster: GuideClusterFixture

before(async () => {
  cluster = await GuideClusterFixture.create()
  const nodes = [1, 2, 3].map((at) => [`node-${at}`, { address: `10.0.0.1${at}` }] as const)
  await cluster.addNodes(Object.fromEntries(nodes))
  await cluster.startController()
})
after(async () => await cluster.close())

for (const parameters of GUIDE_CLUSTERS) {
  const { letter, first, chosen } = parameters

  test(`0.5, 0.6, 0.7, 0.8: in a third-party guide's setup, the pool of cluster ${letter} is created and has 50 available addresses`, async () => {
    await cluster.clear()
    const { stdout } = await cluster.applyOrFail(buildPoolYaml(parameters))
    const [pool, advertisement] = [`cluster-${letter}-pool`, `cluster-${letter}-l2`]
    assert.match(
      stdout,
      new RegExp(`^ipaddresspool.metallb.io/${pool} created\nl2advertisement.*/${advertisement} created$`, 'm'),
    )
    await cluster.waitForAvailableAddresses({ [pool]: 50 })
    const { stdout: shown } = await cluster.kubectl('get', 'ipaddresspools', '-n', 'metallb-system')
    assert.match(
      shown,
      new RegExp(
        `^NAME +AUTO ASSIGN +AVOID BUGGY IPS +ADDRESSES +IN USE +FREE +RETAINED\n${pool} +true +false +\\["192\\.168\\.100\\.`,
      ),
    )
  })

  test(`0.9, 0.10, 0.11, 0.12: in a guide's setup, the BGP configuration of cluster ${letter} is valid although its BFDProfile is applied last`, async () => {
    const { stdout } = await cluster.applyOrFail(buildBgpYaml(parameters))
    assert.deepEqual(stdout.trimEnd().split('\n'), [
      'bgppeer.metallb.io/router-1 created',
      'bgppeer.metallb.io/router-2 created',
      `bgpadvertisement.metallb.io/cluster-${letter}-advertisement created`,
      'bfdprofile.metallb.io/production created',
    ])
    await cluster.waitForConfigState('Valid')
  })

  test(`0.16, 0.17: in a third-party guide's setup, the application of cluster ${letter} gets the first address of its pool`, async () => {
    await cluster.applyOrFail(buildDemoAppYaml(parameters))
    assert.equal(await cluster.waitForAddress('demo-app'), `192.168.100.${first}`)
    await cluster.waitForEvents('demo-app', ['Normal IPAllocated 1', 'Warning deprecatedAnnotation 1'])
  })

  test(`0.16, 0.17: in a third-party guide's setup, the application of cluster ${letter} gets the address that it requests`, async () => {
    await cluster.applyOrFail(buildDemoAppYaml(parameters, `192.168.100.${chosen}`))
    await cluster.waitForSpecificAddress('demo-app', `192.168.100.${chosen}`)
  })
}

test("0.25: in a third-party guide's setup, the troubleshooting commands for an unannounced address show the pool and the Service", async () => {
  const pools = await cluster.kubectl('get', 'ipaddresspools', '-n', 'metallb-system', '-o', 'yaml')
  assert.match(pools.stdout, /^ {4}- 192\.168\.100\.101-192\.168\.100\.150$/m)
  const template =
    '{range .items[?(@.spec.type=="LoadBalancer")]}{.metadata.namespace}/{.metadata.name}: {.status.loadBalancer.ingress[0].ip}{"\\n"}{end}'
  const { status, stdout } = await cluster.kubectl('get', 'services', '-A', '-o', `jsonpath=${template}`)
  assert.deepEqual([status, stdout], [0, 'default/demo-app: 192.168.100.110\n'])
})

test("0.5, 0.6, 0.7: in a third-party guide's setup, the pools of all three clusters do not overlap when applied to one cluster", async () => {
  await cluster.clear()
  await cluster.applyOrFail(GUIDE_CLUSTERS.map(buildPoolYaml).join('---\n'))
  await cluster.waitForAvailableAddresses({ 'cluster-a-pool': 50, 'cluster-b-pool': 50, 'cluster-c-pool': 50 })
  await cluster.waitForConfigState('Valid')
})

test("0.13: in a third-party guide's setup, the API server accepts the ExternalDNS manifests", async () => {
  assert.equal(
    (await cluster.applyOrFail(readGuideBlock('0.13-external-dns.yaml'))).stdout.trimEnd().split('\n').length,
    4,
  )
})

test("0.15: in a third-party guide's setup, a request for an address outside all pools fails, with an event and a condition", async () => {
  await cluster.clear()
  await cluster.applyOrFail(buildPoolYaml(GUIDE_CLUSTERS[0]))
  await cluster.applyOrFail(readGuideBlock('0.15-global-lb.yaml'))
  await cluster.waitForAssignedCondition('global-lb', 'False AddressInNoPool', 'global-lb')
  await cluster.waitForEvents('global-lb', ['Warning AllocationFailed 1'], 'global-lb')
})

test("0.15: in a third-party guide's setup, the address is assigned once a pool contains it, and the deprecated annotation is reported once", async () => {
  await cluster.applyOrFail(GLOBAL_POOL_YAML)
  assert.equal(await cluster.waitForAddress('global-lb', 'global-lb'), '192.168.100.200')
  await cluster.waitForAssignedCondition('global-lb', 'True Assigned', 'global-lb')
  const all = ['Warning AllocationFailed 1', 'Normal IPAllocated 1', 'Warning deprecatedAnnotation 1']
  await cluster.waitForEvents('global-lb', all, 'global-lb')
})

test("0.14, 0.18: in a third-party guide's setup, the nginx and health check manifests are accepted only if their namespace exists", async () => {
  const nginx = readGuideBlock('0.14-nginx-global-lb.yaml')
  const { status, stderr } = await cluster.apply(replaceOrFail(nginx, 'namespace: global-lb', 'namespace: forgotten'))
  assert.equal(status, 1)
  assert.match(stderr, /namespaces "forgotten" not found/)
  await cluster.applyOrFail(nginx)
  await cluster.applyOrFail(readGuideBlock('0.18-health-check.yaml'))
})

test("0.19, 0.20: in a third-party guide's setup, the API server rejects Istio kinds when Istio is not installed", async () => {
  for (const [name, kind] of [
    ['0.19-istio-operator.yaml', 'IstioOperator'],
    ['0.20-istio-traffic.yaml', 'VirtualService'],
  ] as const) {
    const { status, stderr } = await cluster.apply(readGuideBlock(name))
    assert.equal(status, 1)
    assert.match(stderr, new RegExp(`no matches for kind "${kind}" in version "[a-z.]*istio.io/`))
  }
})

test("0.21, 0.22: in a third-party guide's setup, the API server accepts the Prometheus and Grafana ConfigMaps", async () => {
  await cluster.client.create(buildNamespace('monitoring'))
  await cluster.applyOrFail(readGuideBlock('0.21-prometheus.yaml'))
  await cluster.applyOrFail(readGuideBlock('0.22-grafana.yaml'))
  const dashboard = ['configmap', 'metallb-multicluster-dashboard', '-n', 'monitoring', '-o', 'json']
  const { data } = JSON.parse((await cluster.kubectl('get', ...dashboard)).stdout)
  assert.equal(JSON.parse(data['metallb-multicluster.json']).dashboard.panels.length, 4)
})
