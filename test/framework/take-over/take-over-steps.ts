// SPDX-License-Identifier: Apache-2.0
/** The steps of a take-over from a release of MetalLB's chart and of the revert, each with its assertions. */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { ensureHelmBinary } from '../../../tools/generate/render-chart.ts'
import type { Manifest } from '../apiserver/api-client.ts'
import { runKubectl } from '../apiserver/kubectl.ts'
import { CHART_UNDER_TEST } from '../cluster/chart-under-test.ts'
import {
  waitForClusterObject,
  waitForKubeProxy,
  waitForLoadBalancerIp,
  waitForRespondingNode,
  writeTempYaml,
} from '../cluster/e2e-fixture.ts'
import { mention } from '../mention.ts'
import { monotonicMs } from '../netns/arp-claim-log.ts'
import { ArpProber } from '../netns/arp-prober.ts'
import { StallMonitor } from '../netns/stall-monitor.ts'
import { formatTrafficStats } from '../netns/traffic-generator.ts'
import {
  applyObjects,
  applyUpstreamSpeakerObjects,
  assertLossOnlyAtPathChanges,
  BGP_SERVICE,
  BGP_SERVICE_IP,
  countNodeReports,
  createUpstreamChart,
  getNodePortUrl,
  hasLayer2Status,
  isRolledOut,
  L2_SERVICE_IP,
  MIGRATION_CONFIG,
  type MigrationFixture,
  revertToMetallb,
  runHelm,
  startTraffic,
  waitForNextHops,
} from './take-over-fixture.ts'

export const CHART = CHART_UNDER_TEST
export const HELM = ensureHelmBinary()
/** Longest acceptable outage. Some connections break when a node or a route changes, but never all of them. */
const MAX_OUTAGE_MS = 2000
/** Two nodes may answer while an address moves. With two memberlists, they do so for most of the rollout. */
const MAX_DUAL_OWNERSHIP_MS = 5000
const ARP_INTERVAL_MS = 20
const SYSTEM = '/apis/apps/v1/namespaces/metallb-system'
export const KINDS = 'ipaddresspools,l2advertisements,bgpadvertisements,bgppeers'

export type PreservedState = Readonly<{ objects: Record<string, unknown>; key: string; addresses: readonly string[] }>
/** `version` is that of MetalLB, before a take-over or after a revert. */
type MigrationStep = Readonly<{ fixture: MigrationFixture; initialState: PreservedState; version: string }>

/** Installs and configures MetalLB, waits until it announces both Services, and returns the state to preserve. */
export async function installMetallb(
  fixture: MigrationFixture,
  version: string,
  install: () => Promise<unknown> = () =>
    runHelm(fixture, HELM, 'install', 'metallb', createUpstreamChart(fixture, version), '--wait', '--timeout', '60s'),
): Promise<PreservedState> {
  await applyUpstreamSpeakerObjects(fixture)
  await install()
  await applyObjects(fixture, [...MIGRATION_CONFIG, BGP_SERVICE])
  const initialState = await readPreservedState(fixture)
  assert.deepEqual(initialState.addresses, [L2_SERVICE_IP, BGP_SERVICE_IP])
  await waitForRespondingNode(fixture, L2_SERVICE_IP)
  await waitForKubeProxy(fixture, [L2_SERVICE_IP, BGP_SERVICE_IP])
  await waitForNextHops(fixture, 3)
  return initialState
}

/** Upgrades the release to our chart within the limits of `runUnderTraffic`, and asserts that no state is lost. */
export async function assertTakeOver(
  context: TestContext,
  { fixture, initialState, version }: MigrationStep,
  upgrade = () => upgradeWithHelm(fixture),
): Promise<void> {
  const minNextHops = await runUnderTraffic(fixture, context, `from ${version}`, async () => {
    await upgrade()
    await waitForClusterObject(
      fixture,
      { path: `${SYSTEM}/daemonsets`, name: 'metallb-frr-k8s' },
      (item) => !item,
      'the old FRR DaemonSet is deleted',
    )
    await waitForNextHops(fixture, 3)
  })
  assert.ok(minNextHops >= 2, 'at most one node at a time may be without routes')
  assert.partialDeepStrictEqual(await readPreservedState(fixture), initialState)
}

/** Upgrades the release, and asserts that all its objects outlast the rollout by three of Flux's polls, 5 s apart. */
export async function upgradeWithHelm(fixture: MigrationFixture, ...flags: readonly string[]): Promise<void> {
  await runHelm(fixture, HELM, 'upgrade', 'metallb', CHART, '--wait', '--timeout', '120s', ...flags)
  await waitForSpeakerRollout(fixture)
  const [manifest] = await Promise.all([runHelm(fixture, HELM, 'get', 'manifest', 'metallb'), sleep(15_000)])
  await runKubectl(fixture, '-n', 'metallb-system', 'get', '-o', 'name', '-f', writeTempYaml(fixture, manifest))
}

/** Runs `revert-to-metallb` within the limits of `runUnderTraffic`, and asserts that no state is lost. */
export async function assertRevert(
  context: TestContext,
  { fixture, initialState, version }: MigrationStep,
  revert = () => revertToMetallb(fixture, HELM, version),
): Promise<void> {
  let output = ''
  const minNextHops = await runUnderTraffic(fixture, context, `back to ${version}`, async () => {
    output = await revert()
    await waitForSpeakerRollout(fixture)
    await waitForNextHops(fixture, 3)
  })
  assert.ok(minNextHops >= 2, 'at most one node at a time may be without routes')
  assert.equal(countNodeReports(output, mention('speaker is ready', 'sent routes', '2 of 2')), 3, output)
  const layer2 = hasLayer2Status(version) ? mention('announces 1 Service', 'Layer 2') : mention('not verify', 'Layer 2')
  assert.ok(countNodeReports(output, layer2) > 0, output)
  // The chart's defaults are not reported as losses.
  assert.doesNotMatch(output, /--connection-\w+/)
  for (const { host } of fixture.nodes) assert.doesNotMatch(await host.run(['nft', 'list', 'tables']), /metallb/)
  assert.match(output, /kubectl delete crd addressreservations\.ipam\.metallb\.io/)
  assert.partialDeepStrictEqual(await readPreservedState(fixture), initialState)
}

/** Prints the Pods, Events and logs that an administrator would check first. */
export async function printDebugInfo(fixture: MigrationFixture): Promise<void> {
  for (const command of [
    'get pods,daemonsets -A -o wide',
    'get events -n metallb-system --sort-by=.lastTimestamp',
    'logs -n metallb-system -l app.kubernetes.io/name=metallb --all-containers --prefix --tail=12 --ignore-errors',
  ]) {
    const output = await runKubectl(fixture, ...command.split(' ')).catch((error: unknown) => String(error))
    process.stderr.write(`kubectl ${command}\n${output.trimEnd().split('\n').slice(-70).join('\n')}\n\n`)
  }
}

/**
 * Returns the state that a migration must preserve: the custom resources with all their fields, the Service addresses,
 * and the memberlist key.
 */
export async function readPreservedState(fixture: MigrationFixture): Promise<PreservedState> {
  const system = ['-n', 'metallb-system', '-o', 'json', 'get']
  const { items }: { items: Manifest[] } = JSON.parse(await runKubectl(fixture, ...system, KINDS))
  const { data } = JSON.parse(await runKubectl(fixture, ...system, 'secret', 'metallb-memberlist'))
  return {
    objects: Object.fromEntries(
      items.map(({ kind, metadata, spec }) => [`${kind} ${metadata.name} ${metadata.uid}`, spec]),
    ),
    key: data.secretkey,
    addresses: [await waitForLoadBalancerIp(fixture, 'web'), await waitForLoadBalancerIp(fixture, 'far')],
  }
}

async function waitForSpeakerRollout(fixture: MigrationFixture): Promise<void> {
  const resource = { path: `${SYSTEM}/daemonsets`, name: 'metallb-speaker' }
  await waitForClusterObject(fixture, resource, isRolledOut, 'all speakers run the new release')
}

/**
 * Runs `work` under client traffic and asserts that requests are lost only at path changes, that no outage reaches
 * MAX_OUTAGE_MS, and that the Layer 2 address does not keep two owners. Returns the lowest number of next hops that a
 * router had.
 */
async function runUnderTraffic(
  fixture: MigrationFixture,
  context: TestContext,
  label: string,
  work: () => Promise<void>,
): Promise<number> {
  const stalls = await StallMonitor.start(fixture.client)
  context.after(() => {
    stalls.stop()
    context.diagnostic(`${label}: ${stalls.describe()}`)
  })
  const prober = new ArpProber(fixture.probeHost, [L2_SERVICE_IP], ARP_INTERVAL_MS * 1000)
  await prober.waitUntilReady()
  const l2Traffic = await startTraffic(fixture, `http://${L2_SERVICE_IP}/`)
  const bgpTraffic = await startTraffic(fixture, `http://${BGP_SERVICE_IP}/`)
  // The control requests bypass all speakers, so they measure stalls of the machine itself.
  const controlTraffic = await startTraffic(fixture, await getNodePortUrl(fixture))
  const stopTraffic = () => Promise.all([l2Traffic.stop(), bgpTraffic.stop(), controlTraffic.stop()])
  context.after(stopTraffic)
  const [mark, startMs] = [fixture.neighbors.mark(), performance.now()]
  const fromMs = monotonicMs()
  await work()
  await sleep(3000)
  const [layer2, bgp, control] = await stopTraffic()
  stalls.stop()
  await prober.flush()
  const span = { fromMs, toMs: monotonicMs() - 100 }
  const arpGapMs = prober.record.measureMaxReplyGapMs(L2_SERVICE_IP, span)
  const dualMs = prober.record.measureDualOwnershipMs(L2_SERVICE_IP, span, 2 * ARP_INTERVAL_MS)
  await prober.stop()
  const changes = fixture.routeMonitors.flatMap((router) => router.changes).filter(({ atMs }) => atMs >= startMs)
  const minNextHops = Math.min(...changes.map(({ count }) => count))
  const moves = fixture.neighbors.listMacChangeTimes(L2_SERVICE_IP, mark)
  const seconds = ((monotonicMs() - fromMs) / 1000).toFixed(0)
  context.diagnostic(
    `${label}: ${seconds} s; Layer 2: ${formatTrafficStats(layer2)}, while the address moved ${moves.length} times; ` +
      `BGP: ${formatTrafficStats(bgp)}, while routes changed ${changes.length} times, through at least ${minNextHops} of 3 nodes; ` +
      `longest outages ${layer2.maxGapMs} and ${bgp.maxGapMs} ms; ARP requests went unanswered for ${arpGapMs.toFixed(0)} ms, ` +
      `and two nodes answered for ${dualMs.toFixed(0)} ms`,
  )
  assert.ok(dualMs < MAX_DUAL_OWNERSHIP_MS, `two nodes answered for ${dualMs} ms`)
  assertLossOnlyAtPathChanges(fixture, layer2, bgp)
  for (const { maxGapMs } of [layer2, bgp]) {
    assert.ok(maxGapMs - control.maxGapMs < MAX_OUTAGE_MS, `no response for ${maxGapMs} ms`)
  }
  return minNextHops
}
