// SPDX-License-Identifier: Apache-2.0
/** Puts together the cluster, the faults and the invariants of the histories of the API server's virtual IP (VIP). */
import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { ControlPlaneCluster, type ControlPlaneSetup } from './control-plane-cluster.ts'
import { CONTROL_PLANE_FAULTS } from './control-plane-faults.ts'
import { buildControlPlaneMonitorRules } from './control-plane-monitor.ts'
import { FAST_REPAIR_MS } from './faulty-network.ts'
import type { HistoryContext, Simulation } from './history.ts'
import { assertRecovery } from './layer2-invariants.ts'
import { ROLL_CALL_DELIVERIES } from './roll-call-medium.ts'
import { RouterMonitor } from './router-monitor.ts'

/** After this time without a request, a passive node no longer counts the next one as repeated. */
const REQUEST_FORGOTTEN_MS = 2000
const WATCH_INTERVAL_MS = 1000

export const CONTROL_PLANE_SIMULATION: Simulation<ControlPlaneSetup, ControlPlaneCluster> = {
  describeSetup,
  start: startAndMonitor,
  faults: CONTROL_PLANE_FAULTS,
  checkInvariants,
}

const SETUPS: fc.Arbitrary<ControlPlaneSetup> = fc.record({
  // Three nodes are the usual control plane.
  nodeCount: fc.constantFrom(1, 2, 2, 3, 3, 3, 3, 5),
  family: fc.constantFrom('IPv4', 'IPv6'),
  rejectsProbes: fc.constantFrom(false, false, false, true),
  rollCall: ROLL_CALL_DELIVERIES,
})

export const CONTROL_PLANE_SEARCH = {
  simulation: CONTROL_PLANE_SIMULATION,
  setups: SETUPS,
  // BFD expires after 0.4 s. An API server is unresponsive after 1.25 s, and loses etcd after 2 s. A drain takes 3 s, an
  // announcement up to 5.5 s, and a dead member is reaped after 30 s.
  durationsMs: [300, 450, 700, 1300, 2200, 3000, 4500, 6500, 9000, 20_000, 40_000],
}

function describeSetup({ nodeCount, family, rejectsProbes, rollCall }: ControlPlaneSetup): string {
  const probes = rejectsProbes ? 'reject' : 'accept'

  return `A control plane of ${nodeCount} with an ${family} VIP, whose API servers ${probes} the health probes. The roll call is ${rollCall}.`
}

async function startAndMonitor(setup: ControlPlaneSetup, context: HistoryContext): Promise<ControlPlaneCluster> {
  const cluster = await ControlPlaneCluster.start(setup, context)

  const monitor = new RouterMonitor(buildControlPlaneMonitorRules(cluster), context)
  cluster.onChange = () => monitor.update()

  const checkMajority = (): void => {
    assertRouterPointsAtMajority(cluster, context)
    cluster.clock.after(WATCH_INTERVAL_MS, checkMajority)
  }
  checkMajority()

  return cluster
}

/** The VIP never fails back, so any node may be its owner. */
async function checkInvariants(cluster: ControlPlaneCluster, { recordException }: HistoryContext): Promise<void> {
  const { clock, clients, vip } = cluster
  const { repairMs, slowRepairReasons } = cluster.network
  for (const reason of slowRepairReasons) recordException(reason)

  await assertRecovery({ clock, clients, ips: [vip], repairMs })
  await assertOwnerIsNotPassive(cluster)
}

/**
 * This also holds during the faults: after 10 s without a change, the router points at a node with etcd's quorum, if one
 * can serve. docs/reference/limits.md exempts two cases: API servers that reject the probes, and so are `AssumedReady`,
 * and a side on which too few speakers run.
 */
function assertRouterPointsAtMajority(cluster: ControlPlaneCluster, { recordException }: HistoryContext): void {
  const { clock, clients, nodes, setup, vip } = cluster
  const stableMs = clock.monotonicMs() - cluster.lastChangeMs
  if (stableMs < FAST_REPAIR_MS) return

  const majority = nodes.filter(({ quorumLostMs }) => quorumLostMs === null)
  const speakers = majority.filter((node) => cluster.reachesClients(node))
  const canServe = speakers.some((node) => node.conditions.agent === 'running')
  const cached = clients.lookUp(vip)
  if (!canServe || majority.some(({ name }) => name === cached)) return

  if (setup.rejectsProbes) recordException('rejected probes')
  else if (speakers.length <= nodes.length / 2) recordException('too few speakers')
  else assert.fail(`the router sends ${vip} to ${cached}, which is cut off from the majority`)
}

/** The owner answers a client's first request. `assertRecovery` repeats its requests, which a passive node answers too. */
async function assertOwnerIsNotPassive({ clock, clients, vip }: ControlPlaneCluster): Promise<void> {
  await clock.advance(REQUEST_FORGOTTEN_MS)

  assert.equal(clients.listResponders(vip).length, 1, `the owner of ${vip} has stayed passive`)
}
