// SPDX-License-Identifier: Apache-2.0
/**
 * Tests a fourth cluster that runs the guide's nginx in front of the three clusters, and the guide's scripts. Titles
 * start with the block numbers. routers-fleet.ts imports this file.
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { parse } from 'yaml'
import { endpointSlice } from '../../lab/cluster/objects.ts'
import { observed } from '../../lab/cluster/observe.ts'
import { scratchDirectory } from '../../lab/cluster/scratch.ts'
import { run } from '../../lab/command.ts'
import { FleetCluster } from '../../lab/fleet/cluster.ts'
import { demoEndpoints } from '../../lab/fleet/objects.ts'
import { type ClusterPlan, clusterHosts } from '../../lab/fleet/plans.ts'
import { forwardingRules } from '../../lab/forwarding.ts'
import type { Host } from '../../lab/host.ts'
import { addHosts } from '../../lab/network.ts'
import { Program } from '../../lab/program.ts'
import { fieldAt, textAt } from '../../src/lib/unchecked.ts'
import { GLOBAL_POOL } from './guide-clusters.ts'
import { corrected, guide } from './guide-text.ts'
import { GuideWorld } from './guide-world.ts'
import { answererIn, answererOf, members, pathsTo, routesAre, scene } from './routers-fleet-open.ts'

const [primary] = members
assert.ok(primary)
const ADDRESS = '192.168.100.200'
const NODE = { name: 'global-1', address: '10.0.0.41', podAddress: '10.244.41.2' }
const PLACE: ClusterPlan = { name: 'global', asn: 64_504, host: 'cluster-global', address: '10.0.0.40', nodes: [NODE] }
/** The guide's image has the stream module built in, whereas Debian's package ships it as a loadable file. */
const WITH_STREAMS = ['-g', 'load_module /usr/lib/nginx/modules/ngx_stream_module.so; daemon off;']
/**
 * Runs the guide's script and nginx at ten times real speed, so that the script's sleeps and nginx's timeouts keep
 * their proportions. The clusters run in real time.
 */
const HURRIED = ['faketime', '-f', '+0 x10']

let cluster: FleetCluster | undefined
let node: Host | undefined
let nginx: Program | undefined
after(async () => {
  nginx?.signal('SIGKILL')
  node?.dismiss()
  await cluster?.lose()
})

test('0.15: the global load balancer Service gets its address, which the routers resolve by ARP', async () => {
  const hosts = await addHosts(clusterHosts(PLACE))
  node = hosts.at(-1)
  cluster = await FleetCluster.start(PLACE, { hosts, directory: scene.directory })
  const world = new GuideWorld(cluster.server)
  await world.applied(GLOBAL_POOL)
  await world.applied(guide('0.15-global-lb.yaml'))
  const slice = endpointSlice('global-lb', [NODE.name])
  await world.client.apply({ ...slice, metadata: { ...slice.metadata, namespace: 'global-lb' } })
  assert.equal(await world.addressOf('global-lb', 'global-lb'), ADDRESS)
  const pod = { pod: 'global-lb', node: NODE.name, ip: NODE.podAddress, port: 80 }
  const frontend = { ip: ADDRESS, protocol: 'TCP', port: 80, backends: [pod] }
  await node?.run(['nft', '-f', '-'], forwardingRules([frontend]))
  for (const { router } of scene.routers) await router.host.run(['ip', 'route', 'add', ADDRESS, 'dev', 'eth0'])
})

test('0.14: nginx rejects the NGINX Plus health_check directive, and without it proxies clients to cluster a', async () => {
  const directory = scratchDirectory('nginx')
  const file = join(directory, 'nginx.conf')
  const written = textAt(parse(guide('0.14-nginx-global-lb.yaml')), 'data', 'nginx.conf')
  const command = ['nginx', '-c', file, ...WITH_STREAMS]
  // Use private mounts for nginx's logs and for faketime's files, which are named by PID and would collide with other
  // sandboxes.
  for (const path of ['/var/log/nginx', '/dev/shm']) await run(['mount', '-t', 'tmpfs', 'lab', path])
  writeFileSync(file, written)
  assert.ok(node)
  await assert.rejects(node.run([...command, '-t']), /unknown directive "health_check"/)
  writeFileSync(file, corrected(written, /^ *health_check .*\n/m, ''))
  await node.run([...command, '-t'])
  nginx = new Program({ name: 'nginx', command: [...HURRIED, ...command], host: node }, directory)
  assert.equal(await answererOf(ADDRESS), 'a')
  assert.deepEqual(await node.fetch('http://10.0.0.41:8080/health'), { ok: true, body: 'OK' })
})

/** Removes and restores the endpoints as the Deployment is scaled, in place of the Kubernetes controllers. */
async function followScaling(): Promise<void> {
  assert.ok(primary)
  const { client } = primary.world
  const place = { path: '/apis/apps/v1/namespaces/default/deployments', name: 'demo-app' }
  const scaledTo = async (count: number) =>
    await observed(client, place, (object) => fieldAt(object, 'spec', 'replicas') === count, `${count} replicas`)
  await scaledTo(0)
  await client.delete(demoEndpoints(primary.cluster.plan))
  await scaledTo(3)
  await client.apply(demoEndpoints(primary.cluster.plan))
}

test('0.23: every request gets a response while the failover script scales cluster a down and up again', async () => {
  const { world } = primary
  await world.kubectl('config', 'rename-context', 'lab', 'cluster-a')
  const script = join(import.meta.dirname, 'guides/0.23-failover.sh')
  const [{ status, stdout, stderr }] = await Promise.all([
    world.run(['ip', 'netns', 'exec', 'client', ...HURRIED, 'bash', script]),
    followScaling(),
  ])
  assert.equal(status, 0, stderr)
  assert.ok(stdout.endsWith('\n=== Failover Test Complete ===\n'), stdout)
  const parts = stdout.split(/^(?:Simulating|Restoring) Cluster A.*$/m).map((part) => {
    const answers = part.matchAll(/Response(?: \d+)?: (.*)$/gm)
    return [...answers].map(([, body = '']) => answererIn(body)).join('')
  })
  const [before = '', during = '', afterwards = ''] = parts
  assert.equal(before, 'a'.repeat(10))
  assert.match(during, /^a*[bc]+$/)
  assert.match(afterwards, /^[bc]*a+$/)
})

test('0.18: the health check script finds three healthy clusters, and two after one loses its last Pod', async () => {
  const script = join(scratchDirectory('script'), 'health-check.sh')
  writeFileSync(
    script,
    textAt(parse(guide('0.18-health-check.yaml').split('---\n')[0] ?? ''), 'data', 'health-check.sh'),
  )
  // The script loops forever. Override `sleep` so that it exits after checking every cluster once.
  const round = ['ip', 'netns', 'exec', NODE.name, 'bash', '-c', 'sleep() { exit; }; . "$0"', script]
  const found = async () => (await primary.world.run(round)).stdout.trimEnd().split('\n').slice(1)
  const healthy = members.flatMap(({ letter, chosen }) => [
    `HEALTHY: cluster-${letter} (192.168.100.${chosen})`,
    `Restoring DNS weight for cluster-${letter}`,
  ])
  assert.deepEqual(await found(), healthy)
  await primary.world.client.delete(demoEndpoints(primary.cluster.plan))
  await routesAre(pathsTo(({ chosen }) => `192.168.100.${chosen}`).filter((path) => !path.includes(' a-')))
  const lost = [`UN${healthy[0]} - Response: 000`, 'Setting DNS weight to 0 for cluster-a']
  assert.deepEqual(await found(), [...lost, ...healthy.slice(2)])
})
