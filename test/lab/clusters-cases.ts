// SPDX-License-Identifier: Apache-2.0
/**
 * Tests speakers of two clusters that announce one address to three routers: FRR and BIRD over eBGP, and FRR over iBGP.
 * multi-cluster-bgp.test.ts runs this file.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { run } from '../../lab/command.ts'
import type { Program } from '../../lab/program.ts'
import type { Router, SeenRoute } from '../../lab/routers/router.ts'
import { FLEET_ADDRESS, FLEET_RANK } from '../../src/model/fleet.ts'
import { bfdProfile, every, theirs } from '../interop/bfd-objects.ts'
import { setCable, waitForStableBfd } from '../interop/bfd-scene.ts'
import { advertisement, node, peer, pool, service } from '../interop/bgp-objects.ts'
import { BgpScene, eventually } from '../interop/bgp-scene.ts'

const ADDRESS = '198.51.100.1'
const INTERVAL_MS = 200
/** Maximum time for a router to redirect traffic after a cluster fails. */
const LOST_MS = 1000

const CLUSTERS = { a: { asn: 64_510, nodes: ['a-1', 'a-2'] }, b: { asn: 64_520, nodes: ['b-1'] } } as const
type Name = keyof typeof CLUSTERS
const NAMES: readonly Name[] = ['a', 'b']
const NODES = NAMES.flatMap((name) => CLUSTERS[name].nodes.map((host) => ({ host, cluster: name })))
const ROUTERS = [
  { name: 'frr', kind: 'frr', asn: 64_501, isInternal: false },
  { name: 'bird', kind: 'bird', asn: 64_502, isInternal: false },
  { name: 'inner', kind: 'frr', asn: 64_503, isInternal: true },
] as const
type RouterRow = (typeof ROUTERS)[number]

const scene = await BgpScene.build([...NODES.map(({ host }) => host), ...ROUTERS.map(({ name }) => name)])

/** Returns the AS number that a cluster's speakers present to the router. */
function asnFor(cluster: Name, { asn, isInternal }: RouterRow): number {
  return isInternal ? asn : CLUSTERS[cluster].asn
}

/** Writes the rank annotation on a cluster's Service, as its fleet controller would. */
function rank(cluster: Name, value: string): void {
  const annotations = { [FLEET_ADDRESS]: ADDRESS, [FLEET_RANK]: value }
  const [web, slice] = service('web', [ADDRESS])
  assert.ok(web && slice)
  const shared = { ...web, metadata: { ...Object(web['metadata']), annotations } }
  scene.write('web', [shared, slice], scene.manifests(cluster))
}

/** Writes a cluster's manifests. `peerOverrides` applies to all BGPPeers. */
function configure(cluster: Name, more: object = {}): void {
  const peers = ROUTERS.map((router) => {
    const session = { myASN: asnFor(cluster, router), peerASN: router.asn, peerAddress: scene.ipv4(router.name) }
    return peer(router.name, { ...session, ...more })
  })
  const nodes = CLUSTERS[cluster].nodes.map((name) => node(name, scene.ipv4(name)))
  const all = [...nodes, pool(), advertisement('all'), bfdProfile('quick', every(INTERVAL_MS)), ...peers]
  scene.write('cluster', all, scene.manifests(cluster))
}

async function startRouter(row: RouterRow): Promise<Router> {
  const localAddress = scene.ipv4(row.name)
  const router = scene.router(row.kind, row.name, ['zebra', 'bfdd'])
  const neighbors = NODES.map(({ host, cluster }) => {
    const remoteAs = asnFor(cluster, row)
    return { address: scene.ipv4(host), localAddress, remoteAs, families: ['ipv4'], bfd: theirs(INTERVAL_MS) } as const
  })
  const extra = row.kind === 'bird' ? ['protocol kernel { ipv4 { export all; }; }'] : []
  await router.start({ asn: row.asn, routerId: localAddress, neighbors, extra })
  return router
}

/**
 * Gives a router's processes real-time priority, so that scheduling delays on a loaded machine do not distort the
 * failover time.
 */
async function giveRealTime(name: string): Promise<void> {
  const pids = (await run(['ip', 'netns', 'pids', name])).split('\n').filter(Boolean)
  for (const pid of pids) await run(['chrt', '--all-tasks', '--fifo', '--pid', '1', pid])
}

/** Returns the cluster to which a line of `ip route` forwards the address, or an empty string if there is none. */
function clusterIn(line: string): string {
  if (!line.includes(ADDRESS) || line.includes('Deleted')) return ''
  return NODES.find(({ host }) => line.includes(` ${scene.ipv4(host)} `))?.cluster ?? ''
}

const says = () => routers.map((router) => router.describe()).join('\n')

/** Waits until all routers forward to this cluster. */
async function servedBy(cluster: Name): Promise<void> {
  let seen: readonly string[] = []
  const isSo = async () => {
    const asked = ROUTERS.map(({ name }) => scene.host(name).run(['ip', '-o', 'route', 'show', ADDRESS]))
    seen = (await Promise.all(asked)).map(clusterIn)
    return seen.every((found) => found === cluster) ? true : undefined
  }
  await eventually(isSo, () => `routers forward to ${JSON.stringify(seen)}. ${says()}`)
}

for (const name of NAMES) configure(name)
rank('a', '0')
rank('b', '1')
const routers = await Promise.all(ROUTERS.map(startRouter))
const start = async ({ host, cluster }: (typeof NODES)[number]): Promise<Program> =>
  await scene.speaker(host, { manifests: scene.manifests(cluster) })
const speakers = await Promise.all(NODES.map(start))

test('eBGP and iBGP routers prefer the cluster with rank 0 and use the next one while it is withdrawn', async () => {
  await servedBy('a')
  rank('a', 'withdrawn')
  await servedBy('b')
  rank('a', '0')
  await servedBy('a')
})

test('a rank change sends one UPDATE without resetting the session', async () => {
  const address = scene.ipv4('b-1')
  const sessions = () => Promise.all(routers.map((router) => router.session(address)))
  const before = await sessions()
  rank('b', '2')
  let seen: readonly (readonly SeenRoute[])[] = []
  const isTold = async () => {
    seen = await Promise.all(routers.map((router) => router.routes()))
    return seen.every((routes) => routes.some(({ peer: from, med }) => from === address && med === 2)) || undefined
  }
  await eventually(isTold, () => JSON.stringify(seen))
  for (const [index, { upSince, updates }] of (await sessions()).entries()) {
    const earlier = before[index]
    assert.ok(earlier && upSince !== '') // `upSince` is empty while a session is down.
    assert.equal(upSince, earlier.upSince)
    assert.equal(updates - earlier.updates, 1, ROUTERS[index]?.name)
  }
})

test('every router fails over to the other cluster within a second of losing a cluster', async (context) => {
  for (const name of NAMES) configure(name, { bfdProfile: 'quick' })
  for (const { host } of NODES) {
    for (const { name } of ROUTERS) await waitForStableBfd({ host, name, says })
  }
  await servedBy('a')
  const command = ['env', 'TZ=UTC', 'ip', '-o', '-ts', 'monitor', 'route']
  const monitors = ROUTERS.map(({ name }) => scene.start(name, `monitor-${name}`, command))
  await new Promise((resolve) => setTimeout(resolve, 500))
  await Promise.all(ROUTERS.map(({ name }) => giveRealTime(name)))
  const lost = NODES.flatMap(({ host, cluster }, index) =>
    cluster === 'a' ? [{ host, speaker: speakers[index] }] : [],
  )
  const sinceMs = Date.now()
  await Promise.all(lost.map(({ host }) => setCable(host, 'down')))
  for (const { speaker } of lost) speaker?.signal('SIGKILL')
  await servedBy('b')
  for (const monitor of monitors) {
    const line =
      scene
        .logOf(monitor)
        .split('\n')
        .find((one) => clusterIn(one) === 'b') ?? ''
    const [, at = ''] = /^\[([^\]]+)\]/.exec(line) ?? []
    const tookMs = Date.parse(`${at}Z`) - sinceMs
    context.diagnostic(`${monitor.name}: ${tookMs} ms`)
    assert.ok(tookMs <= LOST_MS, `${monitor.name}: ${tookMs} ms. ${scene.logOf(monitor)}`)
  }
})
