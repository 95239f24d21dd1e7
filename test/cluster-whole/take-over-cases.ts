// SPDX-License-Identifier: Apache-2.0
/**
 * Tests `helm upgrade` over a running release of MetalLB's chart, and the revert to MetalLB, under continuous client
 * traffic. take-over.long.test.ts runs this file in a sandbox.
 */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { afterEach, before, type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Manifest } from '../../lab/cluster/api-client.ts'
import { monotonicMs } from '../../lab/failover-record.ts'
import { addressOf, answererOf, kubectl, seen } from '../../lab/whole-cluster/scene.ts'
import { Prober } from '../lab/failover-prober.ts'
import { Requests } from './requests.ts'
import {
  applyAll,
  CONFIGURATION,
  FAR,
  FAR_SERVICE,
  giveOldObjects,
  handBack,
  helm,
  isRolledOut,
  NEAR,
  nodePortUrl,
  oldChart,
  openTakeOverScene,
  proxied,
  routed,
  type TakeOverScene,
} from './take-over-scene.ts'

const ROOT = join(import.meta.dirname, '../..')
const CHART = join(ROOT, 'deploy/helm/metallb')
/** The upstream MetalLB versions to test. metallb-ts is installed after each of them. */
const VERSIONS = (process.env['OLD_VERSIONS'] ?? '0.13.12 0.16.1').split(' ')
const HELM = process.env['HELM'] ?? 'helm'
/** Longest acceptable outage. Some connections break when a node or a route changes, but never all of them. */
const MOST_OUTAGE_MS = 2000
/** Interval of the control requests, which bypass all speakers and measure stalls of the machine itself. */
const CONTROL_MS = 50
const SYSTEM = '/apis/apps/v1/namespaces/metallb-system'
const KINDS = 'ipaddresspools,l2advertisements,bgpadvertisements,bgppeers'

let scene: TakeOverScene
let owned: Belongings
before(async () => {
  scene = await openTakeOverScene()
  await giveOldObjects(scene)
  await helm(scene, HELM, 'install', 'metallb', oldChart(scene, VERSIONS[0] ?? ''), '--wait', '--timeout', '60s')
  await applyAll(scene, [...CONFIGURATION, FAR_SERVICE])
  owned = await belongings()
  assert.deepEqual(owned.addresses, [NEAR, FAR])
  await answererOf(scene, NEAR)
  await proxied(scene)
  await routed(scene, 3)
})

/** Prints the Pods, Events and logs that an administrator would check first. */
async function explain(): Promise<void> {
  for (const question of [
    'get pods,daemonsets -A -o wide',
    'get events -n metallb-system --sort-by=.lastTimestamp',
    'logs -n metallb-system -l app.kubernetes.io/name=metallb --all-containers --prefix --tail=12 --ignore-errors',
  ]) {
    const answer = await kubectl(scene, ...question.split(' ')).catch((error: unknown) => String(error))
    process.stdout.write(`kubectl ${question}\n${answer.trimEnd().split('\n').slice(-70).join('\n')}\n\n`)
  }
}
afterEach(async (context) => {
  if ('passed' in context && !context.passed) await explain()
})

type Belongings = Readonly<{ objects: Record<string, unknown>; key: string; addresses: readonly string[] }>

/**
 * Returns the state that a migration must preserve: the custom resources with all their fields, the Service addresses,
 * and the memberlist key.
 */
async function belongings(): Promise<Belongings> {
  const system = ['-n', 'metallb-system', '-o', 'json', 'get']
  const { items }: { items: Manifest[] } = JSON.parse(await kubectl(scene, ...system, KINDS))
  const { data } = JSON.parse(await kubectl(scene, ...system, 'secret', 'metallb-memberlist'))
  return {
    objects: Object.fromEntries(
      items.map(({ kind, metadata, spec }) => [`${kind} ${metadata.name} ${metadata.uid}`, spec]),
    ),
    key: data.secretkey,
    addresses: [await addressOf(scene, 'web'), await addressOf(scene, 'far')],
  }
}

async function rolledOut(): Promise<void> {
  const place = { path: `${SYSTEM}/daemonsets`, name: 'metallb-speaker' }
  await seen(scene, place, isRolledOut, 'all speakers run the new release')
}

/**
 * Runs `work` under client traffic and asserts that no request is lost. Returns the lowest number of next hops that a
 * router had.
 */
async function watched(context: TestContext, what: string, work: () => Promise<void>): Promise<number> {
  const prober = new Prober(scene.onlooker, [NEAR], 20_000)
  await prober.ready()
  const [near, far] = [NEAR, FAR].map((ip) => new Requests(scene.client, `http://${ip}/`))
  assert(near && far)
  const control = new Requests(scene.client, await nodePortUrl(scene), CONTROL_MS)
  const [mark, startMs] = [scene.neighbors.mark(), performance.now()]
  const fromMs = monotonicMs()
  let outagesMs: readonly number[] = []
  try {
    await work()
    await sleep(3000)
  } finally {
    outagesMs = [near, far].map(({ outageMs }) => outageMs - control.outageMs)
    await Promise.all([near.stop(), far.stop(), control.stop()])
  }
  await prober.caughtUp()
  const silenceMs = prober.record.longestSilenceMs(NEAR, { fromMs, toMs: monotonicMs() - 100 })
  await prober.stop()
  const changes = scene.ways.flatMap((router) => router.changes).filter(({ atMs }) => atMs >= startMs)
  const fewest = Math.min(...changes.map(({ count }) => count))
  const moves = scene.neighbors.moves(NEAR, mark)
  const seconds = ((monotonicMs() - fromMs) / 1000).toFixed(0)
  context.diagnostic(
    `${what}: ${seconds} s; Layer 2: ${near.describe()}, while the address moved ${moves.length} times; ` +
      `BGP: ${far.describe()}, while routes changed ${changes.length} times, through at least ${fewest} of 3 nodes; ` +
      `ARP requests went unanswered for ${silenceMs.toFixed(0)} ms`,
  )
  assert.deepEqual([...near.lost, ...far.lost], [])
  const reroutes = changes.map(({ atMs }) => atMs)
  assert.deepEqual(
    [...near.cutsBesides(moves), ...far.cutsBesides(reroutes)],
    [],
    'a connection broke without a path change',
  )
  for (const outageMs of outagesMs) assert.ok(outageMs < MOST_OUTAGE_MS, `${outageMs} ms`)
  return fewest
}

for (const [at, old] of VERSIONS.entries()) {
  test(`helm upgrade migrates from MetalLB ${old} without losing requests`, async (context) => {
    const ways = await watched(context, `from ${old}`, async () => {
      await helm(scene, HELM, 'upgrade', 'metallb', CHART, '--wait', '--timeout', '120s')
      await rolledOut()
      await seen(
        scene,
        { path: `${SYSTEM}/daemonsets`, name: 'metallb-frr-k8s' },
        (one) => !one,
        'the old FRR DaemonSet is deleted',
      )
      await routed(scene, 3)
    })
    assert.ok(ways >= 2, 'at most one node at a time may be without routes')
    assert.partialDeepStrictEqual(await belongings(), owned)
  })

  const next = VERSIONS[at + 1]
  if (next === undefined) continue
  test(`reverting to MetalLB ${next} loses no requests`, async (context) => {
    let said = ''
    const ways = await watched(context, `back to ${next}`, async () => {
      said = await handBack(scene, HELM, next)
      await rolledOut()
      await routed(scene, 3)
    })
    assert.ok(ways >= 2, 'at most one node at a time may be without routes')
    assert.equal(said.match(/^node-\d: its FRR has sent routes to 2 of 2 routers$/gm)?.length, 3, said)
    assert.partialDeepStrictEqual(await belongings(), owned)
  })
}

test('the next helm upgrade removes the leftover FRR objects, and no Helm command removes CRDs or custom resources', async () => {
  const names = async (kinds: string) => await kubectl(scene, '-n', 'metallb-system', 'get', kinds, '-o', 'name')
  const leftOvers = 'serviceaccounts,configmaps,secrets,services,roles,deployments,clusterroles'
  const definitions = await names('customresourcedefinitions')
  // The old FRR needs its startup configuration for as long as it runs.
  const startup = await kubectl(
    scene,
    '-n',
    'metallb-system',
    'get',
    'configmaps',
    '-o',
    'jsonpath={.items[*].data.daemons}',
  )
  assert.equal(startup, VERSIONS.at(-1) === '0.16.1' ? 'bgpd=yes' : '')
  await helm(scene, HELM, 'upgrade', 'metallb', CHART)
  assert.doesNotMatch(await names(leftOvers), /frr-k8s/)
  // Some Helm versions cannot roll back to a release with objects that a newer release keeps
  // (docs/guides/switch-from-metallb.md).
  await helm(scene, HELM, 'rollback', 'metallb', '1', '--force-conflicts')
  assert.partialDeepStrictEqual((await belongings()).addresses, owned.addresses)
  await helm(scene, HELM, 'upgrade', 'metallb', CHART)
  await helm(scene, HELM, 'uninstall', 'metallb')
  assert.equal(await names('customresourcedefinitions'), definitions)
  assert.equal((await names(KINDS)).trim().split('\n').length, CONFIGURATION.length)
})
