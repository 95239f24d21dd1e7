// SPDX-License-Identifier: Apache-2.0
/**
 * Tests connection forwarding with real speakers on nodes with two networks. The InternalIPs are on `mgmt`, and the
 * Service addresses are advertised on `uplink`.
 */
import assert from 'node:assert/strict'
import { mkdirSync, renameSync, writeFileSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { buildCoreObject, buildL2Advertisement, buildPoolObject } from '../../framework/builders/model/kube-objects.ts'
import { disableChecksumOffload } from '../../framework/netns/checksum-offload.ts'
import { runIpBatch } from '../../framework/netns/ip-batch.ts'
import { run } from '../../framework/netns/run-command.ts'
import { getSandboxDirectory } from '../../framework/netns/sandbox.ts'
import {
  applyNftScript,
  buildAddressCommands,
  buildForwardingNetwork,
  buildNetnsCommand,
  countBrokenConnections,
  destroySockets,
  listNftObjects,
  SERVICE_IPS,
  startOnHost,
  stopForwardingFixture,
  TIMEOUT_MS,
  waitForCondition,
} from '../../framework/nftables/conn-forwarding-fixture.ts'
import {
  addTraffic,
  assertCountersMatchCapture,
  NO_TRAFFIC,
  scrapeTraffic,
  startCapture,
} from './traffic-metrics-fixture.ts'

const LAUNCHER = join(import.meta.dirname, '../../../bin/metallb')
const DIRECTORY = getSandboxDirectory() ?? ''
const MANIFESTS = join(DIRECTORY, 'manifests')
const NODES = [1, 2] as const

/**
 * - `symmetric`: all traffic uses `uplink`, and the reverse path filter is strict.
 * - `transit`: the nodes share no subnet on `uplink`, so forwarded packets use `mgmt`.
 * - `asymmetric`: the default route uses a third interface.
 * - `macvlan`: the addresses are also advertised on a macvlan of `uplink`, to which the router sends.
 */
type Topology = 'symmetric' | 'transit' | 'asymmetric' | 'macvlan'

/** Desired cluster state: the Service that has the addresses, the nodes of its Pods, and the drained node. */
type ClusterState = Readonly<{ service: string; pods: readonly number[]; drained?: number }>

function writeManifests({ service, pods, drained }: ClusterState): void {
  const nodes = NODES.map((node) => {
    const addresses = [`10.9.0.${node}`, `fd09::${node}`].map((address) => ({ type: 'InternalIP', address }))
    const annotations = node === drained ? { 'metallb.io/drain': 'test' } : {}
    return { apiVersion: 'v1', kind: 'Node', metadata: { name: `node-${node}`, annotations }, status: { addresses } }
  })
  const spec = { type: 'LoadBalancer', externalTrafficPolicy: 'Local', ports: [{ port: 80 }] }
  const status = { loadBalancer: { ingress: SERVICE_IPS.map((ip) => ({ ip })) } }
  const slice = {
    apiVersion: 'discovery.k8s.io/v1',
    kind: 'EndpointSlice',
    metadata: { name: service, namespace: 'default', labels: { 'kubernetes.io/service-name': service } },
    addressType: 'IPv4',
    endpoints: pods.map((node) => ({ addresses: [`10.244.${node}.2`], nodeName: `node-${node}` })),
  }
  const items = [
    ...nodes,
    buildPoolObject('public', ['192.0.2.0/24', '2001:db8:80::/64']),
    buildL2Advertisement('public', { interfaces: ['uplink'] }),
    buildCoreObject('Service', service, { spec, status }, { namespace: 'default' }),
    slice,
  ]
  writeFileSync(join(DIRECTORY, 'next'), JSON.stringify({ apiVersion: 'v1', kind: 'List', items }))
  renameSync(join(DIRECTORY, 'next'), join(MANIFESTS, 'objects.json'))
}

/** Waits until the router's neighbor cache sends both addresses to the node. */
async function waitForOwner(node: number): Promise<void> {
  const links = await run(['ip', '-n', `node-${node}`, 'link'])
  const macs = links.match(/(?<=link\/ether )\S+/g) ?? []
  const leadsToNode = (line: string) => macs.some((mac) => line.includes(mac))

  await waitForCondition(`the router sends both addresses to node-${node}`, async () => {
    const lines = (await run(['ip', '-n', 'router', 'neighbor'])).split('\n')
    return SERVICE_IPS.every((address) => lines.some((line) => line.startsWith(`${address} `) && leadsToNode(line)))
  })
}

async function openConnections(): Promise<Socket[]> {
  const sockets = SERVICE_IPS.flatMap((host) =>
    Array.from({ length: 10 }, () => connect({ host, port: 80, noDelay: true }).on('error', () => {})),
  )
  assert.equal(await countBrokenConnections(sockets), 0)
  return sockets
}

/**
 * Creates a dedicated subnet between a node and the router on the given interfaces, and makes it the node's default
 * route.
 */
async function addRoutedNetwork(
  node: number,
  [link, routerLink]: readonly [string, string],
  network: number,
): Promise<void> {
  const [ipv4, ipv6] = [`10.${network}.0.`, `fd${network}::`]
  await runIpBatch('router', buildAddressCommands(routerLink, `${ipv4}254/24`, `${ipv6}254`))
  await runIpBatch(`node-${node}`, [
    `address flush dev ${link} scope global`,
    ...buildAddressCommands(link, `${ipv4}1/24`, `${ipv6}1`),
    `route replace default via ${ipv4}254`,
    `route replace ::/0 via ${ipv6}254`,
  ])
}

const getMacvlanMac = (node: number) => `02:00:00:00:01:0${node}`

/** Gives each node a macvlan on which it announces too, and makes the router ignore the announcements of `uplink`. */
async function addMacvlans(): Promise<void> {
  for (const node of NODES) {
    await runIpBatch(`node-${node}`, [
      `link add shim link uplink address ${getMacvlanMac(node)} up type macvlan mode bridge`,
      `address add 10.0.0.10${node}/32 dev shim`,
      'route add 192.0.2.0/24 dev uplink',
      'route add 2001:db8:80::/64 dev uplink',
    ])
  }
  writeFileSync(join(MANIFESTS, 'shim.json'), JSON.stringify(buildL2Advertisement('shim', { interfaces: ['shim'] })))

  // Older versions of nft have no name for the target of a neighbor advertisement, so its prefix is matched by offset.
  const hook = 'type filter hook input priority 0'
  const dropOthers = `!= { ${NODES.map(getMacvlanMac).join()} } drop`
  await applyNftScript(
    'router',
    `table arp macvlans { chain input { ${hook}; arp saddr ip ${SERVICE_IPS[0]} arp saddr ether ${dropOthers}; }; }
    table ip6 macvlans { chain input { ${hook}; icmpv6 type nd-neighbor-advert @th,64,32 0x20010db8 ether saddr ${dropOthers}; }; }`,
  )
}

async function startCluster(t: TestContext, topology: Topology): Promise<void> {
  const agents = await buildForwardingNetwork()
  t.after(stopForwardingFixture)
  await runIpBatch(
    'router',
    SERVICE_IPS.map((address) => `route add ${address} dev switch`),
  )
  await runIpBatch('node-1', ['link add mgmt type veth peer name mgmt netns node-2'])
  if (topology === 'transit') await addRoutedNetwork(2, ['uplink', 'switch'], 20)
  for (const node of topology === 'asymmetric' ? NODES : []) {
    await runIpBatch('router', [`link add back${node} type veth peer name back netns node-${node}`])
    await addRoutedNetwork(node, ['back', `back${node}`], 30 + node)
  }
  await disableChecksumOffload()
  mkdirSync(MANIFESTS)
  if (topology === 'macvlan') await addMacvlans()
  writeManifests({ service: 'old', pods: [1] })
  await Promise.all(
    NODES.map(async (node) => {
      const host = `node-${node}`
      const agent = agents[node - 1] ?? assert.fail()
      await runIpBatch(host, buildAddressCommands('mgmt', `10.9.0.${node}/24`, `fd09::${node}`))
      await run(
        buildNetnsCommand(host, 'sysctl', '-w', `net.ipv4.conf.all.rp_filter=${topology === 'symmetric' ? 1 : 2}`),
      )
      await agent.restart()
      const nodeFlags = ['--manifests', MANIFESTS, '--node-name', host, '--run-dir', join(DIRECTORY, `run-${node}`)]
      const flags = [
        '--ml-bindaddr',
        `10.9.0.${node}`,
        '--connection-forwarding',
        '--nftables-agent-socket',
        agent.socketPath,
        '--traffic-metrics',
        '--data-path-probes=false', // The cases count the packets and connections of their own clients.
      ]
      await startOnHost(host, [LAUNCHER, 'speaker', ...nodeFlags, ...flags], `speaker-${node}`).waitForLog(
        '"msg":"ready"',
        2 * TIMEOUT_MS,
      )
    }),
  )
}

/** Returns the sum of the traffic metrics of both speakers. */
async function readCounters() {
  const totals = await Promise.all(NODES.map((node) => scrapeTraffic(join(DIRECTORY, `run-${node}`, 'speaker.sock'))))
  return totals.reduce((sum, traffic) => addTraffic(sum, traffic), NO_TRAFFIC)
}

/** Starts the nodes, and runs the steps as subtests of `t`. */
export async function runForwardingScenario(t: TestContext, topology: Topology): Promise<void> {
  await startCluster(t, topology)

  if (topology === 'symmetric') {
    await t.test(
      'the traffic metrics of both speakers add up to a capture, although connections are forwarded',
      async () => {
        const readCapture = await startCapture('router', 'outside', [80])
        await assertCountersMatchCapture({ readCounters, readCapture, connections: 40 }, async () => {
          const early = await openConnections()
          writeManifests({ service: 'old', pods: [1, 2], drained: 1 })
          await waitForOwner(2)
          const sockets = [...early, ...(await openConnections())]
          assert.equal(await countBrokenConnections(sockets), 0)
          destroySockets(sockets)
        })
        writeManifests({ service: 'old', pods: [1] })
        await waitForOwner(1)
      },
    )
  }

  await t.test(
    'connections survive when their address moves to a Service with policy Local on another node',
    async () => {
      await waitForCondition('node-2 forwards to the addresses of node-1', async () => {
        const ruleset = await listNftObjects('node-2', 'ruleset')
        const targets = topology === 'transit' ? ['10.9.0.1', 'fd09::1'] : ['10.0.0.1', 'fd00::1']
        return targets.every((target) => ruleset.includes(`: ${target}`))
      })
      const sockets = await openConnections()
      writeManifests({ service: 'new', pods: [2] })
      await waitForOwner(2)
      assert.equal(await countBrokenConnections(sockets), 0)
      destroySockets(sockets)
    },
  )

  // A copy that returns through `mgmt` has changed networks, so it must not start a flow.
  const outcome = topology === 'transit' ? 'are reset' : 'survive'
  await t.test(`connections ${outcome} when the announcing node loses its conntrack entries`, async () => {
    const sockets = await openConnections()
    await run(buildNetnsCommand('node-2', 'conntrack', '--flush'))
    assert.equal(await countBrokenConnections(sockets), outcome === 'survive' ? 0 : sockets.length)
    destroySockets(sockets)
  })

  await t.test('connections survive a drain, and the reverse-path filter drops no forwarded packet', async () => {
    const sockets = await openConnections()
    writeManifests({ service: 'new', pods: [1, 2], drained: 2 })
    await waitForOwner(1)
    assert.equal(await countBrokenConnections(sockets), 0)
    assert.match(await run(buildNetnsCommand('node-2', 'nstat', '-asz', 'TcpExtIPReversePathFilter')), /Filter +0 /)
    destroySockets(sockets)
  })
}
