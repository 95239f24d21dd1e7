// SPDX-License-Identifier: Apache-2.0
/**
 * The table of faults during a migration from MetalLB with frr-k8s, and back. In each row, the routes must follow a
 * Service in the middle of the migration, and the migration must then finish.
 */
import assert from 'node:assert/strict'
import { parseDaemonSetExcludedNodes } from '../../../src/kube/frr-k8s.ts'
import type { Manifest } from '../apiserver/api-client.ts'
import { runKubectl } from '../apiserver/kubectl.ts'
import { getNestedField } from '../apiserver/nested-field.ts'
import { buildMetallbObject, buildService } from '../apiserver/object-builders.ts'
import type { ClusterNode } from '../cluster/cluster-node.ts'
import { E2E_TIMEOUT_MS, METALLB_NAMESPACE_ARGS } from '../cluster/e2e-fixture.ts'
import { eventually } from '../netns/poll.ts'
import {
  applyObjects,
  buildRevertCommand,
  isRolledOut,
  listNextHops,
  type MigrationFixture,
  runAsAdmin,
  runHelm,
  startAsAdmin,
  waitForNextHops,
} from './take-over-fixture.ts'
import { CHART, HELM, readPreservedState } from './take-over-steps.ts'

export const FRR_K8S_VERSION = '0.16.2'

const LOCAL_SERVICE_IP = '198.51.100.2'
const LOCAL_SERVICE = buildService(
  'local',
  { selector: { app: 'local' }, ports: [{ port: 80, targetPort: 8080 }], externalTrafficPolicy: 'Local' },
  { annotations: { 'metallb.io/loadBalancerIPs': LOCAL_SERVICE_IP } },
)
const POLLING = { intervalMs: 500, timeoutMs: E2E_TIMEOUT_MS }
/** For a wait that spans the migration of several nodes. */
const MIGRATION_POLLING = { ...POLLING, timeoutMs: 4 * E2E_TIMEOUT_MS }
/** A node that boots with this uptime skips the boot delay, which these tests do not cover. */
const LONG_UPTIME_SECONDS = 3600

type Scenario = Readonly<{
  name: string
  /** Whether metallb-ts runs at the start, instead of MetalLB. */
  startsMigrated: boolean
  run(fixture: MigrationFixture): Promise<void>
}>
export type MigrationFaultRow = Scenario & Readonly<{ title: string; hasBfd: boolean }>

const SCENARIOS: readonly Scenario[] = [
  { name: 'a revert that is interrupted', startsMigrated: true, run: interruptRevert },
  { name: 'a revert with a node that is down', startsMigrated: false, run: revertWithDeadNode },
  { name: 'a take-over that is interrupted', startsMigrated: false, run: interruptTakeOver },
  { name: 'a take-over with a node that is down', startsMigrated: false, run: takeOverWithDeadNode },
]

/** CI runs the first row, and the stage `take-over` the others. */
export const MIGRATION_FAULT_ROWS: readonly MigrationFaultRow[] = SCENARIOS.flatMap((scenario) =>
  [true, false].map((hasBfd) => {
    const title = `${scenario.name} keeps the routes up to date and finishes, ${hasBfd ? 'with' : 'without'} BFD`
    return { ...scenario, title, hasBfd }
  }),
)

/** Runs a row. The cluster must already run metallb-ts if `row.startsMigrated` is set, and otherwise MetalLB. */
export async function assertMigrationSurvives(fixture: MigrationFixture, row: MigrationFaultRow): Promise<void> {
  await applyObjects(fixture, [LOCAL_SERVICE])
  if (row.hasBfd) await turnOnBfd(fixture)
  await assertBfdSessions(fixture, row)
  const initialState = await readPreservedState(fixture)

  await row.run(fixture)

  await assertRoutesFollowPod(fixture, fixture.nodes)
  await waitForNextHops(fixture, fixture.nodes.length)
  await assertBfdSessions(fixture, row)
  assert.partialDeepStrictEqual(await readPreservedState(fixture), initialState)
}

async function interruptRevert(fixture: MigrationFixture): Promise<void> {
  const [reverted, pending, remaining] = fixture.nodes
  assert(reverted && pending && remaining)

  const first = startRevert(fixture)
  await eventually(async () => assert.equal(await readPendingNode(fixture), pending.name), MIGRATION_POLLING)
  interrupt(first)
  await assertExitStatus(first, 2)

  await assertRoutesFollowPod(fixture, [reverted, remaining])

  await assertExitStatus(startRevert(fixture), 0)
  await assertRevertIsFinished(fixture)
}

/** Reverts a take-over that has stalled, because a node died just when the controller took FRR off it. */
async function revertWithDeadNode(fixture: MigrationFixture): Promise<void> {
  await runHelm(fixture, HELM, 'upgrade', 'metallb', CHART)
  const [, deadName] = await waitForExclusions(fixture, 2)
  const dead = fixture.nodes.find(({ name }) => name === deadName)
  assert(dead)
  const others = await powerOff(fixture, dead)

  await assertStallIsReported(fixture, dead)
  await assertRoutesFollowPod(fixture, others)
  await assertRevertIsRefused(fixture)

  const frrPodsBefore = await listFrrPods(fixture, others)
  await assertExitStatus(startRevert(fixture, '--skip-node', dead.name), 2)
  const frrPodsAfter = await listFrrPods(fixture, others)
  assert.deepEqual(frrPodsBefore.difference(frrPodsAfter), new Set(), 'FRR must not restart where it has sessions')
  await assertRoutesFollowPod(fixture, others)

  await dead.powerOn({ uptimeSeconds: LONG_UPTIME_SECONDS })
  await assertRevertIsFinished(fixture)
}

async function interruptTakeOver(fixture: MigrationFixture): Promise<void> {
  const upgrade = startAsAdmin(fixture, HELM, [
    'helm',
    ...METALLB_NAMESPACE_ARGS,
    'upgrade',
    'metallb',
    CHART,
    '--wait',
  ])
  await waitForExclusions(fixture, 1)
  interrupt(upgrade)
  await assertExitStatus(upgrade, 1)

  await assertRevertIsRefused(fixture)
  await assertRoutesFollowPod(fixture, fixture.nodes)

  await upgradeDuringTakeOver(fixture)
  await finishTakeOver(fixture)

  // Helm does not track the objects of a failed upgrade, so the tutorial deletes these.
  const kinds = 'clusterrolebinding,clusterrole,rolebinding,role'
  await runInNamespace(fixture, 'delete', kinds, 'metallb-take-over', '--ignore-not-found')
  await assertPermissionsAreRemoved(fixture)
}

async function takeOverWithDeadNode(fixture: MigrationFixture): Promise<void> {
  const [dead] = fixture.nodes
  assert(dead)
  const others = await powerOff(fixture, dead)

  await runHelm(fixture, HELM, 'upgrade', 'metallb', CHART)
  await assertStallIsReported(fixture, dead)

  // A second upgrade must not take the permissions away either.
  await upgradeDuringTakeOver(fixture)
  await assertRoutesFollowPod(fixture, others)

  await dead.powerOn({ uptimeSeconds: LONG_UPTIME_SECONDS })
  await finishTakeOver(fixture)
  await assertPermissionsAreRemoved(fixture)
}

/** Runs Helm, and runs it again, as the tutorial says, if the controller has changed the FRR DaemonSet meanwhile. */
async function upgradeDuringTakeOver(fixture: MigrationFixture): Promise<void> {
  try {
    await runHelm(fixture, HELM, 'upgrade', 'metallb', CHART)
  } catch (error) {
    assert.match(String(error), /metallb-frr-k8s.*conflict with "metallb-controller"/)
    await runHelm(fixture, HELM, 'upgrade', 'metallb', CHART)
  }
}

/** Moves the only Pod of the Local Service to each of the nodes in turn. The routers and a client must follow it. */
async function assertRoutesFollowPod(fixture: MigrationFixture, nodes: readonly ClusterNode[]): Promise<void> {
  for (const { name, address } of nodes) {
    const containers = [{ name: 'web', image: 'localhost/metallb-lab/web:1' }]
    const spec = { nodeName: name, dnsPolicy: 'Default', terminationGracePeriodSeconds: 1, containers }
    const metadata = { name: 'local', namespace: 'default', labels: { app: 'local' } }
    await applyObjects(fixture, [{ apiVersion: 'v1', kind: 'Pod', metadata, spec }])

    await eventually(async () => {
      for (const router of fixture.routers) assert.deepEqual(await listNextHops(router, LOCAL_SERVICE_IP), [address])
      await fixture.client.run(['curl', '--silent', '--fail', '--max-time', '2', `http://${LOCAL_SERVICE_IP}/`])
    }, POLLING)

    await runKubectl(fixture, 'delete', 'pod', 'local')
  }
}

async function turnOnBfd(fixture: MigrationFixture): Promise<void> {
  await applyObjects(fixture, [buildMetallbObject('BFDProfile', 'routers', { detectMultiplier: 5 })])

  const patch = JSON.stringify({ spec: { bfdProfile: 'routers' } })
  await runInNamespace(fixture, 'patch', 'bgppeers', 'router-1', 'router-2', '--type=merge', '-p', patch)
}

/** With BFD, waits until all sessions of our speakers are up. The stand-in has no sessions. */
async function assertBfdSessions(fixture: MigrationFixture, { hasBfd }: MigrationFaultRow): Promise<void> {
  const ourSpeakers = await runInNamespace(fixture, 'get', 'pods', '--selector=component=speaker', '-o', 'name')
  if (!hasBfd || ourSpeakers === '') return

  const query = ['get', 'bgpsessionstates.metallb.io', '-o', 'jsonpath={.items[*].status.bfdStatus}']
  const expected = Array.from({ length: fixture.nodes.length * fixture.routers.length }, () => 'up')
  await eventually(
    async () => assert.deepEqual((await runInNamespace(fixture, ...query)).split(' '), expected),
    POLLING,
  )
}

/** Turns a node off, waits until Kubernetes has noticed, and returns the other nodes. */
async function powerOff(fixture: MigrationFixture, node: ClusterNode): Promise<readonly ClusterNode[]> {
  await node.powerOff()
  await runKubectl(fixture, 'wait', '--for=condition=Ready=Unknown', `node/${node.name}`, '--timeout=60s')
  return fixture.nodes.filter((other) => other !== node)
}

/** Waits until the controller has taken FRR off `count` nodes, and returns them in that order. */
async function waitForExclusions(fixture: MigrationFixture, count: number): Promise<readonly string[]> {
  return await eventually(async () => {
    const excluded = [...parseDaemonSetExcludedNodes(await readDaemonSet(fixture, 'metallb-frr-k8s'))]
    assert.ok(excluded.length >= count)
    return excluded
  }, MIGRATION_POLLING)
}

async function assertStallIsReported(fixture: MigrationFixture, dead: ClusterNode): Promise<void> {
  for (const command of ['status', 'doctor']) {
    await eventually(async () => {
      const output = await runAsAdmin(fixture, HELM, ['sh', '-c', `kubectl metallb ${command} -o json || true`])
      const { findings }: { findings: { code: string; concerns: string[] }[] } = JSON.parse(output)
      const stalls = findings.filter(({ code }) => code === 'takeOverStalled')
      assert.deepEqual(
        stalls.flatMap(({ concerns }) => concerns),
        [`Node ${dead.name}`],
      )
    }, POLLING)
  }
}

/** Waits for the end of the take-over. Then runs the tutorial's last upgrade. */
async function finishTakeOver(fixture: MigrationFixture): Promise<void> {
  await runInNamespace(fixture, 'wait', '--for=delete', 'daemonset/metallb-frr-k8s', '--timeout=5m')
  await runHelm(fixture, HELM, 'upgrade', 'metallb', CHART)
}

async function assertPermissionsAreRemoved(fixture: MigrationFixture): Promise<void> {
  const account = '--as=system:serviceaccount:metallb-system:metallb-speaker'
  assert.doesNotMatch(await runInNamespace(fixture, 'auth', 'can-i', '--list', account), /frrconfigurations/)
}

async function assertRevertIsRefused(fixture: MigrationFixture): Promise<void> {
  const history = await runHelm(fixture, HELM, 'history', 'metallb')
  await assertExitStatus(startRevert(fixture), 2)
  assert.equal(await runHelm(fixture, HELM, 'history', 'metallb'), history)
}

/** Waits until MetalLB's speakers and frr-k8s are ready on all nodes, with the settings of their chart. */
async function assertRevertIsFinished(fixture: MigrationFixture): Promise<void> {
  for (const name of ['metallb-speaker', 'metallb-frr-k8s']) {
    await eventually(async () => {
      const daemonSet = await readDaemonSet(fixture, name)
      assert.equal(getNestedField(daemonSet, 'spec', 'updateStrategy', 'type'), 'RollingUpdate')
      assert.equal(getNestedField(daemonSet, 'status', 'desiredNumberScheduled'), fixture.nodes.length)
      assert.ok(isRolledOut(daemonSet), `${name} is not rolled out`)
    }, MIGRATION_POLLING)
  }
}

type RunningCommand = ReturnType<typeof startAsAdmin>

function startRevert(fixture: MigrationFixture, ...flags: readonly string[]): RunningCommand {
  return startAsAdmin(fixture, HELM, [...buildRevertCommand(fixture, FRR_K8S_VERSION), '--yes', ...flags])
}

/** Signals the command's whole process group, as Ctrl-C does. */
function interrupt({ pid }: RunningCommand): void {
  assert(pid)
  process.kill(-pid, 'SIGINT')
}

async function assertExitStatus({ result }: RunningCommand, expected: number): Promise<void> {
  const { status, output } = await result
  process.stdout.write(output)
  assert.equal(status, expected)
}

/** Returns the node whose speaker the revert is replacing. */
async function readPendingNode(fixture: MigrationFixture): Promise<unknown> {
  const { metadata } = await readDaemonSet(fixture, 'metallb-speaker')
  const checkpoint: unknown = JSON.parse(metadata.annotations?.['metallb.io/revert-to-metallb'] ?? '{}')
  return getNestedField(checkpoint, 'pending', 'node')
}

/** Returns the names of the Pods of frr-k8s on these nodes. */
async function listFrrPods(fixture: MigrationFixture, nodes: readonly ClusterNode[]): Promise<ReadonlySet<string>> {
  const path = '/api/v1/namespaces/metallb-system/pods?labelSelector=app.kubernetes.io/component=frr-k8s'
  const { items } = await fixture.server.client.list(path)
  const pods = items.filter((pod) => nodes.some(({ name }) => name === getNestedField(pod, 'spec', 'nodeName')))
  return new Set(pods.map(({ metadata }) => metadata.name))
}

async function readDaemonSet({ server }: MigrationFixture, name: string): Promise<Manifest> {
  return await server.client.get(`/apis/apps/v1/namespaces/metallb-system/daemonsets/${name}`)
}

async function runInNamespace(fixture: MigrationFixture, ...args: readonly string[]): Promise<string> {
  return await runKubectl(fixture, ...METALLB_NAMESPACE_ARGS, ...args)
}
