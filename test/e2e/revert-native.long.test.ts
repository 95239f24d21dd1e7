// SPDX-License-Identifier: Apache-2.0
/**
 * Tests `revert-to-metallb` to native BGP mode, with kubelets and two routers, and follows each way out that it prints,
 * under traffic. The tests build on each other.
 */
import '../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { before, type TestContext, test } from 'node:test'
import { CHART_DIRECTORY, ensureHelmBinary } from '../../tools/generate/render-chart.ts'
import { runKubectl } from '../framework/apiserver/kubectl.ts'
import { waitForKubeProxy, waitForRespondingNode } from '../framework/cluster/e2e-fixture.ts'
import { mention } from '../framework/mention.ts'
import { pollUntil, waitUntil } from '../framework/netns/poll.ts'
import { formatTrafficStats } from '../framework/netns/traffic-generator.ts'
import {
  applyObjects,
  applyUpstreamSpeakerObjects,
  assertLossOnlyAtPathChanges,
  BGP_SERVICE,
  BGP_SERVICE_IP,
  countNextHops,
  countNodeReports,
  createMigrationFixture,
  createUpstreamChart,
  L2_SERVICE_IP,
  MIGRATION_CONFIG,
  type MigrationFixture,
  runAsAdmin,
  runHelm,
  startAsAdmin,
  startTraffic,
  waitForNextHops,
} from '../framework/take-over/take-over-fixture.ts'

const HELM = ensureHelmBinary()
const NAMESPACE = ['-n', 'metallb-system']
const POLL_TIMING = { timeoutMs: 90_000, intervalMs: 2000 }
const GTSM = 'ttl-security hops 1'
/** Helm waits for this hook forever, so that it can be killed while its revision is pending. */
const ENDLESS_HOOK = {
  apiVersion: 'batch/v1',
  kind: 'Job',
  metadata: { name: 'endless', annotations: { 'helm.sh/hook': 'post-upgrade' } },
  spec: {
    suspend: true,
    template: { spec: { restartPolicy: 'Never', containers: [{ name: 'none', image: 'none' }] } },
  },
}

let fixture: MigrationFixture
let chart: string
before(async () => {
  fixture = await createMigrationFixture()
  chart = createUpstreamChart(fixture, '0.16.1')
  await applyUpstreamSpeakerObjects(fixture)
  await runHelm(fixture, HELM, 'install', 'metallb', CHART_DIRECTORY, '--wait', '--timeout', '180s')
  for (const index of fixture.nodes.keys()) await configureNeighbor(index, GTSM)
  await applyObjects(fixture, MIGRATION_CONFIG)
  await setTtlSecurityHops(1)
  await applyObjects(fixture, [BGP_SERVICE])
  await waitForRespondingNode(fixture, L2_SERVICE_IP)
  await waitForKubeProxy(fixture, [L2_SERVICE_IP, BGP_SERVICE_IP])
  await waitForNextHops(fixture, 3)
})

/** Adds a setting to the FRR router for the node with this index, or removes it with the prefix `no`. */
async function configureNeighbor(index: number, setting: string, prefix = ''): Promise<void> {
  const line = `${prefix} neighbor ${fixture.nodes[index]?.host.config.address} ${setting}`
  await fixture.routers[0]?.runCommand(`configure terminal\nrouter bgp 64501\n${line.trim()}`)
}

async function setTtlSecurityHops(ttlSecurityHops: number | null): Promise<void> {
  const patch = JSON.stringify({ spec: { ttlSecurityHops } })
  await runKubectl(fixture, ...NAMESPACE, 'patch', 'bgppeer', 'router-1', '--type=merge', '-p', patch)
}

/**
 * Makes a change that restarts the FRR router's sessions with these nodes, and waits until it has `nextHops` again. The
 * route cannot show the restart: a session can be back before the router has updated its kernel.
 */
async function restartSessions(
  indexes: readonly number[],
  nextHops: number,
  change: () => Promise<void>,
): Promise<void> {
  const [router] = fixture.routers
  assert(router)
  const readSessions = () =>
    Promise.all(indexes.map((index) => router.getSession(fixture.nodes[index]?.host.config.address ?? '')))
  const previous = await readSessions()
  await change()
  const hasRecovered = async () =>
    (await readSessions()).every(({ isUp, upSince }, at) => isUp && upSince !== previous[at]?.upSince) &&
    (await countNextHops(router)) === nextHops
  await waitUntil(hasRecovered, `the router has new sessions and ${nextHops} next hops`, POLL_TIMING)
}

async function countEstablishedStates(node: string): Promise<number> {
  const query = ['-l', `metallb.io/node=${node}`, '-o', 'jsonpath={.items[*].status.bgpStatus}']
  const states = await runKubectl(fixture, ...NAMESPACE, 'get', 'bgpsessionstates.metallb.io', ...query)
  return states.match(/Established/g)?.length ?? 0
}

type RevertRun = Readonly<{ logLevel?: string; flags?: readonly string[]; answer?: string }>

function startRevert({ logLevel = 'info', flags = [], answer }: RevertRun = {}) {
  const values = join(fixture.directory, 'old-values.yaml')
  writeFileSync(values, JSON.stringify({ native: true, speaker: { logLevel } }))
  const command = [
    'kubectl',
    'metallb',
    'revert-to-metallb',
    'metallb',
    chart,
    '-f',
    values,
    '--yes',
    '--timeout=150s',
    ...flags,
  ]
  return startAsAdmin(fixture, HELM, command, answer)
}

/** Runs the command, checks its exit status and its output, and returns that. */
async function revert(status: number, expected: RegExp, options: RevertRun = {}): Promise<string> {
  const result = await startRevert(options).result
  assert.match(result.output, expected)
  assert.equal(result.status, status, result.output)
  return result.output
}

async function runPrintedKubectl(output: string): Promise<void> {
  const [command] = /kubectl -n .*/.exec(output) ?? []
  assert(command, output)
  await runAsAdmin(fixture, HELM, ['sh', '-c', command])
}

/** Runs `work` while a client uses both addresses. Returns its statistics, and each router's lowest number of next hops. */
async function runUnderTraffic(context: TestContext, work: () => Promise<unknown>) {
  const l2Traffic = await startTraffic(fixture, `http://${L2_SERVICE_IP}/`)
  const bgpTraffic = await startTraffic(fixture, `http://${BGP_SERVICE_IP}/`)
  const stopTraffic = () => Promise.all([l2Traffic.stop(), bgpTraffic.stop()])
  context.after(stopTraffic)
  const [startMs, initial] = [performance.now(), await Promise.all(fixture.routers.map(countNextHops))]
  await work()
  const stats = await stopTraffic()
  context.diagnostic(`Layer 2, then BGP: ${stats.map(formatTrafficStats).join('; ')}`)
  const minNextHops = fixture.routeMonitors.map(({ changes }, index) =>
    Math.min(initial[index] ?? 0, ...changes.filter(({ atMs }) => atMs >= startMs).map(({ count }) => count)),
  )
  return { stats, minNextHops }
}

/** Asserts that `work` loses requests only at path changes, and takes at most one next hop from each router. */
async function assertGraceful(context: TestContext, work: () => Promise<unknown>): Promise<void> {
  const { stats, minNextHops } = await runUnderTraffic(context, work)
  assertLossOnlyAtPathChanges(fixture, ...stats)
  assert.ok(Math.min(...minNextHops) >= 2, `next hops: ${minNextHops.join(' and ')}`)
}

test("revert-to-metallb refuses GTSM, and removing the field restarts only that router's sessions", async (context) => {
  const { minNextHops } = await runUnderTraffic(context, async () => {
    await revert(1, mention('router-1 spec.ttlSecurityHops', 'remove this field'))
    await restartSessions([0, 1, 2], 3, () => setTtlSecurityHops(null))
  })
  assert.equal(minNextHops[1], 3)
})

test('revert-to-metallb stops after one node if only a router has GTSM, and its advice restores the route', async (context) => {
  // Kubernetes then removes our standby first, so the leader lives to report the loss of its roles.
  const holder = ['get', 'lease', 'metallb-controller', '-o', 'jsonpath={.spec.holderIdentity}']
  const [leader = ''] = (await runKubectl(fixture, ...NAMESPACE, ...holder)).split('_')
  await runKubectl(fixture, ...NAMESPACE, 'annotate', 'pod', leader, 'controller.kubernetes.io/pod-deletion-cost=1')
  let output = ''
  await assertGraceful(context, async () => {
    output = await revert(2, mention('nobody has confirmed', 'node-1', 'still runs', 'node-2 and node-3', 'GTSM'))
  })
  assert.deepEqual(await Promise.all(fixture.routers.map(countNextHops)), [2, 3])
  const { stats } = await runUnderTraffic(context, async () => {
    for (const index of [1, 2]) await restartSessions([index], 2, () => configureNeighbor(index, GTSM, 'no'))
    await configureNeighbor(0, GTSM, 'no')
    await runPrintedKubectl(output)
    await waitForNextHops(fixture, 3)
  })
  assertLossOnlyAtPathChanges(fixture, ...stats)
})

test('revert-to-metallb continues with --skip-node, and stops at a node whose session a router refuses', async (context) => {
  await assertGraceful(context, async () => {
    await configureNeighbor(1, 'shutdown')
    const flags = ['--skip-node', 'node-1', '--timeout=60s']
    const expected = mention('timed out', 'node-2', '1 of 2', 'BGP sessions', 'runs on node-3', '--reset-values')
    await revert(2, expected, { flags })
    await configureNeighbor(1, 'shutdown', 'no')
    await waitForNextHops(fixture, 3)
  })
})

test('the printed Helm command returns from a stopped revert to metallb-ts', async (context) => {
  await assertGraceful(context, async () => {
    await runHelm(fixture, HELM, 'upgrade', 'metallb', CHART_DIRECTORY, '--reset-values')
    await runKubectl(fixture, ...NAMESPACE, 'rollout', 'status', 'daemonset/metallb-speaker', '--timeout=150s')
    await runKubectl(fixture, ...NAMESPACE, 'rollout', 'status', 'deployment/metallb-controller', '--timeout=150s')
    await applyObjects(fixture, MIGRATION_CONFIG)
    await waitForNextHops(fixture, 3)
    // This waits for the Lease that the last leader could not release.
    const runStatus = () => runAsAdmin(fixture, HELM, ['kubectl', 'metallb', 'status'])
    await pollUntil(
      () => runStatus().catch(() => undefined),
      () => runStatus().catch(String),
      POLL_TIMING,
    )
  })
})

test('revert-to-metallb resumes with the printed command after Helm was killed, and stops at a hidden log', async (context) => {
  await assertGraceful(context, async () => {
    // From the next upgrade on, the BGPSessionState of this session is stale.
    await configureNeighbor(2, 'shutdown')
    await waitUntil(async () => (await countEstablishedStates('node-3')) === 1, 'a session is down', POLL_TIMING)
    const hook = join(chart, 'templates/hook.yaml')
    writeFileSync(hook, JSON.stringify(ENDLESS_HOOK))
    const { pid, result } = startRevert()
    assert(pid)
    await runKubectl(fixture, ...NAMESPACE, 'wait', '--for=create', 'job/endless', '--timeout=90s')
    process.kill(-pid, 'SIGKILL')
    await result
    rmSync(hook)
    await configureNeighbor(2, 'shutdown', 'no')
    await waitForNextHops(fixture, 3)
    await runPrintedKubectl(await revert(2, mention('status pending-upgrade')))
    await revert(2, mention('speaker.logLevel', 'nobody has confirmed', 'node-1'), { logLevel: 'warn' })
  })
})

test('revert-to-metallb asks once, verifies every session despite a stale BGPSessionState, and exits with 0', async (context) => {
  assert.equal(await countEstablishedStates('node-3'), 1)
  await assertGraceful(context, async () => {
    const output = await revert(0, mention('is finished'), { answer: 'y' })
    assert.equal(countNodeReports(output, mention('speaker is ready', '2 of 2', 'BGP sessions')), 3, output)
    assert.deepEqual([...new Set(output.match(/(?<=check )node-\d/gi))], ['node-1'])
    await waitForNextHops(fixture, 3)
  })
})
