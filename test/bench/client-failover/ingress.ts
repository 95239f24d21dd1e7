// SPDX-License-Identifier: Apache-2.0
/** Causes the events of the benchmark that has an ingress controller. Its addresses are announced on Layer 2. */
import { setTimeout as sleep } from 'node:timers/promises'
import { buildMetallbObject } from '../../framework/apiserver/object-builders.ts'
import { applyObjects, findAddressesWonBy, WORKLOADS, waitForRollout } from '../../framework/lifecycle/fixture.ts'
import { type BenchCluster, waitForAnnouncers } from './cluster.ts'
import {
  blockLink,
  bootVictim,
  cutPower,
  killSpeaker,
  POWER_OFF_MS,
  partitionVictim,
  runTimed,
  stallApiServer,
} from './faults.ts'
import { type OptInEvent, observeEvent, UPGRADE_TRAFFIC } from './opt-in-event.ts'
import { INGRESS_SERIES } from './opt-in-figures.ts'
import type { BenchProtocol } from './protocol.ts'
import {
  buildTraefikObjects,
  installTraefik,
  TRAEFIK_SELECTORS,
  TRAEFIK_WORKLOADS,
  waitForBackends,
} from './traefik.ts'
import { upgradeSpeakers, waitForOneSpeakerPerNode } from './upgrade.ts'

const NODES = ['node-1', 'node-2', 'node-3']
/** The victim is node-1. Each node also announces the echo Pods, so that every step of an upgrade meets connections. */
const PLACEMENTS = [
  { name: INGRESS_SERIES.stays, announcer: 'node-2', selector: TRAEFIK_SELECTORS.survivors, isHttp: true },
  { name: INGRESS_SERIES.moves, announcer: 'node-1', selector: TRAEFIK_SELECTORS.survivors, isHttp: true },
  { name: INGRESS_SERIES.losesReplica, announcer: 'node-3', selector: TRAEFIK_SELECTORS.all, isHttp: true },
  ...NODES.map((announcer) => ({ name: `echo-${announcer}`, announcer, selector: { app: 'echo' }, isHttp: false })),
]
const ADDRESSES = findAddressesWonBy(
  PLACEMENTS.map(({ announcer }) => announcer),
  NODES,
)
/** No Service has the policy Local, because its Pods would never be marked. */
const SERVICES = PLACEMENTS.map((placement, index) => ({ ...placement, policy: 'Cluster', ip: ADDRESSES[index] ?? '' }))
const INGRESS_SERVICES = SERVICES.filter(({ isHttp }) => isHttp)
const ECHO_CLIENT = { ...UPGRADE_TRAFFIC, targets: SERVICES.filter(({ isHttp }) => !isHttp) }

/** The upgrade follows the outage, because it resets the kubelet's restart backoff. */
const EVENTS: readonly OptInEvent[] = [
  { name: 'power-loss', client: { ...ECHO_CLIENT, targets: INGRESS_SERVICES, sessionCount: 0 }, cause: causeOutage },
  { name: 'upgrade', client: ECHO_CLIENT, cause: startWith((cluster) => runTimed(() => upgradeSpeakers(cluster))) },
  { name: 'gap-4s', client: { ...ECHO_CLIENT, sessionCount: 0 }, cause: startWith((cluster) => blockLink(cluster, 4)) },
  { name: 'api-stall', cause: startWith(stallApiServer) },
  { name: 'kill', cause: startWith(killSpeaker) },
  { name: 'partition', cause: startWith(partitionVictim) },
]

export const INGRESS: BenchProtocol = {
  name: 'ingress',
  title: 'an ingress controller',
  services: SERVICES,
  configuration: [buildMetallbObject('L2Advertisement', 'lan', {})],
  events: {
    'no-agent': ['power-loss', 'upgrade'],
    'no-agent-opt-in': EVENTS.map(({ name }) => name),
    defaults: ['power-loss'],
    'opt-in': ['power-loss', 'gap-4s'],
  },
  keepsFirstSpeakers: true,
  install: installTraefik,
  async prepare(cluster) {
    await applyObjects(cluster, ...(await buildTraefikObjects(cluster.victim.name)))
    return EVENTS.map((event) => ({
      name: event.name,
      async measure() {
        await waitUntilHealthy(cluster)
        return await observeEvent(cluster, event)
      },
    }))
  },
}

function startWith(fault: (cluster: BenchCluster) => Promise<number>): OptInEvent['cause'] {
  return async (cluster) => ({ startUnixMs: await fault(cluster) })
}

async function causeOutage(cluster: BenchCluster): ReturnType<OptInEvent['cause']> {
  const startUnixMs = await cutPower(cluster)
  await sleep(POWER_OFF_MS)
  return { startUnixMs, returnMs: (await bootVictim(cluster)) - startUnixMs }
}

async function waitUntilHealthy(cluster: BenchCluster): Promise<void> {
  await waitForRollout(cluster, WORKLOADS.controller)
  await waitForOneSpeakerPerNode(cluster)
  await waitForAnnouncers(cluster, SERVICES)
  for (const workload of TRAEFIK_WORKLOADS) await waitForRollout(cluster, [workload])
  await waitForBackends(
    cluster,
    INGRESS_SERVICES.map(({ ip }) => ip),
  )
}
