// SPDX-License-Identifier: Apache-2.0
/** Measures the CPU and memory usage of one fleet controller with 200 healthy GlobalServices in ten clusters. */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Manifest } from '../../lab/cluster/api-client.ts'
import { fieldAt } from '../../lab/cluster/field.ts'
import { observedAll } from '../../lab/cluster/observe.ts'
import { ClusterProgram } from '../../lab/cluster/program.ts'
import { scratchDirectory } from '../../lab/cluster/scratch.ts'
import { bundle } from '../../tools/bundle.ts'
import type { Figure } from '../bench/figure.ts'
import { ACCOUNT, FleetClusters, nodeNetworks, nodePortOf, OWN } from './fleet-clusters.ts'
import { cpuMs } from './processor-time.ts'

const SERVICES = 200
const CLUSTERS = 10
const INTERVAL_MS = 5000
const PATIENCE_MS = 120_000
/** After this time the process has released the memory that it needed only during startup. */
const SETTLE_MS = 30_000
const MEASURED_MS = 40_000
const GLOBAL_SERVICES = '/apis/fleet.metallb.io/v1alpha1/namespaces/default/globalservices'

/**
 * Runs the benchmark. Throws if members are not up or are probed too rarely, because the measurements would then be
 * meaningless.
 */
export async function bench(): Promise<readonly Figure[]> {
  const dist = scratchDirectory('dist')
  await bundle(dist)
  const ports = Array.from({ length: SERVICES }, (_, at) => String(nodePortOf(at)))
  const apps = fork(join(import.meta.dirname, '../bench/fleet-servers.ts'), ports)
  await once(apps, 'message')
  const clusters = await FleetClusters.start({ services: SERVICES, clusters: CLUSTERS })
  const program = startFleetController(clusters, join(dist, 'metallb'))
  const requests = async () => {
    apps.send('requests')
    const [count] = await once(apps, 'message')
    return Number(count)
  }
  try {
    await program.said('leading')
    await allUp(clusters)
    await sleep(SETTLE_MS)
    const before = { requests: await requests(), cpuMs: cpuMs(program.pid), ms: performance.now() }
    await sleep(MEASURED_MS)
    const usedMs = cpuMs(program.pid) - before.cpuMs
    const tookMs = performance.now() - before.ms
    const probes = (await requests()) - before.requests
    const wanted = (SERVICES * CLUSTERS * tookMs) / INTERVAL_MS
    if (probes < wanted * 0.9) throw new Error(`${probes} probes instead of ${wanted}`)
    await allUp(clusters)
    const name = `fleet controller: ${SERVICES} GlobalServices × ${CLUSTERS} clusters, probed every 5 s`
    return [
      { name: `${name}: of a core`, value: (usedMs / tookMs) * 100, unit: '%', bound: 20 },
      { name: `${name}: working set`, value: program.workingSetMb(), unit: 'MB', bound: 120 },
    ]
  } finally {
    await program.stop()
    apps.disconnect()
    await clusters.stop()
  }
}

function startFleetController({ own }: FleetClusters, launcher: string): ClusterProgram {
  const where = [`--kubeconfig=${own.kubeconfigFor(ACCOUNT)}`, `--run-dir=${scratchDirectory('run')}`]
  const nodes = `--cluster-node-networks=${nodeNetworks(CLUSTERS)}`
  const flags = [`--cluster=${OWN}`, ...where, '--pod-name=fleet', nodes]
  return new ClusterProgram(['fleet-controller', ...flags], { launcher, env: { METALLB_NODE: process.execPath } })
}

/** Waits until every GlobalService is Ready and reports all members as up. */
async function allUp({ own }: FleetClusters): Promise<void> {
  const expected = { holds: areWell, what: 'all members are up', deadlineMs: PATIENCE_MS }
  await observedAll(own.client, GLOBAL_SERVICES, expected)
}

const areWell = (objects: ReadonlyMap<string, Manifest>) => objects.values().every(isWell)

function isWell(object: Manifest): boolean {
  const [members, conditions] = ['members', 'conditions'].map((name) => [fieldAt(object, 'status', name)].flat())
  const isReady = fieldAt(conditions?.[0], 'reason') === 'Ready'
  return isReady && members?.length === CLUSTERS && members.every((member) => fieldAt(member, 'health') === 'Up')
}
