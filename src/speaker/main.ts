// SPDX-License-Identifier: Apache-2.0
/** Entry point of `metallb speaker`. It creates the components in dependency order and wires them together. */

import { registerK8sClientMetrics } from '../daemon/k8s-client-metrics.ts'
import {
  type DaemonContext,
  DEFAULT_NAMESPACE,
  initializeDaemon,
  runUntilStopped,
  type Startable,
} from '../daemon/lifecycle.ts'
import { waitForUsableFiles } from '../daemon/wait-for-files.ts'
import type { SpeakerFlags } from '../flags/daemon-flags.ts'
import type { InterfaceNamePattern } from '../l2/interface-filter.ts'
import { runInBackground } from '../lib/background-task.ts'
import { systemClock as clock, getTimeSinceBootMs } from '../lib/clock.ts'
import { OperationalError } from '../lib/errors.ts'
import type { Log } from '../lib/log.ts'
import { formatIp } from '../net/ip.ts'
import type { Link } from '../net/links.ts'
import { readCpuLimitMillicores } from '../os/cpu-limit.ts'
import { lookUpNeighborMac } from '../os/procfs.ts'
import type { AdminCommands } from '../server/admin-commands.ts'
import { createSpeakerEndpoints } from './admin-endpoints.ts'
import { createAnnouncePermitClient } from './announce-permit-client.ts'
import { registerPeerMetrics } from './bgp/metrics.ts'
import { areAllBgpSessionsDown } from './bgp/readiness.ts'
import { getBgpFlags, startBgpSessions } from './bgp/setup.ts'
import { createDataPathProber } from './data-path-probe/setup.ts'
import type { SpeakerEnvironment } from './kube-setup.ts'
import { probeAddressOnDemand } from './l2-probe/on-demand-probe.ts'
import { createL2Prober, doesKernelReply } from './l2-probe/prober-setup.ts'
import { createProbeReplySenderIdentifier } from './l2-probe/reply-sender-identifier-setup.ts'
import { AddressConflictReporter } from './layer2/address-conflict-reporter.ts'
import { readExcludedInterfaces } from './layer2/exclude-interfaces.ts'
import { ProbeSenderAddressPolicy } from './layer2/probe-sender-policy.ts'
import { createLayer2Responder } from './layer2/setup.ts'
import { createSpeakerLiveApi, type SpeakerLiveApiOptions } from './live-api.ts'
import { waitForAddressChange } from './membership/address-change.ts'
import { type MemberlistConfig, readMemberlistConfig } from './membership/config.ts'
import { createNodeDiscovery } from './membership/discovery.ts'
import { buildMembersResponse } from './membership/members-response.ts'
import { createSpeakerMembership, getProcessPauseThresholdMs } from './membership/setup.ts'
import {
  registerDataPathMetrics,
  registerL2ProbeMetrics,
  registerMemberlistMetrics,
  registerSpeakerMetrics,
} from './metrics.ts'
import { getEnabledNftablesFeatures } from './nftables/enabled-features.ts'
import { createNftablesComponents } from './nftables/setup.ts'
import { Speaker } from './reconciler.ts'
import type { SpeakerComponents } from './reported-component-types.ts'
import { DataPathReporter } from './status/data-path-reporter.ts'

/**
 * Runs the speaker until SIGTERM, SIGINT or a change of the node's address, then withdraws all announcements. Throws
 * OperationalError if a flag is invalid or the memberlist port is in use.
 */
export async function main(flags: SpeakerFlags, warnings: readonly string[]): Promise<void> {
  if (flags['node-name'] === '')
    throw new OperationalError(
      { code: 'noNodeName' },
      'the speaker requires its node name: set --node-name or METALLB_NODE_NAME',
    )
  const daemon = await initializeDaemon('speaker', flags, warnings)
  const { log, readiness, isInCluster } = daemon
  const waitReason = isInCluster ? 'waiting for the initial sync with the API server' : 'reading the manifest directory'
  readiness.markNotReady('objects', waitReason)
  const environment = await waitForUsableFiles(() => createEnvironment(flags, daemon), daemon)
  const onStartupError = environment?.reportStartupError
  const settings =
    environment && (await waitForUsableFiles(() => readSettings(flags, log), { ...daemon, onNotReady: onStartupError }))
  if (settings) {
    const components = await createComponents(flags, { ...environment, ...settings }, log)
    const reporter = environment.createReporter?.(components)
    registerObservability(components, environment, daemon)
    const stops = [daemon.stopped]
    if (settings.config) stops.push(waitForNewAddress(settings.config.bind.address, components, log))
    await runUntilStopped({ ...daemon, stopped: Promise.race(stops) }, createAnnouncer(components, reporter, daemon))
  }
  environment?.api?.close()
  await daemon.close()
}

/** Resolves when the memberlist's address `bound` has been replaced. */
function waitForNewAddress(bound: string, { speaker, links }: SpeakerComponents, log: Log): Promise<void> {
  const isListed = () => {
    const { configuration, node } = speaker.view
    if (!configuration.model) return true
    return configuration.model.nodes.get(node)?.addresses.some((ip) => formatIp(ip) === bound) ?? false
  }
  return waitForAddressChange(bound, { links, isListed, clock, log })
}

/** Registers the readiness conditions, metrics and admin API endpoints of the speaker's components. */
function registerObservability(
  components: SpeakerComponents,
  { api, namespace }: SpeakerEnvironment,
  { readiness, metrics, flightRecorder, exposed, stopped }: DaemonContext,
): void {
  const { speaker, membership, bgpAnnouncer } = components
  readiness.setCheck('configuration', () => checkConfigReady(speaker))
  readiness.setCheck('name', () => membership?.speakerList.nameConflictReason ?? null)
  readiness.setCheck('sessions', () => bgpAnnouncer.notReadyReason)
  const { view } = speaker
  const { stats: peers } = bgpAnnouncer
  const buildWhoHasInput = () => ({
    view,
    memberlist: membership?.view() ?? null,
    macResolver: components.macResolver,
    doesKernelReply: (ip: string, link: Link) => doesKernelReply(ip, link, components.links.list()),
    clock,
  })
  const commands: Required<AdminCommands> = {
    debugBgp: (neighbor, on) => bgpAnnouncer.adminCommands.debugBgp(neighbor, on),
    whoHas: (ip) => probeAddressOnDemand(ip, buildWhoHasInput()),
  }
  registerSpeakerMetrics(metrics, view)
  if (membership) registerMemberlistMetrics(metrics, view.node, membership.speakerList)
  registerL2ProbeMetrics(metrics, components.l2Prober)
  registerDataPathMetrics(metrics, () => components.dataPathReporter.report)
  components.nftables?.registerMetrics(metrics)
  registerK8sClientMetrics(metrics, view)
  registerPeerMetrics(metrics, peers)
  const endpoints = createSpeakerEndpoints({
    view,
    history: flightRecorder,
    members: () => buildMembersResponse(view, membership),
    peers,
  })
  const sources = { whoHas: commands.whoHas, ...createLiveApiSources(components, stopped) }
  const liveApi = api && createSpeakerLiveApi({ api, node: view.node, namespace, endpoints, clock, ...sources })
  Object.assign(exposed, { adminHandlers: endpoints, adminCommands: commands, liveApi, api })
}

function createDataPathReporter(prober: SpeakerComponents['dataPathProber'], speaker: Speaker): DataPathReporter {
  const reporter = new DataPathReporter({
    node: speaker.view.node,
    buildReport: () => prober.report(),
    getUid: (service) => speaker.services.get(service)?.uid,
    clock,
  })
  prober.listen((previous, current) => reporter.onChange(previous, current))
  return reporter
}

/**
 * Connects the live API to the traffic counters and the TCP probes. The probe of `failover-test` is loaded on first use
 * and ends when the speaker stops.
 */
function createLiveApiSources(
  { speaker, links, dataPathProber, nftables }: SpeakerComponents,
  stopped: Promise<void>,
): Pick<SpeakerLiveApiOptions, 'getIngress' | 'probeTcp' | 'probeDataPath' | 'traffic' | 'stopping'> {
  const stopping = new AbortController()
  void stopped.then(() => stopping.abort())
  return {
    traffic: nftables?.traffic ?? null,
    stopping: stopping.signal,
    getIngress: (key) => speaker.services.get(key)?.service.ingress ?? [],
    probeDataPath: (request) => dataPathProber.probeOnDemand(request),
    async probeTcp(target) {
      const { probeTcpEndpoint } = await import('../daemon/tcp-probe/tcp-probe.ts')
      return await probeTcpEndpoint({ ...target, intervalMs: 10, links: links.list(), signal: stopping.signal })
    },
  }
}

/**
 * Returns a task that announces on start and withdraws on stop. It may be stopped while the start is still waiting for
 * the API server.
 */
function createAnnouncer(
  { speaker, l2Prober, dataPathProber, dataPathReporter, nftables }: SpeakerComponents,
  reporter: Startable | undefined,
  { log, readiness }: DaemonContext,
): Startable {
  let isStopping = false
  const start = async () => {
    await speaker.start()
    if (isStopping) return // The stop interrupted the initial sync.
    l2Prober.start()
    dataPathProber.start()
    if (reporter) runInBackground('reporting', reporter.start())
    readiness.markReady('objects')
    const reason = checkConfigReady(speaker)
    if (reason !== null) log.error(`not ready: configuration ${reason}`)
    await speaker.configured
    log.info('ready', { node: speaker.view.node })
  }
  const stop = async () => {
    isStopping = true
    l2Prober.stop()
    dataPathProber.stop()
    dataPathReporter.close()
    await reporter?.stop() // Stop reporting first, or every restart would emit Events.
    await (nftables ? nftables.stop(() => speaker.stop()) : speaker.stop())
  }
  return { start, stop }
}

async function createEnvironment(flags: SpeakerFlags, daemon: DaemonContext): Promise<SpeakerEnvironment> {
  if (flags.manifests === '') return await (await import('./kube-setup.ts')).createKubeEnvironment(flags, daemon)
  const { createDirectoryStore } = await import('../manifests/store/directory-store.ts')
  const namespace = flags.namespace || DEFAULT_NAMESPACE
  const source = createDirectoryStore(flags.manifests, { namespace, log: daemon.log, role: 'speaker' })
  return { api: null, namespace, source, discover: createNodeDiscovery }
}

type FileSettings = Readonly<{ excludeInterfaces: readonly InterfaceNamePattern[]; config: MemberlistConfig | null }>
type ConfiguredEnvironment = SpeakerEnvironment & FileSettings

/** Reads the speaker's configuration files: the excluded interfaces and the memberlist settings. */
async function readSettings(flags: SpeakerFlags, log: Log): Promise<FileSettings> {
  const excludeInterfaces = await readExcludedInterfaces()
  const cpuLimitMillicores = readCpuLimitMillicores()
  return { excludeInterfaces, config: await readMemberlistConfig(flags, process.env, { cpuLimitMillicores, log }) }
}

async function createComponents(
  flags: SpeakerFlags,
  environment: ConfiguredEnvironment,
  log: Log,
): Promise<SpeakerComponents> {
  const {
    namespace,
    source,
    discover,
    loadLastGoodConfig,
    isDaemonSetDeleted,
    isLastAgent,
    acceptedOpenWithoutCapabilities,
    excludeInterfaces,
    config,
  } = environment
  const node = flags['node-name']
  const bgp = getBgpFlags(flags)
  const repeatS = flags['gratuitous-arp-interval']
  const layer2 = createLayer2Responder({
    log,
    excludeInterfaces,
    repeatSeconds: repeatS,
    pauseMs: getProcessPauseThresholdMs(config),
  })
  const { responder, links, l2Disabled } = layer2
  const { ignoreExcludeLabel, drainOnCordon } = bgp
  const probeSources = new ProbeSenderAddressPolicy({ isEnabled: flags['l2-probes'] })
  const common = { node, log, links, excludeInterfaces, drainOnCordon, probeSources }
  const probesAnyPort = flags['health-check-annotation']
  const prefersReady = flags['prefer-ready-endpoints']
  const refreshObjects = () => source.refresh()
  const membership =
    config &&
    (await createSpeakerMembership({
      ...common,
      ...layer2,
      failback: flags['l2-failback'],
      prefersReady,
      ignoreExcludeLabel,
      config,
      discover,
      allowsAnyPort: probesAnyPort,
      refreshObjects,
    }))
  const bgpAnnouncer = await startBgpSessions({
    ...common,
    ...bgp,
    isRemoved: isDaemonSetDeleted,
    acceptedOpenWithoutCapabilities,
  })
  bgpAnnouncer.onStatsChange(() =>
    membership?.speakerList.updateMetadata({ noBgpSession: areAllBgpSessionsDown([...bgpAnnouncer.stats.peers()]) }),
  )
  const conflicts = new AddressConflictReporter({
    node,
    clock,
    log,
    isMember: (mac) => membership?.speakerList.hasMac(mac) ?? false,
  })
  responder.onConflict((conflict) => conflicts.recordConflict(conflict))
  const nftables = createNftablesComponents({
    ...common,
    responder,
    enabled: getEnabledNftablesFeatures(flags),
    socketPath: flags['nftables-agent-socket'],
    membership,
    isLastAgent,
  })
  const speaker = new Speaker({
    source,
    responder,
    l2Disabled,
    prefersReady,
    membership,
    bgpAnnouncer,
    conflicts,
    ...nftables?.hooks,
    permits: createAnnouncePermitClient({
      namespace,
      trustsAnnotations: environment.api === null,
      clock,
      bootMs: getTimeSinceBootMs,
      log,
    }),
    loadLastGoodConfig,
    log,
    namespace,
    node,
    classes: flags['lb-class'],
    compatibility: flags.compatibility,
    needsApprovals: flags.manifests === '',
    ignoreExcludeLabel,
    drainOnCordon,
  })
  probeSources.setSpeaker(speaker)
  const { macResolver, probeQueue: queries } = createProbeReplySenderIdentifier({
    ...common,
    view: speaker.view,
    membership,
  })
  const probeDeps = { speaker, probeQueue: queries, macResolver, links, clock, log }
  const l2Prober = createL2Prober({ ...probeDeps, membership })
  const dataPathProber = createDataPathProber({ ...probeDeps, probeSources, isEnabled: flags['data-path-probes'] })
  // The kernel's neighbor table already has the MACs of the Nodes that the join loop contacts, before any probe has
  // resolved them.
  const isMissingPeerMac = (mac: string) =>
    membership?.speakerList.listMissing().some((ip) => lookUpNeighborMac(ip) === mac) ?? false
  conflicts.suppressReports((mac) => macResolver.isNodeOrProxy(mac) || isMissingPeerMac(mac))
  return {
    ...layer2,
    speaker,
    membership,
    bgpAnnouncer,
    conflicts,
    nftables,
    macResolver,
    l2Prober,
    dataPathProber,
    dataPathReporter: createDataPathReporter(dataPathProber, speaker),
    excludeInterfaces,
  }
}

/**
 * Returns why the configuration keeps the speaker from being ready, or null. A speaker that never had a valid
 * configuration announces nothing and is not ready, so a rollout that would stop announcements on every node halts at
 * the first one. After that the speaker stays ready, because an invalid change leaves the last valid configuration in
 * use.
 */
function checkConfigReady({ blockingError }: Speaker): string | null {
  if (blockingError === null) return null
  return blockingError === ''
    ? 'has not been read yet'
    : `is invalid, and there is no earlier valid one: ${blockingError}`
}
