// SPDX-License-Identifier: Apache-2.0
/** Entry point of `metallb speaker`. It creates the components in dependency order and wires them together. */
import type { NamePattern } from '../../l2/scan.ts'
import { bootMs, systemClock as clock } from '../../lib/clock.ts'
import { Fault } from '../../lib/fault.ts'
import type { Log } from '../../lib/log.ts'
import { supervise } from '../../lib/supervise.ts'
import { readCpuLimitMillicores } from '../../os/cpu-limit.ts'
import { macOf } from '../../os/kernel-readings.ts'
import { registerClientMetrics } from '../daemon/client-metrics.ts'
import { type DaemonBase, DEFAULT_NAMESPACE, openDaemon, runUntilStopped, type Startable } from '../daemon/daemon.ts'
import { whenUsable } from '../daemon/usable-files.ts'
import type { SpeakerFlags } from '../flags/daemon-flags.ts'
import type { Orders } from '../listeners/orders.ts'
import type { SpeakerEnvironment } from './cluster.ts'
import type { Reported } from './components.ts'
import { createForwardingHooks } from './connections/forwarding-hooks.ts'
import { openConnections } from './connections/open-connections.ts'
import { speakerDocuments } from './documents.ts'
import { Conflicts } from './layer2/conflicts.ts'
import { readExcludedInterfaces } from './layer2/exclude-interfaces.ts'
import { openResponder } from './layer2/open-responder.ts'
import { ProbeSources } from './layer2/probe-sources.ts'
import { openLook } from './look/open-look.ts'
import { openStations } from './look/open-stations.ts'
import { whoHas } from './look/who-has.ts'
import {
  registerConnectionMetrics,
  registerLookMetrics,
  registerRingMetrics,
  registerSpeakerMetrics,
} from './metrics.ts'
import { openPermits } from './permits.ts'
import { nodeDiscovery } from './ring/discovery.ts'
import { membersDocument } from './ring/members-document.ts'
import { openMembership, pauseLimitMs } from './ring/open-membership.ts'
import { type RingConfig, readRingConfig } from './ring/ring-config.ts'
import { registerPeerMetrics } from './routers/bgp-metrics.ts'
import { isUnheard } from './routers/first-sessions.ts'
import { openPeering, peeringFlags } from './routers/open-peering.ts'
import { Speaker } from './speaker.ts'

/**
 * Runs the speaker until SIGTERM or SIGINT, then withdraws all announcements. Throws OperationalError if a flag is
 * invalid or the memberlist port is in use.
 */
export async function main(flags: SpeakerFlags, warnings: readonly string[]): Promise<void> {
  if (flags['node-name'] === '')
    throw new Fault({ code: 'noNodeName' }, 'the speaker has to know its Node: give --node-name or METALLB_NODE_NAME')
  const daemon = await openDaemon('speaker', flags, warnings)
  const { log, readiness, isInCluster } = daemon
  const awaited = isInCluster ? 'waits for the API server, and for what it knows of this node' : 'reads the directory'
  readiness.waitFor('objects', awaited)
  const environment = await whenUsable(() => openEnvironment(flags, daemon), daemon)
  const onLack = environment?.complain
  const settings = environment && (await whenUsable(() => readSettings(flags, log), { ...daemon, onLack }))
  if (settings) {
    const parts = await openParts(flags, { ...environment, ...settings }, log)
    const reporting = environment.report?.(parts)
    show(parts, environment, daemon)
    await runUntilStopped(daemon, announcing(parts, reporting, daemon))
  }
  environment?.api?.close()
  await daemon.close()
}

/** Registers the readiness conditions, metrics and admin API endpoints of the speaker's components. */
function show(parts: Reported, { api }: SpeakerEnvironment, { readiness, metrics, history, shown }: DaemonBase): void {
  const { speaker, membership, routing } = parts
  readiness.ask('configuration', () => lackOf(speaker))
  readiness.ask('name', () => membership?.ring.absence ?? null)
  readiness.ask('sessions', () => routing.lack)
  const { view } = speaker
  const { readings: peers } = routing
  const asking = () => ({ view, ring: membership?.view() ?? null, stations: parts.stations, clock })
  const orders: Orders = {
    debugBgp: (neighbour, on) => routing.orders.debugBgp(neighbour, on),
    whoHas: (ip) => whoHas(ip, asking()),
  }
  registerSpeakerMetrics(metrics, view)
  if (membership) registerRingMetrics(metrics, view.node, membership.ring)
  registerLookMetrics(metrics, parts.look)
  if (parts.connections) registerConnectionMetrics(metrics, parts.connections)
  registerClientMetrics(metrics, view)
  registerPeerMetrics(metrics, peers)
  const documents = speakerDocuments({ view, history, members: () => membersDocument(view, membership), peers })
  Object.assign(shown, { documents, orders, api })
}

/**
 * Returns a task that announces on start and withdraws on stop. It may be stopped while the start is still waiting for
 * the API server.
 */
function announcing(
  { speaker, look, connections }: Reported,
  reporting: Startable | undefined,
  { log, readiness }: DaemonBase,
): Startable {
  let isStopping = false
  const start = async () => {
    await speaker.start()
    if (isStopping) return // The stop interrupted the initial sync.
    look.start()
    if (reporting) supervise('reporting', reporting.start())
    readiness.met('objects')
    const lack = lackOf(speaker)
    if (lack !== null) log.error(`not ready: configuration ${lack}`)
    await speaker.configured
    log.info('ready', { node: speaker.view.node })
  }
  const stop = async () => {
    isStopping = true
    look.stop()
    await reporting?.stop() // Stop reporting first, or every restart would emit Events.
    await (connections ? connections.stop(() => speaker.stop()) : speaker.stop())
  }
  return { start, stop }
}

async function openEnvironment(flags: SpeakerFlags, daemon: DaemonBase): Promise<SpeakerEnvironment> {
  if (flags.manifests === '') return await (await import('./cluster.ts')).openCluster(flags, daemon)
  const { openDirectory } = await import('../../manifests/directory.ts')
  const namespace = flags.namespace || DEFAULT_NAMESPACE
  const source = openDirectory(flags.manifests, { namespace, log: daemon.log, role: 'speaker' })
  return { api: null, namespace, source, discover: nodeDiscovery }
}

type Settings = Readonly<{ excludeInterfaces: readonly NamePattern[]; config: RingConfig | null }>
type Configured = SpeakerEnvironment & Settings

/** Reads the speaker's configuration files: the excluded interfaces and the memberlist settings. */
async function readSettings(flags: SpeakerFlags, log: Log): Promise<Settings> {
  const excludeInterfaces = await readExcludedInterfaces()
  const cpuLimitMillicores = readCpuLimitMillicores()
  return { excludeInterfaces, config: await readRingConfig(flags, process.env, { cpuLimitMillicores, log }) }
}

async function openParts(flags: SpeakerFlags, environment: Configured, log: Log): Promise<Reported> {
  const { namespace, source, discover, recall, isRemoved, isLast, tookBareOpen, excludeInterfaces, config } =
    environment
  const node = flags['node-name']
  const bgp = peeringFlags(flags)
  const repeatS = flags['gratuitous-arp-interval']
  const opened = openResponder({ log, excludeInterfaces, repeatS, pauseMs: pauseLimitMs(config) })
  const { responder, links, mute } = opened
  const { ignoreExcludeLabel, drainOnCordon } = bgp
  const probeSources = new ProbeSources({ isEnabled: flags['l2-probes'] })
  const common = { node, log, links, excludeInterfaces, drainOnCordon, probeSources }
  const probesAnyPort = flags['health-check-annotation']
  const prefersReady = flags['prefer-ready-endpoints']
  const refreshObjects = () => source.refresh()
  const membership =
    config &&
    (await openMembership({
      ...common,
      ...opened,
      failback: flags['l2-failback'],
      prefersReady,
      config,
      discover,
      probesAnyPort,
      refreshObjects,
    }))
  const routing = await openPeering({ ...common, ...bgp, isRemoved, tookBareOpen })
  routing.onReadings(() => membership?.ring.say({ unheard: isUnheard([...routing.readings.peers()]) }))
  const conflicts = new Conflicts({ node, clock, log, isMember: (mac) => membership?.ring.hasMac(mac) ?? false })
  responder.onConflict((conflict) => conflicts.seen(conflict))
  const { connections: mode, 'connections-socket': socketPath } = flags
  const connections = mode === 'off' ? null : openConnections({ ...common, mode, socketPath, membership, isLast })
  const speaker = new Speaker({
    source,
    responder,
    mute,
    prefersReady,
    membership,
    routing,
    conflicts,
    ...(connections && createForwardingHooks(connections.finder)),
    permits: openPermits({ namespace, trustsAnnotations: environment.api === null, clock, bootMs, log }),
    recall,
    log,
    namespace,
    node,
    classes: flags['lb-class'],
    needsApprovals: flags.manifests === '',
    ignoreExcludeLabel,
    drainOnCordon,
  })
  probeSources.follow(speaker)
  const { stations, questions } = openStations({ ...common, view: speaker.view, membership })
  const look = openLook({ speaker, membership, questions, stations, links, clock, log })
  // The kernel's neighbor table already has the MACs of the Nodes that the join loop contacts, before any probe has
  // resolved them.
  const isSought = (mac: string) => membership?.ring.absent().some((ip) => macOf(ip) === mac) ?? false
  conflicts.leaveUnsaid((mac) => stations.isNoStranger(mac) || isSought(mac))
  return { speaker, responder, membership, routing, conflicts, connections, stations, look, links, excludeInterfaces }
}

/**
 * Returns why the configuration keeps the speaker from being ready, or null. A speaker that never had a valid
 * configuration announces nothing and is not ready, so a rollout that would stop announcements on every node halts at
 * the first one. After that the speaker stays ready, because an invalid change leaves the last valid configuration in
 * use.
 */
function lackOf({ obstacle }: Speaker): string | null {
  if (obstacle === null) return null
  return obstacle === '' ? 'is not read yet' : `is not valid, and there was none before: ${obstacle}`
}
