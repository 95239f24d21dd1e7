// SPDX-License-Identifier: Apache-2.0
/**
 * Tests a fourth cluster that runs the guide's nginx in front of the three clusters, and the guide's scripts. Titles
 * start with the block numbers. routers-fleet.long.test.ts imports this file.
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { parse } from 'yaml'
import { getNestedField, getNestedString } from '../../../../src/lib/unstructured.ts'
import { buildEndpointSlice } from '../../../framework/apiserver/object-builders.ts'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'
import { waitForObject } from '../../../framework/apiserver/wait-for-objects.ts'
import { FleetCluster } from '../../../framework/fleet/fleet-cluster.ts'
import { buildDemoEndpointSlice } from '../../../framework/fleet/fleet-manifests.ts'
import { buildClusterHostConfigs, type FleetClusterConfig } from '../../../framework/fleet/topology.ts'
import { addHosts } from '../../../framework/netns/bridge-network.ts'
import { renderKubeProxyRules } from '../../../framework/netns/fake-kube-proxy.ts'
import { LoggedProcess } from '../../../framework/netns/logged-process.ts'
import type { NetnsHost } from '../../../framework/netns/netns-host.ts'
import { run } from '../../../framework/netns/run-command.ts'
import { GuideClusterFixture } from '../guides/guide-fixture.ts'
import { GLOBAL_POOL_YAML } from '../guides/guide-multi-cluster-manifests.ts'
import { readGuideBlock, replaceOrFail } from '../guides/guide-text.ts'
import {
  fetchRespondingCluster,
  fixture,
  formatExpectedRoutes,
  members,
  parseRespondingCluster,
  waitForFleetRoutes,
} from './routers-fleet-shared-fixture.ts'

const [primary] = members
assert.ok(primary)
const ADDRESS = '192.168.100.200'
const NODE = { name: 'global-1', address: '10.0.0.41', podAddress: '10.244.41.2' }
const GLOBAL_CLUSTER_PLAN: FleetClusterConfig = {
  name: 'global',
  asn: 64_504,
  host: 'cluster-global',
  address: '10.0.0.40',
  nodes: [NODE],
}
/** The guide's image has the stream module built in, whereas Debian's package ships it as a loadable file. */
const LOAD_STREAM_MODULE_ARGS = ['-g', 'load_module /usr/lib/nginx/modules/ngx_stream_module.so; daemon off;']
/**
 * Runs the guide's script and nginx at ten times real speed, so that the script's sleeps and nginx's timeouts keep
 * their proportions. The clusters run in real time.
 */
const FAKETIME_X10 = ['faketime', '-f', '+0 x10']

let cluster: FleetCluster | undefined
let node: NetnsHost | undefined
let nginx: LoggedProcess | undefined
after(async () => {
  nginx?.signal('SIGKILL')
  node?.stopAgent()
  await cluster?.powerOff()
})

test("0.15: in a third-party guide's setup, the global load balancer Service gets its address, which the routers resolve by ARP", async () => {
  const hosts = await addHosts(buildClusterHostConfigs(GLOBAL_CLUSTER_PLAN))
  node = hosts.at(-1)
  cluster = await FleetCluster.start(GLOBAL_CLUSTER_PLAN, { hosts, directory: fixture.directory })
  const guideCluster = new GuideClusterFixture(cluster.server)
  await guideCluster.applyOrFail(GLOBAL_POOL_YAML)
  await guideCluster.applyOrFail(readGuideBlock('0.15-global-lb.yaml'))
  const slice = buildEndpointSlice('global-lb', [NODE.name])
  await guideCluster.client.apply({ ...slice, metadata: { ...slice.metadata, namespace: 'global-lb' } })
  assert.equal(await guideCluster.waitForAddress('global-lb', 'global-lb'), ADDRESS)
  const pod = { pod: 'global-lb', node: NODE.name, ip: NODE.podAddress, port: 80 }
  const frontend = { ip: ADDRESS, protocol: 'TCP', port: 80, backends: [pod] }
  await node?.run(['nft', '-f', '-'], renderKubeProxyRules([frontend]))
  for (const { router } of fixture.routers) await router.host.run(['ip', 'route', 'add', ADDRESS, 'dev', 'eth0'])
})

test("0.14: in a third-party guide's setup, nginx rejects the NGINX Plus health_check directive, and without it proxies clients to cluster a", async () => {
  const directory = createScratchDirectory('nginx')
  const file = join(directory, 'nginx.conf')
  const written = getNestedString(parse(readGuideBlock('0.14-nginx-global-lb.yaml')), 'data', 'nginx.conf')
  const command = ['nginx', '-c', file, ...LOAD_STREAM_MODULE_ARGS]
  // Use private mounts for nginx's logs and for faketime's files, which are named by PID and would collide with other
  // sandboxes.
  for (const path of ['/var/log/nginx', '/dev/shm']) await run(['mount', '-t', 'tmpfs', 'lab', path])
  writeFileSync(file, written)
  assert.ok(node)
  await assert.rejects(node.run([...command, '-t']), /unknown directive "health_check"/)
  writeFileSync(file, replaceOrFail(written, /^ *health_check .*\n/m, ''))
  await node.run([...command, '-t'])
  nginx = new LoggedProcess({ name: 'nginx', command: [...FAKETIME_X10, ...command], host: node }, directory)
  assert.equal(await fetchRespondingCluster(ADDRESS), 'a')
  assert.deepEqual(await node.fetch('http://10.0.0.41:8080/health'), { ok: true, body: 'OK' })
})

/** Removes and restores the endpoints as the Deployment is scaled, in place of the Kubernetes controllers. */
async function followScaling(): Promise<void> {
  assert.ok(primary)
  const { client } = primary.guideCluster
  const target = { path: '/apis/apps/v1/namespaces/default/deployments', name: 'demo-app' }
  const waitForReplicas = async (count: number) =>
    await waitForObject(
      client,
      target,
      (object) => getNestedField(object, 'spec', 'replicas') === count,
      `${count} replicas`,
    )
  await waitForReplicas(0)
  await client.delete(buildDemoEndpointSlice(primary.cluster.config))
  await waitForReplicas(3)
  await client.apply(buildDemoEndpointSlice(primary.cluster.config))
}

test("0.23: every request gets a response while a third-party guide's failover script scales cluster a down and up again", async () => {
  const { guideCluster } = primary
  await guideCluster.kubectl('config', 'rename-context', 'lab', 'cluster-a')
  const script = join(import.meta.dirname, '../guides/blocks/0.23-failover.sh')
  const [{ status, stdout, stderr }] = await Promise.all([
    guideCluster.run(['ip', 'netns', 'exec', 'client', ...FAKETIME_X10, 'bash', script]),
    followScaling(),
  ])
  assert.equal(status, 0, stderr)
  assert.ok(stdout.endsWith('\n=== Failover Test Complete ===\n'), stdout)
  const parts = stdout.split(/^(?:Simulating|Restoring) Cluster A.*$/m).map((part) => {
    const responses = part.matchAll(/Response(?: \d+)?: (.*)$/gm)
    return [...responses].map(([, body = '']) => parseRespondingCluster(body)).join('')
  })
  const [before = '', during = '', afterwards = ''] = parts
  assert.equal(before, 'a'.repeat(10))
  assert.match(during, /^a*[bc]+$/)
  assert.match(afterwards, /^[bc]*a+$/)
})

test("0.18: a third-party guide's health check script finds three healthy clusters, and two after one loses its last Pod", async () => {
  const script = join(createScratchDirectory('script'), 'health-check.sh')
  writeFileSync(
    script,
    getNestedString(parse(readGuideBlock('0.18-health-check.yaml').split('---\n')[0] ?? ''), 'data', 'health-check.sh'),
  )
  // The script loops forever. Override `sleep` so that it exits after checking every cluster once.
  const round = ['ip', 'netns', 'exec', NODE.name, 'bash', '-c', 'sleep() { exit; }; . "$0"', script]
  const runHealthCheck = async () => (await primary.guideCluster.run(round)).stdout.trimEnd().split('\n').slice(1)
  const healthy = members.flatMap(({ letter, chosen }) => [
    `HEALTHY: cluster-${letter} (192.168.100.${chosen})`,
    `Restoring DNS weight for cluster-${letter}`,
  ])
  assert.deepEqual(await runHealthCheck(), healthy)
  await primary.guideCluster.client.delete(buildDemoEndpointSlice(primary.cluster.config))
  await waitForFleetRoutes(
    formatExpectedRoutes(({ chosen }) => `192.168.100.${chosen}`).filter((path) => !path.includes(' a-')),
  )
  const lost = [`UN${healthy[0]} - Response: 000`, 'Setting DNS weight to 0 for cluster-a']
  assert.deepEqual(await runHealthCheck(), [...lost, ...healthy.slice(2)])
})
