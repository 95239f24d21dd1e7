// SPDX-License-Identifier: Apache-2.0
/**
 * Tests one anycast address in three clusters with fleet controllers, routers and a client: all clusters active, a
 * different problem in each, and links cut while a witness exists. The tests run in order;
 * routers-fleet-shared.long.test.ts runs this file.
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
/** Long enough for several evaluations by each fleet controller. */
const CALM_MS = 3000
/** Command prefix that runs a component with its clock an hour ahead. */
const AN_HOUR_AHEAD = [
  'env',
  'NODE_OPTIONS=--import="data:text/javascript,const now = Date.now; Date.now = () => now() + 3_600_000"',
]

async function applyTo(cluster: FleetCluster, objects: readonly Manifest[]): Promise<void> {
  await cluster.kubectl(['apply', '-f', '-'], JSON.stringify({ apiVersion: 'v1', kind: 'List', items: objects }))
}

/** Applies the demo application without BFD, which could drop a session and move routes on a busy machine. */
async function applyApplication(cluster: FleetCluster): Promise<void> {
  const objects = demoObjects(cluster.plan).map(({ spec, ...object }) => {
    const { bfdProfile: _, ...rest } = Object(spec)
    return { ...object, ...(spec !== undefined && { spec: rest }) }
  })
  await applyTo(cluster, objects)
}

/** Applies the same GlobalService with these spec fields to all clusters. */
async function share(spec: object): Promise<void> {
  const { spec: common, ...object } = globalService([])
  const { address, healthCheck } = Object(common)
  await inEach(async ({ cluster }) => await applyTo(cluster, [{ ...object, spec: { address, healthCheck, ...spec } }]))
}

/** Waits until `kubectl get globalservices` shows this message in each of the clusters. */
async function says(why: string, observers: readonly FleetCluster[] = clusters): Promise<void> {
  for (const cluster of observers) {
    let seen = ''
    const probe = async () => {
      seen = await cluster.kubectl(['get', 'globalservices'])
      return seen.replaceAll(/ +/g, ' ').includes(` ${why} `) ? true : undefined
    }
    await until(probe, () => `cluster ${cluster.name} does not report "${why}":\n${seen}`, PATIENCE_MS)
  }
}

/**
 * Sends a request and returns the responding cluster. The timeout allows for a busy machine, so only an unanswered
 * request is lost.
 */
async function answerer(): Promise<string> {
  for (let attempt = 1; ; attempt++) {
    const answer = await client.fetch(PAGE, PATIENCE_MS)
    if (answer.ok) return textAt(JSON.parse(answer.body), 'node').slice(0, 1)
    // Allow one reset, because a change in the number of ECMP paths moves open connections to nodes that do not know
    // them.
    assert.ok(attempt === 1 && answer.interruption === 'reset', answer.reason)
  }
}

/**
 * Sends requests continuously while `work` runs, then waits until each of `servers` has responded. Returns the clusters
 * that responded during `work`.
 */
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

/** Waits until the predicate holds for the observer's view of another member, and for the observer's whole status. */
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
  await until(probe, () => `cluster ${observer.name} reports ${JSON.stringify(status)}`, PATIENCE_MS)
}

/** Returns a predicate for a member of unknown health, as reported by an observer that is, or is not, connected. */
const isUnseen = (isConnected: boolean) => (sight: Sight, status: unknown) => {
  return sight.health === 'Unknown' && fieldAt(status, 'connected') === isConnected
}

/**
 * Starts fleet controllers with a witness in all clusters, joins them, and deploys an application behind the shared
 * address.
 */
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

test('with the policy all, routers spread clients over all clusters except one that fails its health check', async () => {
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

test('the fleet reports clock skew, a missing Service and a missing pool while traffic continues', async () => {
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

test('a cut link between two clusters with a witness moves no traffic', async () => {
  await share({ clusters: [{ name: 'a' }, { name: 'b' }], policy: 'failover', failback: 'manual' })
  await says('a serves; b stands by', [a, b])
  await routersUse(scene, [a])
  // With a failback policy, one cluster must first claim the top rank.
  await sees([a, b], (_, status) => fieldAt(status, 'rank') === 1)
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

test('a cluster that reaches neither its peer nor the witness is isolated and takes no traffic', async () => {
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

/** Updates the endpoints as the Deployment is scaled, in place of the Kubernetes controllers and kubelets. */
async function followReplicas(cluster: FleetCluster, replicas: readonly number[]): Promise<void> {
  const place = { path: '/apis/apps/v1/namespaces/default/deployments', name: 'demo-app' }
  for (const count of replicas) {
    const isSo = (object: unknown) => fieldAt(object, 'spec', 'replicas') === count
    await observed(cluster.server.client, place, isSo, `cluster ${cluster.name} gets ${count} replicas`)
    const slice = demoEndpoints(cluster.plan)
    await applyTo(cluster, [count === 0 ? { ...slice, endpoints: [] } : slice])
  }
}

/** The output that the guide shows for the command. */
const [, PRINTED = ''] = /^\$ kubectl metallb fleet failover-test .*\n([^]*?)```/m.exec(GUIDE) ?? []

function withoutFigures(text: string): string {
  const named = text.replaceAll('demo-app', 'shop').replace('--context a ', '')
  return named.replaceAll(/\d+ requests, .*|after \d+ s/g, '')
}

test('fleet failover-test scales one cluster down, measures the failover at the client, and restores the cluster', async () => {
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
    // If the command does not scale the Deployment, its own output gives the reason.
    followReplicas(a, [0, 2]).catch(() => {}),
  ])
  assert.equal(status, 0, stdout + stderr)
  assert.equal(withoutFigures(stdout), withoutFigures(PRINTED))
})
