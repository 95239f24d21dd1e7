// SPDX-License-Identifier: Apache-2.0
/** Measures the CPU and memory usage of one fleet controller with 200 healthy GlobalServices in ten clusters. */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { buildBundle } from '../../../tools/build/bundle.ts'
import type { Manifest } from '../../framework/apiserver/api-client.ts'
import { MetallbProcess } from '../../framework/apiserver/metallb-process.ts'
import { getNestedField } from '../../framework/apiserver/nested-field.ts'
import { createScratchDirectory } from '../../framework/apiserver/scratch-directory.ts'
import { waitForObjects } from '../../framework/apiserver/wait-for-objects.ts'
import type { Measurement } from '../measurement.ts'
import { readProcessCpuMs } from './cpu-time.ts'
import { ACCOUNT, FleetClusters, formatNodeNetworks, getNodePort, LOCAL_CLUSTER } from './fleet-clusters.ts'

const SERVICES = 200
const CLUSTERS = 10
const INTERVAL_MS = 5000
const TIMEOUT_MS = 120_000
/** After this time the process has released the memory that it needed only during startup. */
const WARM_UP_MS = 30_000
const MEASURED_MS = 40_000
const GLOBAL_SERVICES = '/apis/fleet.metallb.io/v1alpha1/namespaces/default/globalservices'

/**
 * Runs the benchmark. Throws if members are not up or are probed too rarely, because the measurements would then be
 * meaningless.
 */
export async function bench(): Promise<readonly Measurement[]> {
  const dist = createScratchDirectory('dist')
  await buildBundle(dist)
  const ports = Array.from({ length: SERVICES }, (_, index) => String(getNodePort(index)))
  const apps = fork(join(import.meta.dirname, '../health-check-servers.ts'), ports)
  await once(apps, 'message')
  const clusters = await FleetClusters.start({ services: SERVICES, clusters: CLUSTERS })
  const fleetController = startFleetController(clusters, join(dist, 'metallb'))
  const countRequests = async () => {
    apps.send('requests')
    const [count] = await once(apps, 'message')
    return Number(count)
  }
  try {
    await fleetController.waitForLog('leading')
    await waitForAllMembersUp(clusters)
    await sleep(WARM_UP_MS)
    const before = {
      requests: await countRequests(),
      cpuMs: readProcessCpuMs(fleetController.pid),
      ms: performance.now(),
    }
    await sleep(MEASURED_MS)
    const usedMs = readProcessCpuMs(fleetController.pid) - before.cpuMs
    const elapsedMs = performance.now() - before.ms
    const probes = (await countRequests()) - before.requests
    const expectedProbes = (SERVICES * CLUSTERS * elapsedMs) / INTERVAL_MS
    if (probes < expectedProbes * 0.9) throw new Error(`${probes} probes instead of ${expectedProbes}`)
    await waitForAllMembersUp(clusters)
    const name = `fleet controller: ${SERVICES} GlobalServices × ${CLUSTERS} clusters, probed every 5 s`
    return [
      { name: `${name}: processor time`, value: (usedMs / elapsedMs) * 100, unit: '% of a core', threshold: null },
      { name: `${name}: working set`, value: fleetController.workingSetMb(), unit: 'MB', threshold: 120 },
    ]
  } finally {
    await fleetController.stop()
    apps.disconnect()
    await clusters.stop()
  }
}

function startFleetController({ local }: FleetClusters, launcher: string): MetallbProcess {
  const pathFlags = [`--kubeconfig=${local.createKubeconfig(ACCOUNT)}`, `--run-dir=${createScratchDirectory('run')}`]
  const nodes = `--cluster-node-networks=${formatNodeNetworks(CLUSTERS)}`
  const flags = [`--cluster=${LOCAL_CLUSTER}`, ...pathFlags, '--pod-name=fleet', nodes]
  return new MetallbProcess(['fleet-controller', ...flags], { launcher, env: { METALLB_NODE: process.execPath } })
}

/** Waits until every GlobalService is Ready and reports all members as up. */
async function waitForAllMembersUp({ local }: FleetClusters): Promise<void> {
  const expected = { holds: areAllHealthy, what: 'all members are up', deadlineMs: TIMEOUT_MS }
  await waitForObjects(local.client, GLOBAL_SERVICES, expected)
}

const areAllHealthy = (objects: ReadonlyMap<string, Manifest>) => objects.values().every(isHealthy)

function isHealthy(object: Manifest): boolean {
  const [members, conditions] = ['members', 'conditions'].map((name) => [getNestedField(object, 'status', name)].flat())
  const isReady = getNestedField(conditions?.[0], 'reason') === 'Ready'
  return isReady && members?.length === CLUSTERS && members.every((member) => getNestedField(member, 'health') === 'Up')
}
