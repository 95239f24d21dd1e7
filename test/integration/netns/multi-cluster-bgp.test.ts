// SPDX-License-Identifier: Apache-2.0
/**
 * Tests speakers of two clusters that announce one address to three routers: FRR and BIRD over eBGP, and FRR over iBGP.
 */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { FLEET_ADDRESS_ANNOTATION, FLEET_ROUTE_RANK_ANNOTATION } from '../../../src/model/fleet/fleet-annotations.ts'
import { buildBfdProfile, buildBfdTimers, buildRouterBfdConfig } from '../../framework/interop/bfd-config-builders.ts'
import { setHostLinkState, waitForStableBfd } from '../../framework/interop/bfd-fixture.ts'
import { BgpFixture } from '../../framework/interop/bgp-fixture.ts'
import {
  buildAddressPool,
  buildBgpAdvertisement,
  buildBgpPeerManifest,
  buildNode,
  buildServiceWithEndpoint,
} from '../../framework/interop/bgp-manifest-builders.ts'
import type { LoggedProcess } from '../../framework/netns/logged-process.ts'
import { pollUntil, SLOW_POLLING } from '../../framework/netns/poll.ts'
import { run } from '../../framework/netns/run-command.ts'
import type { ReceivedRoute, TestRouter } from '../../framework/routers/router.ts'

const ADDRESS = '198.51.100.1'
const INTERVAL_MS = 200
/** Far above BFD's detection time and far below the BGP hold time. bfd.bench.ts measures the exact time. */
const MAX_FAILOVER_MS = 5000

const CLUSTERS = { a: { asn: 64_510, nodes: ['a-1', 'a-2'] }, b: { asn: 64_520, nodes: ['b-1'] } } as const
type ClusterName = keyof typeof CLUSTERS
const NAMES: readonly ClusterName[] = ['a', 'b']
const NODES = NAMES.flatMap((name) => CLUSTERS[name].nodes.map((host) => ({ host, cluster: name })))
const ROUTERS = [
  { name: 'frr', kind: 'frr', asn: 64_501, isInternal: false },
  { name: 'bird', kind: 'bird', asn: 64_502, isInternal: false },
  { name: 'inner', kind: 'frr', asn: 64_503, isInternal: true },
] as const
type RouterSpec = (typeof ROUTERS)[number]

const fixture = await BgpFixture.build([...NODES.map(({ host }) => host), ...ROUTERS.map(({ name }) => name)])

/** Returns the AS number that a cluster's speakers present to the router. */
function getClusterAsn(cluster: ClusterName, { asn, isInternal }: RouterSpec): number {
  return isInternal ? asn : CLUSTERS[cluster].asn
}

/** Writes the rank annotation on a cluster's Service, as its fleet controller would. */
function setRank(cluster: ClusterName, value: string): void {
  const annotations = { [FLEET_ADDRESS_ANNOTATION]: ADDRESS, [FLEET_ROUTE_RANK_ANNOTATION]: value }
  const [web, slice] = buildServiceWithEndpoint('web', [ADDRESS])
  assert.ok(web && slice)
  const shared = { ...web, metadata: { ...Object(web['metadata']), annotations } }
  fixture.write('web', [shared, slice], fixture.getManifestDirectory(cluster))
}

/** Writes a cluster's manifests. `peerOverrides` applies to all BGPPeers. */
function writeClusterConfig(cluster: ClusterName, peerOverrides: object = {}): void {
  const peers = ROUTERS.map((router) => {
    const session = {
      myASN: getClusterAsn(cluster, router),
      peerASN: router.asn,
      peerAddress: fixture.ipv4(router.name),
    }
    return buildBgpPeerManifest(router.name, { ...session, ...peerOverrides })
  })
  const nodes = CLUSTERS[cluster].nodes.map((name) => buildNode(name, fixture.ipv4(name)))
  const all = [
    ...nodes,
    buildAddressPool(),
    buildBgpAdvertisement('all'),
    buildBfdProfile('quick', buildBfdTimers(INTERVAL_MS)),
    ...peers,
  ]
  fixture.write('cluster', all, fixture.getManifestDirectory(cluster))
}

async function startRouter(spec: RouterSpec): Promise<TestRouter> {
  const localAddress = fixture.ipv4(spec.name)
  const router = fixture.createRouter(spec.kind, spec.name, ['zebra', 'bfdd'])
  const neighbors = NODES.map(({ host, cluster }) => {
    const remoteAs = getClusterAsn(cluster, spec)
    return {
      address: fixture.ipv4(host),
      localAddress,
      remoteAs,
      families: ['ipv4'],
      bfd: buildRouterBfdConfig(INTERVAL_MS),
    } as const
  })
  const extra = spec.kind === 'bird' ? ['protocol kernel { ipv4 { export all; }; }'] : []
  await router.start({ asn: spec.asn, routerId: localAddress, neighbors, extra })
  return router
}

/**
 * Gives a router's processes real-time priority, so that scheduling delays on a loaded machine do not distort the
 * failover time.
 */
async function setRealTimePriority(name: string): Promise<void> {
  const pids = (await run(['ip', 'netns', 'pids', name])).split('\n').filter(Boolean)
  for (const pid of pids) await run(['chrt', '--all-tasks', '--fifo', '--pid', '1', pid])
}

/** Returns the cluster to which a line of `ip route` forwards the address, or an empty string if there is none. */
function parseRouteCluster(line: string): string {
  if (!line.includes(ADDRESS) || line.includes('Deleted')) return ''
  return NODES.find(({ host }) => line.includes(` ${fixture.ipv4(host)} `))?.cluster ?? ''
}

const describeRouters = () => routers.map((router) => router.describe()).join('\n')

/** Waits until all routers forward to this cluster. */
async function waitForCluster(cluster: ClusterName): Promise<void> {
  let seen: readonly string[] = []
  const check = async () => {
    const queries = ROUTERS.map(({ name }) => fixture.host(name).run(['ip', '-o', 'route', 'show', ADDRESS]))
    seen = (await Promise.all(queries)).map(parseRouteCluster)
    return seen.every((found) => found === cluster) ? true : undefined
  }
  await pollUntil(check, () => `routers forward to ${JSON.stringify(seen)}. ${describeRouters()}`, SLOW_POLLING)
}

for (const name of NAMES) writeClusterConfig(name)
setRank('a', '0')
setRank('b', '1')
const routers = await Promise.all(ROUTERS.map(startRouter))
const startSpeaker = async ({ host, cluster }: (typeof NODES)[number]): Promise<LoggedProcess> =>
  await fixture.startSpeaker(host, { manifests: fixture.getManifestDirectory(cluster) })
const speakers = await Promise.all(NODES.map(startSpeaker))

test('eBGP and iBGP routers prefer the first-ranked cluster and use the next one while its route is withdrawn', async () => {
  await waitForCluster('a')
  setRank('a', 'withdrawn')
  await waitForCluster('b')
  setRank('a', '0')
  await waitForCluster('a')
})

test("a change of a cluster's route preference rank sends one BGP UPDATE without resetting the session", async () => {
  const address = fixture.ipv4('b-1')
  const sessions = () => Promise.all(routers.map((router) => router.getSession(address)))
  const before = await sessions()
  setRank('b', '2')
  let seen: readonly (readonly ReceivedRoute[])[] = []
  const hasNewMed = async () => {
    seen = await Promise.all(routers.map((router) => router.listRoutes()))
    return seen.every((routes) => routes.some(({ peer: from, med }) => from === address && med === 2)) || undefined
  }
  await pollUntil(hasNewMed, () => JSON.stringify(seen), SLOW_POLLING)
  for (const [index, { upSince, updates }] of (await sessions()).entries()) {
    const earlier = before[index]
    assert.ok(earlier && upSince !== '') // `upSince` is empty while a session is down.
    assert.equal(upSince, earlier.upSince)
    assert.equal(updates - earlier.updates, 1, ROUTERS[index]?.name)
  }
})

test('every router fails over to the other cluster when BFD detects the loss of a cluster', async (context) => {
  for (const name of NAMES) writeClusterConfig(name, { bfdProfile: 'quick' })
  for (const { host } of NODES) {
    for (const { name } of ROUTERS) await waitForStableBfd({ host, name, describeState: describeRouters })
  }
  await waitForCluster('a')

  const command = ['env', 'TZ=UTC', 'ip', '-o', '-ts', 'monitor', 'route']
  const monitors = ROUTERS.map(({ name }) => fixture.start(name, `monitor-${name}`, command))
  await sleep(500)
  await Promise.all(ROUTERS.map(({ name }) => setRealTimePriority(name)))

  const lost = NODES.flatMap(({ host, cluster }, index) =>
    cluster === 'a' ? [{ host, speaker: speakers[index] }] : [],
  )
  const sinceMs = Date.now()
  await Promise.all(lost.map(({ host }) => setHostLinkState(host, 'down')))
  for (const { speaker } of lost) speaker?.signal('SIGKILL')
  await waitForCluster('b')

  for (const monitor of monitors) {
    const line =
      fixture
        .readLog(monitor)
        .split('\n')
        .find((entry) => parseRouteCluster(entry) === 'b') ?? ''
    const [, at = ''] = /^\[([^\]]+)\]/.exec(line) ?? []
    const elapsedMs = Date.parse(`${at}Z`) - sinceMs
    context.diagnostic(`${monitor.name}: ${elapsedMs} ms`)
    assert.ok(elapsedMs <= MAX_FAILOVER_MS, `${monitor.name}: ${elapsedMs} ms. ${fixture.readLog(monitor)}`)
  }
})
