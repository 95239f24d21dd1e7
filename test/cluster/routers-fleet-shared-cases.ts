// SPDX-License-Identifier: Apache-2.0
/**
 * One address of three clusters at once, with fleet controllers, routers and a client: all of them serve, something is wrong
 * with each of them, and links are cut while there is a witness. The tests are one story, which
 * routers-fleet-shared.long.test.ts runs.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Manifest } from '../../lab/cluster/api-client.ts'
import { pool } from '../../lab/cluster/objects.ts'
import { observed } from '../../lab/cluster/observe.ts'
import type { FleetCluster } from '../../lab/fleet/cluster.ts'
import { ADDRESS, demoEndpoints, demoObjects, globalService } from '../../lab/fleet/objects.ts'
import { ROUTERS } from '../../lab/fleet/plans.ts'
import { cutLink, healLink } from '../../lab/fleet/scene.ts'
import { routersUse } from '../../lab/fleet/ways.ts'
import { until } from '../../lab/wait.ts'
import { fieldAt, listAt, textAt } from '../../src/lib/unchecked.ts'
import { inEach, members, PATIENCE_MS, scene } from './routers-fleet-open.ts'

const { client, clusters, routers } = scene
const [a, b, c] = clusters
const [witness] = ROUTERS
const [primary] = members
assert.ok(a && b && c && witness && primary)
const PLUGIN = join(import.meta.dirname, '../../bin/kubectl-metallb')
const GUIDE = readFileSync(join(import.meta.dirname, '../../docs/guides/several-clusters.md'), 'utf8')
const PAGE = `http://${ADDRESS}/`
const EVERY_MS = 20
/** Several decisions of each fleet controller. */
const CALM_MS = 3000
/** Gives a program of ours a clock that is an hour ahead. */
const AN_HOUR_AHEAD = [
  'env',
  'NODE_OPTIONS=--import="data:text/javascript,const now = Date.now; Date.now = () => now() + 3_600_000"',
]

async function applyTo(cluster: FleetCluster, objects: readonly Manifest[]): Promise<void> {
  await cluster.kubectl(['apply', '-f', '-'], JSON.stringify({ apiVersion: 'v1', kind: 'List', items: objects }))
}

/** Without BFD: on a busy machine it may end a session, and no route may move here for that reason. */
async function applyApplication(cluster: FleetCluster): Promise<void> {
  const objects = demoObjects(cluster.plan).map(({ spec, ...object }) => {
    const { bfdProfile: _, ...rest } = Object(spec)
    return { ...object, ...(spec !== undefined && { spec: rest }) }
  })
  await applyTo(cluster, objects)
}

/** The same GlobalService in all clusters, with these fields. */
async function share(spec: object): Promise<void> {
  const { spec: common, ...object } = globalService([])
  const { address, healthCheck } = Object(common)
  await inEach(async ({ cluster }) => await applyTo(cluster, [{ ...object, spec: { address, healthCheck, ...spec } }]))
}

/** Waits until `kubectl get globalservices` says who serves, and why, in each of these clusters. */
async function says(why: string, observers: readonly FleetCluster[] = clusters): Promise<void> {
  for (const cluster of observers) {
    let seen = ''
    const probe = async () => {
      seen = await cluster.kubectl(['get', 'globalservices'])
      return seen.replaceAll(/ +/g, ' ').includes(` ${why} `) ? true : undefined
    }
    await until(probe, () => `cluster ${cluster.name} does not say "${why}":\n${seen}`, PATIENCE_MS)
  }
}

/** The cluster that answers the client. Its patience is for a busy machine: a request is lost if nobody ever answers. */
async function answerer(): Promise<string> {
  for (let attempt = 1; ; attempt++) {
    const answer = await client.fetch(PAGE, PATIENCE_MS)
    if (answer.ok) return textAt(JSON.parse(answer.body), 'node').slice(0, 1)
    // Routers with fewer equal paths, or more, move open connections to other nodes, which do not know them.
    assert.ok(attempt === 1 && answer.interruption === 'reset', answer.reason)
  }
}

/** Requests one page after the other until the work is done and each of these clusters has answered; returns who did meanwhile. */
async function visited(servers: readonly FleetCluster[], work: () => Promise<void>): Promise<ReadonlySet<string>> {
  const answered = new Set<string>()
  const over = new AbortController()
  const requests = async () => {
    while (!over.signal.aborted) {
      answered.add(await answerer())
      await sleep(EVERY_MS)
    }
  }
  const done = async () => await work().finally(() => over.abort())
  await Promise.all([requests(), done()])
  const missing = new Set(servers.map(({ name }) => name))
  const probe = async () => (missing.delete(await answerer()), missing.size === 0 || undefined)
  await until(probe, () => `clients do not reach ${[...missing].join()}`, PATIENCE_MS)
  return answered
}

type Sight = Readonly<Record<'health' | 'code' | 'message', unknown>>

/** Waits until this holds for what a cluster says of another one, and for its whole status. */
async function sees(
  [observer, member]: readonly [FleetCluster, FleetCluster],
  holds: (sight: Sight, status: unknown) => boolean,
): Promise<void> {
  let status: unknown
  const probe = async () => {
    const object: unknown = JSON.parse(await observer.kubectl(['get', 'globalservice', 'demo-app', '-o', 'json']))
    status = fieldAt(object, 'status')
    const found = listAt(status, 'members').find((one) => fieldAt(one, 'cluster') === member.name)
    const [health, code, message] = ['health', 'code', 'message'].map((field) => fieldAt(found, field))
    return holds({ health, code, message }, status) ? true : undefined
  }
  await until(probe, () => `cluster ${observer.name} sees ${JSON.stringify(status)}`, PATIENCE_MS)
}

/** Nothing comes back from the other cluster, as one says that is connected or is not. */
const isUnseen = (isConnected: boolean) => (sight: Sight, status: unknown) => {
  return sight.health === 'Unknown' && fieldAt(status, 'connected') === isConnected
}

/** Fleet controllers with a witness in all clusters, which read each other, and an application behind the common address. */
const setUp = async () => {
  for (const { router, plan } of routers) {
    await router.command(`configure terminal\nrouter bgp ${plan.asn}\nbgp bestpath as-path multipath-relax`)
  }
  const secrets: string[] = []
  await inEach(async ({ cluster }) => {
    await cluster.kubectl(['apply', '-f', '-'], JSON.stringify(pool('lan', '192.168.100.0/24')))
    await applyApplication(cluster)
    await cluster.forward(ADDRESS)
    secrets.push(await cluster.joinFleet([`--witness=${witness.address}`]))
  })
  await inEach(async ({ cluster }) => void (await cluster.kubectl(['apply', '-f', '-'], secrets.join('---\n'))))
}

test('with the policy all, routers spread clients over all clusters, and leave out one that fails its health check', async () => {
  await setUp()
  await share({})
  await says('a, b and c serve')
  await routersUse(scene, [a, b, c])
  await visited([a, b, c], async () => await sleep(CALM_MS / 3))
  b.toggleFailure()
  await routersUse(scene, [a, c])
  await says('a and c serve; b fails the health check (the answer has status 500)')
  await visited([a, c], async () => {
    b.toggleFailure()
    await routersUse(scene, [a, b, c])
  })
})

test('a clock that is an hour off, a missing Service and a missing pool are named, while everything else goes on', async () => {
  await visited([a], async () => {
    await b.kubectl(['delete', 'service', 'demo-app'])
    await c.kubectl(['delete', 'ipaddresspool', 'all-clusters', '-n', 'metallb-system'])
    await a.restartFleetController(AN_HOUR_AHEAD)
    await says('a serves; b has no such Service; c has no pool with the address')
    await sees([a, b], ({ code }) => code === 'memberMissing')
    await sees([b, c], ({ code }) => code === 'addressInNoPool')
    await sees([c, a], ({ code, message }) => {
      return code === 'clocksDiffer' && message === 'the clock of cluster a is 60 min ahead of ours; set both by NTP'
    })
  })
  await a.restartFleetController()
  await inEach(async ({ cluster }) => await applyApplication(cluster))
  await says('a, b and c serve')
})

test('two clusters with a witness: a cut link between them moves no traffic', async () => {
  await share({ clusters: [{ name: 'a' }, { name: 'b' }], policy: 'failover', failback: 'manual' })
  await says('a serves; b stands by', [a, b])
  await routersUse(scene, [a])
  await sees([a, b], (_, status) => fieldAt(status, 'rank') === 1) // with a failback, one cluster has to take it
  await sleep(CALM_MS)
  const answered = await visited([a], async () => {
    await cutLink(a, b)
    await sees([a, b], isUnseen(true))
    await sees([b, a], isUnseen(true))
    await sleep(CALM_MS)
    await healLink()
  })
  assert.deepEqual([...answered], ['a'])
  await says('a serves; b stands by', [a, b])
})

test('a cluster that reaches neither the other one nor the witness is isolated, and takes no traffic', async () => {
  await a.kubectl(['metallb', 'fleet', 'drain', 'a'])
  await a.kubectl(['metallb', 'fleet', 'undrain', 'a'])
  await says('b serves; a can serve again and waits for its failback', [a, b])
  await routersUse(scene, [b])
  const answered = await visited([b], async () => {
    await cutLink(a, b)
    await cutLink({ machines: [a.plan.host] }, { machines: [witness.name] })
    await sees([a, b], isUnseen(false))
    await sleep(CALM_MS)
    await healLink()
  })
  assert.deepEqual([...answered], ['b'])
  await says('b serves; a can serve again and waits for its failback', [a, b])
})

/** What Kubernetes' own controllers and the kubelets do: the Pods follow the number in the Deployment. */
async function followReplicas(cluster: FleetCluster, replicas: readonly number[]): Promise<void> {
  const place = { path: '/apis/apps/v1/namespaces/default/deployments', name: 'demo-app' }
  for (const count of replicas) {
    const isSo = (object: unknown) => fieldAt(object, 'spec', 'replicas') === count
    await observed(cluster.server.client, place, isSo, `cluster ${cluster.name} gets ${count} replicas`)
    const slice = demoEndpoints(cluster.plan)
    await applyTo(cluster, [count === 0 ? { ...slice, endpoints: [] } : slice])
  }
}

/** What the guide says that the command prints. */
const [, PRINTED = ''] = /^\$ kubectl metallb fleet failover-test .*\n([^]*?)```/m.exec(GUIDE) ?? []

function withoutFigures(text: string): string {
  const named = text.replaceAll('demo-app', 'shop').replace('--context a ', '')
  return named.replaceAll(/\d+ requests, .*|after \d+ s/g, '')
}

test('`fleet failover-test` takes a cluster away, measures at the client, and restores it', async () => {
  await share({ clusters: [{ name: 'a' }, { name: 'b' }], policy: 'failover' })
  await says('a serves; b stands by', [a, b])
  await routersUse(scene, [a])
  const labels = { app: 'demo-app' }
  const template = { metadata: { labels }, spec: { containers: [{ name: 'demo-app', image: 'none' }] } }
  const spec = { replicas: 2, selector: { matchLabels: labels }, template }
  const metadata = { name: 'demo-app', namespace: 'default' }
  await applyTo(a, [{ apiVersion: 'apps/v1', kind: 'Deployment', metadata, spec }])
  const [{ status, stdout, stderr }] = await Promise.all([
    primary.world.run(['ip', 'netns', 'exec', client.name, PLUGIN, 'fleet', 'failover-test', 'demo-app']),
    followReplicas(a, [0, 2]).catch(() => {}), // the command says why it has not scaled
  ])
  assert.equal(status, 0, stdout + stderr)
  assert.equal(withoutFigures(stdout), withoutFigures(PRINTED))
})
