// SPDX-License-Identifier: Apache-2.0
/**
 * Two nodes announce an address, an FRR router spreads a client's requests over both with ECMP, and one node fails: its
 * link goes down and its processes are killed. Measures the time until the last request that the client loses. Its
 * argument is a `BfdRerouteOptions` and it prints a list of milliseconds, both as JSON.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import {
  buildBfdProfile,
  buildBfdTimers,
  buildNodeNeighbor,
  buildRouterBfdConfig,
  NODE_ASN,
  ROUTER_ASN,
} from '../framework/interop/bfd-config-builders.ts'
import {
  buildAddressPool,
  buildBgpAdvertisement,
  buildBgpPeerManifest,
  buildNode,
  buildServiceWithEndpoint,
} from '../framework/interop/bgp-manifest-builders.ts'
import { formatEcmpHashSysctls } from '../framework/netns/ecmp-hash.ts'
import type { LoggedProcess } from '../framework/netns/logged-process.ts'
import { pollUntil, SLOW_POLLING } from '../framework/netns/poll.ts'
import { BfdTestbed } from './bfd-testbed.ts'

export type BfdRerouteOptions = Readonly<{ launcher: string; rounds: number; intervalMs: number }>

const NODES = ['node-1', 'node-2'] as const
const ADDRESS = '198.51.100.1'
const [CLIENT, GATEWAY] = ['10.9.1.2', '10.9.1.1']
const BACKENDS = new URL('../framework/netns/backend-pods.ts', import.meta.url).pathname
const REQUEST_INTERVAL_MS = 10
/** How long the client runs after the failure. Without BFD the router would wait for the BGP hold time. */
const OBSERVATION_MS = 4000

const { launcher, rounds, intervalMs }: BfdRerouteOptions = JSON.parse(process.argv[2] ?? '')
const testbed = await BfdTestbed.build(['router', ...NODES, 'client'])
const { fixture } = testbed
const via = fixture.ipv4('router')
const running = new Map<string, readonly LoggedProcess[]>()
let starts = 0

async function configureNetwork(): Promise<void> {
  const router = fixture.host('router')
  await router.run(['sysctl', '-qw', 'net.ipv4.ip_forward=1', ...formatEcmpHashSysctls('ipv4')])
  await router.run(['ip', 'link', 'add', 'side', 'type', 'veth', 'peer', 'name', 'side', 'netns', 'client'])
  await router.run(['ip', '-batch', '-'], `address add ${GATEWAY}/24 dev side\nlink set side up`)
  const client = ['link set eth0 down', `address add ${CLIENT}/24 dev side`, 'link set side up']
  await fixture.host('client').run(['ip', '-batch', '-'], [...client, `route add default via ${GATEWAY}`].join('\n'))
  for (const name of NODES) {
    const lines = [`address add ${ADDRESS}/32 dev lo`, `route add 10.9.0.0/16 via ${via}`]
    await fixture.host(name).run(['ip', '-batch', '-'], lines.join('\n'))
  }
}

async function startNode(name: string): Promise<void> {
  const backend = [{ pod: name, node: name, ip: ADDRESS, port: 80 }]
  const pods = fixture.start(name, `pods-${name}-${starts++}`, [process.execPath, BACKENDS, JSON.stringify(backend)])
  await pods.waitForLog('ready', 20_000)
  running.set(name, [pods, await testbed.startSpeaker(name, { launcher, isRealTime: true })])
}

await configureNetwork()
const multipath = [' address-family ipv4 unicast', '  maximum-paths 4', ' exit-address-family']
const neighbors = NODES.map((name) =>
  buildNodeNeighbor({ address: fixture.ipv4(name), localAddress: via }, { bfd: buildRouterBfdConfig(intervalMs) }),
)
const router = await testbed.startRouter('frr', 'router', neighbors, multipath)
fixture.write('all', [
  ...NODES.map((name) => buildNode(name, fixture.ipv4(name))),
  buildAddressPool(),
  buildBgpAdvertisement('all'),
  ...buildServiceWithEndpoint('web', [ADDRESS]),
  buildBfdProfile('usual', buildBfdTimers(intervalMs)),
  buildBgpPeerManifest('router', { myASN: NODE_ASN, peerASN: ROUTER_ASN, peerAddress: via, bfdProfile: 'usual' }),
])
await Promise.all(NODES.map(startNode))

/** Waits until BGP and BFD are up on all nodes and the router has a next hop for each. */
async function waitForEcmpRoutes(): Promise<void> {
  await Promise.all(NODES.map((name) => testbed.waitForAllSessionsUp(name, 1)))
  await pollUntil(
    async () => {
      const routes = await router.host.run(['ip', 'route', 'show', ADDRESS])
      return NODES.every((name) => routes.includes(`via ${fixture.ipv4(name)} `)) ? true : undefined
    },
    async () => `${router.describe()} ${await router.host.run(['ip', 'route'])}`,
    SLOW_POLLING,
  )
}

/** Returns the start time of the last failed request since `sinceMs`, or undefined if none failed. */
function findLastLostRequestMs(client: LoggedProcess, sinceMs: number): number | undefined {
  const lost = fixture
    .readLog(client)
    .split('\n')
    .flatMap((line) => {
      const [atMs, succeeded] = line.split(' ')
      return succeeded === 'false' && Number(atMs) >= sinceMs ? [Number(atMs)] : []
    })
  return lost.at(-1)
}

const command = [process.execPath, new URL('http-probe-client.ts', import.meta.url).pathname, `http://${ADDRESS}/`]
const outagesMs: number[] = []
for (let round = 0; round < rounds; round++) {
  await waitForEcmpRoutes()
  const client = fixture.start('client', `client-${round}`, [...command, String(REQUEST_INTERVAL_MS)])
  await client.waitForLog('started', 20_000)
  await sleep(500)
  const name = NODES[round % NODES.length] ?? NODES[0]
  const atMs = testbed.setLinkState([name], 'down')
  for (const program of running.get(name) ?? []) program.signal('SIGKILL')
  await sleep(OBSERVATION_MS)
  client.signal('SIGKILL')
  await client.waitForExit()
  // Half of all requests went to the failed node, so a round without losses is invalid (NaN).
  outagesMs.push((findLastLostRequestMs(client, atMs) ?? Number.NaN) - atMs)
  testbed.setLinkState([name], 'up')
  await startNode(name)
}
await testbed.finish(outagesMs)
