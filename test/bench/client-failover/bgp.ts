// SPDX-License-Identifier: Apache-2.0
/** Causes the events of the BGP benchmark while a client uses the Services. */
import { setTimeout as sleep } from 'node:timers/promises'
import { runKubectl } from '../../framework/apiserver/kubectl.ts'
import { applyObjects } from '../../framework/lifecycle/fixture.ts'
import { type BgpEventResult, CONTROL_EVENT, GRACEFUL_RESTART_EVENTS } from './bgp-figures.ts'
import {
  type BenchRouter,
  BGP_CONFIGURATION,
  buildPeers,
  CLIENT_GATEWAY,
  restartRouter,
  startRouters,
  waitForNextHops,
  waitForSessions,
} from './bgp-routers.ts'
import { MARGIN_MS, startClient } from './client.ts'
import { type BenchCluster, rollSpeakers, waitForPods } from './cluster.ts'
import { bootVictim, cutPower, killSpeaker, POWER_OFF_MS, runTimed, shutDown } from './faults.ts'
import { NODE_OUTAGES } from './figures.ts'
import { prepareOpenFlows } from './open-flows-setup.ts'
import { observeEvent, UPGRADE_TRAFFIC } from './opt-in-event.ts'
import type { OptInEventResult } from './opt-in-figures.ts'
import type { BenchProtocol } from './protocol.ts'
import { upgradeSpeakers } from './upgrade.ts'

type BgpCluster = BenchCluster & Readonly<{ routers: readonly BenchRouter[] }>
type EventTimes = Readonly<{ startUnixMs: number }> & Pick<BgpEventResult, 'outage' | 'routerRecoveryMs'>
type BgpEvent = (cluster: BgpCluster) => Promise<EventTimes>

const SERVICES = [
  { name: 'cluster', policy: 'Cluster', ip: '198.51.100.1' },
  { name: 'local', policy: 'Local', ip: '198.51.100.2' },
]
const ADDRESSES = SERVICES.map(({ ip }) => ip)
/** Connection forwarding gives up on a connection in another way if it pauses between its requests. */
const HOLDING = { everyNth: 2, pausesMs: [500, 2000] }
/** Longer than the 5 s after which connection forwarding gives up on a connection. */
const WITHDRAWN_MS = 7000
/** The node returns before Kubernetes has noticed its absence, unlike after the power loss. */
const REBOOT_MS = 25_000
const GRACEFUL_UPGRADE = 'graceful-upgrade'

/** Each kill follows a rollout, which resets the kubelet's restart backoff. */
const EVENTS: Readonly<Record<string, BgpEvent>> = {
  rollout: causeRollout,
  kill: causeKill,
  drain: (cluster) => withdrawNode(cluster, 'annotate', 'metallb.io/drain'),
  exclude: (cluster) => withdrawNode(cluster, 'label', 'node.kubernetes.io/exclude-from-external-load-balancers'),
  'pod-terminates': deleteEchoPod,
  router: async ({ routers }) => ({ startUnixMs: Date.now(), routerRecoveryMs: await restartRouter(routers) }),
  'power-loss': async (cluster) => await endOutage(cluster, await cutPower(cluster), POWER_OFF_MS),
  reboot: async (cluster) => await endOutage(cluster, await shutDown(cluster), REBOOT_MS),
  'graceful-rollout': causeRollout,
  'graceful-kill': causeKill,
}

export const BGP: BenchProtocol = {
  name: 'bgp',
  title: 'BGP',
  services: SERVICES,
  configuration: BGP_CONFIGURATION,
  events: {
    'no-agent': [CONTROL_EVENT, 'power-loss', ...GRACEFUL_RESTART_EVENTS],
    'no-agent-opt-in': [GRACEFUL_UPGRADE],
    defaults: Object.keys(EVENTS).filter((name) => !GRACEFUL_RESTART_EVENTS.has(name)),
  },
  async prepare(cluster) {
    const routers = await startRouters(cluster, ADDRESSES)
    const events = Object.entries(EVENTS).map(([name, cause]) => ({
      name,
      measure: () => measureEvent({ ...cluster, routers }, name, cause),
    }))
    return [...events, { name: GRACEFUL_UPGRADE, measure: () => measureGracefulUpgrade({ ...cluster, routers }) }]
  },
}

async function measureGracefulUpgrade(cluster: BgpCluster): Promise<OptInEventResult> {
  await applyObjects(cluster, ...buildPeers(true))
  await waitForSessions(cluster.routers, true)
  await waitUntilHealthy(cluster)

  return await observeEvent(cluster, {
    name: GRACEFUL_UPGRADE,
    client: { ...UPGRADE_TRAFFIC, targets: SERVICES, gateway: CLIENT_GATEWAY },
    async cause() {
      const startUnixMs = await runTimed(() => upgradeSpeakers(cluster))
      await waitForSessions(cluster.routers, true)
      return { startUnixMs }
    },
  })
}

async function measureEvent(cluster: BgpCluster, event: string, cause: BgpEvent): Promise<BgpEventResult> {
  const hasGracefulRestart = GRACEFUL_RESTART_EVENTS.has(event)
  await applyObjects(cluster, ...buildPeers(hasGracefulRestart))
  await waitForSessions(cluster.routers, hasGracefulRestart)
  await waitUntilHealthy(cluster)
  const client = await startClient(cluster, {
    targets: SERVICES,
    holding: HOLDING,
    sendsQueries: NODE_OUTAGES.has(event),
    gateway: CLIENT_GATEWAY,
    ...(await prepareOpenFlows(cluster, event)),
  })
  await sleep(MARGIN_MS)
  const { startUnixMs, ...times } = await cause(cluster)
  if (hasGracefulRestart) await waitForSessions(cluster.routers, true)
  await waitUntilHealthy(cluster)
  await sleep(MARGIN_MS)
  const startMs = performance.now() - (Date.now() - startUnixMs)
  const routeChangesMs = cluster.routers
    .flatMap(({ routes }) => routes)
    .flatMap(({ changes }) => changes.filter(({ count }, index) => count !== changes[index - 1]?.count))
    .map(({ atMs }) => Math.round(atMs - startMs))
    .filter((atMs) => atMs >= 0)
  return { event, ...times, routeChangesMs, ...(await client.stop(startUnixMs)) }
}

async function waitUntilHealthy(cluster: BgpCluster): Promise<void> {
  await waitForPods(cluster, ADDRESSES)
  await waitForNextHops(cluster.routers, cluster.nodes.length)
}

async function causeRollout(cluster: BgpCluster): Promise<EventTimes> {
  return { startUnixMs: await runTimed(() => rollSpeakers(cluster)) }
}

async function causeKill(cluster: BgpCluster): Promise<EventTimes> {
  return { startUnixMs: await killSpeaker(cluster) }
}

/** Gives the victim an annotation or label that withdraws its routes, and removes it again. */
async function withdrawNode(cluster: BgpCluster, verb: 'annotate' | 'label', key: string): Promise<EventTimes> {
  const startUnixMs = await runTimed(() => runKubectl(cluster, verb, 'node', cluster.victim.name, `${key}=true`))
  await waitForNextHops(cluster.routers, cluster.nodes.length - 1)
  await sleep(WITHDRAWN_MS)
  await runKubectl(cluster, verb, 'node', cluster.victim.name, `${key}-`)
  return { startUnixMs }
}

async function deleteEchoPod(cluster: BgpCluster): Promise<EventTimes> {
  const selectors = ['--selector=app=echo', `--field-selector=spec.nodeName=${cluster.victim.name}`]
  return { startUnixMs: await runTimed(() => runKubectl(cluster, 'delete', 'pod', ...selectors)) }
}

/** Turns the victim on after `offMs`. */
async function endOutage(cluster: BgpCluster, startUnixMs: number, offMs: number): Promise<EventTimes> {
  await sleep(offMs)
  const returnMs = (await bootVictim(cluster)) - startUnixMs
  return { startUnixMs, outage: { node: cluster.victim.name, returnMs } }
}
