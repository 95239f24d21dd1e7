// SPDX-License-Identifier: Apache-2.0
/**
 * Tests connection forwarding with real speakers on nodes with two networks. The InternalIPs are on `mgmt`, and the
 * Service addresses are advertised on `uplink`. conn-forwarding.long.test.ts runs this file. Each test continues from
 * the state that the previous one left.
 *
 * Without arguments, the reverse path filter is strict. With `transit`, the nodes share no subnet on `uplink`, so
 * forwarded packets use `mgmt`. With `asymmetric`, the default route uses a third interface.
 */
import assert from 'node:assert/strict'
import { mkdirSync, renameSync, writeFileSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { run } from '../../lab/command.ts'
import { sandboxDirectory } from '../../lab/sandbox.ts'
import { core, l2, pool } from '../model/objects.ts'
import {
  ADDRESSES,
  addressed,
  broken,
  buildScene,
  close,
  configure,
  eventually,
  inside,
  leave,
  listed,
  PATIENCE_MS,
  start,
} from './connections-scene.ts'

const LAUNCHER = join(import.meta.dirname, '../../bin/metallb')
const DIRECTORY = sandboxDirectory() ?? ''
const MANIFESTS = join(DIRECTORY, 'manifests')
const NODES = [1, 2] as const
const [IS_TRANSIT, IS_ASYMMETRIC] = ['transit', 'asymmetric'].map((name) => process.argv.includes(name))

/** Desired cluster state: the Service that has the addresses, the nodes of its Pods, and the drained node. */
type ClusterState = Readonly<{ service: string; pods: readonly number[]; drained?: number }>

function writeManifests({ service, pods, drained }: ClusterState): void {
  const nodes = NODES.map((node) => {
    const addresses = [`10.9.0.${node}`, `fd09::${node}`].map((address) => ({ type: 'InternalIP', address }))
    const annotations = node === drained ? { 'metallb.io/drain': 'test' } : {}
    return { apiVersion: 'v1', kind: 'Node', metadata: { name: `node-${node}`, annotations }, status: { addresses } }
  })
  const spec = { type: 'LoadBalancer', externalTrafficPolicy: 'Local', ports: [{ port: 80 }] }
  const status = { loadBalancer: { ingress: ADDRESSES.map((ip) => ({ ip })) } }
  const slice = {
    apiVersion: 'discovery.k8s.io/v1',
    kind: 'EndpointSlice',
    metadata: { name: service, namespace: 'default', labels: { 'kubernetes.io/service-name': service } },
    addressType: 'IPv4',
    endpoints: pods.map((node) => ({ addresses: [`10.244.${node}.2`], nodeName: `node-${node}` })),
  }
  const items = [
    ...nodes,
    pool('public', ['192.0.2.0/24', '2001:db8:80::/64']),
    l2('public', { interfaces: ['uplink'] }),
    core('Service', service, { spec, status }, { namespace: 'default' }),
    slice,
  ]
  writeFileSync(join(DIRECTORY, 'next'), JSON.stringify({ apiVersion: 'v1', kind: 'List', items }))
  renameSync(join(DIRECTORY, 'next'), join(MANIFESTS, 'objects.json'))
}

/** Waits until the router's neighbour cache sends both addresses to the node. */
async function waitForOwner(node: number): Promise<void> {
  const mac = (await run(inside(`node-${node}`, 'cat', '/sys/class/net/uplink/address'))).trim()
  await eventually(`the router sends both addresses to node-${node}`, async () => {
    const lines = (await run(['ip', '-n', 'router', 'neighbour'])).split('\n')
    return ADDRESSES.every((address) => lines.some((line) => line.startsWith(`${address} `) && line.includes(mac)))
  })
}

async function openConnections(): Promise<Socket[]> {
  const sockets = ADDRESSES.flatMap((host) =>
    Array.from({ length: 10 }, () => connect({ host, port: 80, noDelay: true }).on('error', () => {})),
  )
  assert.equal(await broken(sockets), 0)
  return sockets
}

/**
 * Creates a dedicated subnet between a node and the router on the given interfaces, and makes it the node's default
 * route.
 */
async function routeBy(node: number, [link, routerLink]: readonly [string, string], network: number): Promise<void> {
  const [ipv4, ipv6] = [`10.${network}.0.`, `fd${network}::`]
  await configure('router', addressed(routerLink, `${ipv4}254/24`, `${ipv6}254`))
  await configure(`node-${node}`, [
    `address flush dev ${link} scope global`,
    ...addressed(link, `${ipv4}1/24`, `${ipv6}1`),
    `route replace default via ${ipv4}254`,
    `route replace ::/0 via ${ipv6}254`,
  ])
}

const writers = await buildScene()
after(leave)
await configure(
  'router',
  ADDRESSES.map((address) => `route add ${address} dev switch`),
)
await configure('node-1', ['link add mgmt type veth peer name mgmt netns node-2'])
if (IS_TRANSIT) await routeBy(2, ['uplink', 'switch'], 20)
for (const node of IS_ASYMMETRIC ? NODES : []) {
  await configure('router', [`link add back${node} type veth peer name back netns node-${node}`])
  await routeBy(node, ['back', `back${node}`], 30 + node)
}
mkdirSync(MANIFESTS)
writeManifests({ service: 'old', pods: [1] })
await Promise.all(
  NODES.map(async (node) => {
    const host = `node-${node}`
    const writer = writers[node - 1] ?? assert.fail()
    await configure(host, addressed('mgmt', `10.9.0.${node}/24`, `fd09::${node}`))
    await run(inside(host, 'sysctl', '-w', `net.ipv4.conf.all.rp_filter=${IS_TRANSIT || IS_ASYMMETRIC ? 2 : 1}`))
    await writer.restart()
    const place = ['--manifests', MANIFESTS, '--node-name', host, '--run-dir', join(DIRECTORY, `run-${node}`)]
    const flags = [
      '--ml-bindaddr',
      `10.9.0.${node}`,
      '--connections',
      'find',
      '--connections-socket',
      writer.socketPath,
    ]
    await start(host, [LAUNCHER, 'speaker', ...place, ...flags], `speaker-${node}`).said(
      '"msg":"ready"',
      2 * PATIENCE_MS,
    )
  }),
)

test('connections survive when their address moves to a Service with policy Local on another node', async () => {
  await eventually('node-2 forwards to the addresses of node-1', async () => {
    const ruleset = await listed('node-2', 'ruleset')
    const targets = IS_TRANSIT ? ['10.9.0.1', 'fd09::1'] : ['10.0.0.1', 'fd00::1']
    return targets.every((target) => ruleset.includes(`: ${target}`))
  })
  const sockets = await openConnections()
  writeManifests({ service: 'new', pods: [2] })
  await waitForOwner(2)
  assert.equal(await broken(sockets), 0)
  close(sockets)
})

test('connections survive when the announcing node loses its conntrack entries', async () => {
  const sockets = await openConnections()
  await run(inside('node-2', 'conntrack', '--flush'))
  assert.equal(await broken(sockets), 0)
  close(sockets)
})

test('connections survive a drain, and the reverse-path filter drops no forwarded packet', async () => {
  const sockets = await openConnections()
  writeManifests({ service: 'new', pods: [1, 2], drained: 2 })
  await waitForOwner(1)
  assert.equal(await broken(sockets), 0)
  assert.match(await run(inside('node-2', 'nstat', '-asz', 'TcpExtIPReversePathFilter')), /Filter +0 /)
  close(sockets)
})
