// SPDX-License-Identifier: Apache-2.0
/** Causes the events of the Layer 2 benchmark while clients use the Services. */

import { setTimeout as sleep } from 'node:timers/promises'
import { buildMetallbObject } from '../../framework/apiserver/object-builders.ts'
import { findAddressesWonBy } from '../../framework/lifecycle/fixture.ts'
import { HAS_LINEAR_SYN_TIMEOUTS, MARGIN_MS, type RunningClient, startClient } from './client.ts'
import { type BenchCluster, readSpeakerMemoryMib, rollSpeakers, waitForAnnouncers } from './cluster.ts'
import {
  blockLink,
  bootVictim,
  cutPower,
  dropCarrier,
  killSpeaker,
  POWER_OFF_MS,
  runTimed,
  shutDown,
  stallSpeaker,
} from './faults.ts'
import { type Layer2EventResult, NODE_OUTAGES, OLD_CLIENT_SUFFIX } from './figures.ts'
import { prepareOpenFlows } from './open-flows-setup.ts'
import type { BenchProtocol } from './protocol.ts'

type Layer2Event = Readonly<{ name: string; cause(cluster: BenchCluster): Promise<number> }>

const NODES = ['node-1', 'node-2', 'node-3']
/** One fault of the victim, node-1, hits the announcer of the first two Services, and another node for the others. */
const PLACEMENTS = [
  { name: 'cluster-announcer', policy: 'Cluster', announcer: 'node-1' },
  { name: 'local-announcer', policy: 'Local', announcer: 'node-1' },
  { name: 'cluster-other', policy: 'Cluster', announcer: 'node-2' },
  { name: 'local-other', policy: 'Local', announcer: 'node-2' },
]
const ADDRESSES = findAddressesWonBy(
  PLACEMENTS.map(({ announcer }) => announcer),
  NODES,
)
const SERVICES = PLACEMENTS.map((placement, index) => ({ ...placement, ip: ADDRESSES[index] ?? '' }))

const HOLDING = { everyNth: 5, pausesMs: [500] }
/** Time in which a new speaker returns the memory that it needed only for its start. */
const IDLE_MS = 30_000
const GAP_SECONDS = [0.7, 2, 4]
const CARRIER_LOSS: Layer2Event = { name: 'no-carrier-2s', cause: (cluster) => dropCarrier(cluster, 2) }

/** The rollout follows the outages, because it resets the kubelet's restart backoff. */
const EVENTS: readonly Layer2Event[] = [
  { name: 'idle', cause: () => runTimed(() => sleep(IDLE_MS)) },
  { name: 'power-loss', cause: cutPower },
  { name: 'reboot', cause: shutDown },
  { name: 'rollout', cause: (cluster) => runTimed(() => rollSpeakers(cluster)) },
  ...GAP_SECONDS.map((seconds) => ({
    name: `gap-${seconds}s`,
    cause: (cluster: BenchCluster) => blockLink(cluster, seconds),
  })),
  CARRIER_LOSS,
  { name: 'stall', cause: stallSpeaker },
  { name: 'kill', cause: killSpeaker },
]
const EVENT_NAMES = EVENTS.map(({ name }) => name)

export const LAYER2: BenchProtocol = {
  name: 'layer2',
  title: 'Layer 2',
  services: SERVICES,
  configuration: [buildMetallbObject('L2Advertisement', 'lan', {})],
  events: { 'no-agent': EVENT_NAMES, defaults: EVENT_NAMES.filter((name) => name !== CARRIER_LOSS.name) },
  prepare: async (cluster) =>
    EVENTS.map((event) => ({ name: event.name, measure: () => measureEvent(cluster, event) })),
}

async function measureEvent(cluster: BenchCluster, { name, cause }: Layer2Event): Promise<Layer2EventResult> {
  const isOutage = NODE_OUTAGES.has(name)
  await waitForAnnouncers(cluster, SERVICES)
  const flowOptions = await prepareOpenFlows(cluster, name)
  const client = await startClient(cluster, {
    targets: SERVICES,
    holding: HOLDING,
    sendsQueries: isOutage,
    ...flowOptions,
  })
  const clients = isOutage && HAS_LINEAR_SYN_TIMEOUTS ? [client, await startOldClient(cluster)] : [client]
  await sleep(MARGIN_MS)
  const mark = client.neighbors.mark()
  const unixOffsetMs = Date.now() - performance.now()
  const startUnixMs = await cause(cluster)

  let returnMs: number | undefined
  if (isOutage) {
    await sleep(POWER_OFF_MS)
    returnMs = (await bootVictim(cluster)) - startUnixMs
  } else {
    await waitForAnnouncers(cluster, SERVICES)
    await sleep(MARGIN_MS)
  }

  const records = await Promise.all(clients.map((one) => one.stop(startUnixMs)))
  const moves = SERVICES.filter(({ announcer }) => announcer === cluster.victim.name).map(({ ip }) =>
    client.neighbors.listMacChangeTimes(ip, mark).map((atMs) => atMs + unixOffsetMs - startUnixMs),
  )
  const moveMs = Math.max(...moves.map((timesMs) => timesMs[0] ?? Number.NaN))
  const lastMovesMs = moves.map((timesMs) => timesMs.at(-1) ?? Number.NaN)

  return {
    event: name,
    connections: records.flatMap(({ connections }) => connections),
    queries: records.flatMap(({ queries }) => queries),
    flows: records.flatMap(({ flows }) => flows),
    moveMs,
    ...(returnMs !== undefined && { outage: { node: cluster.victim.name, returnMs, lastMovesMs } }),
    hasLinearSynTimeouts: HAS_LINEAR_SYN_TIMEOUTS,
    ...(name === 'idle' && { memoryMib: await readSpeakerMemoryMib(cluster) }),
  }
}

/** Starts a client that retransmits like Linux before 6.5. That matters only where kube-proxy can choose a dead Pod. */
async function startOldClient(cluster: BenchCluster): Promise<RunningClient> {
  const services = SERVICES.filter(({ policy }) => policy === 'Cluster')
  const targets = services.map(({ name, ip }) => ({ name: name + OLD_CLIENT_SUFFIX, ip }))
  const sysctls = { tcp_syn_linear_timeouts: 0 }
  return await startClient(cluster, { targets, holding: HOLDING, sendsQueries: false, sysctls })
}
