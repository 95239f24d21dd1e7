// SPDX-License-Identifier: Apache-2.0
/**
 * Connects the speaker to a Kubernetes cluster. The speaker announces from the last known API server state as soon as
 * it has that state, and continues while the API server is unavailable. Status writes start later (status/reports.ts).
 */

import { statfs } from 'node:fs/promises'
import { join } from 'node:path'
import { buildL2ProbeStatus, findingsOf } from '../../advice/look-report.ts'
import type { KubeApi } from '../../kube/api.ts'
import { ENDPOINT_SLICES, SECRETS, SERVICES } from '../../kube/resource.ts'
import { type KubeSource, openSource, type WatchedResource } from '../../kube/source.ts'
import { Versions } from '../../kube/versions.ts'
import { systemClock as clock, type Timer } from '../../lib/clock.ts'
import { Fault } from '../../lib/fault.ts'
import type { Log } from '../../lib/log.ts'
import type { ObjectSource } from '../../lib/object.ts'
import { supervise } from '../../lib/supervise.ts'
import { PASSWORDS } from '../../model/password-copy.ts'
import type { DaemonBase, Startable } from '../daemon/daemon.ts'
import { Installation } from '../daemon/installation.ts'
import { type Place, readKept } from '../daemon/kept-configuration.ts'
import { LastingSource } from '../daemon/lasting-source.ts'
import { configurationIn, type OpenApi, openApi } from '../daemon/open-api.ts'
import { findOwnPod } from '../daemon/own-pod.ts'
import { watchIssuer } from '../daemon/permit-issuer.ts'
import type { SpeakerFlags } from '../flags/daemon-flags.ts'
import { serviceCanWait, sliceCanWait } from './can-wait.ts'
import type { Reported } from './components.ts'
import { DrainCounter } from './connections/drain-counter.ts'
import type { OpenConnections } from './connections/open-connections.ts'
import { reportSearch } from './connections/report.ts'
import { openAdvance } from './look/open-advance.ts'
import { lookAtNode } from './node/look-at-node.ts'
import { NodeCheck } from './node/node-check.ts'
import { tornFindings } from './node/torn-ring.ts'
import { CheckpointHealth } from './restart/checkpoint-health.ts'
import { LastState } from './restart/last-state.ts'
import { RememberingSource } from './restart/remembering-source.ts'
import { type Discovery, type DiscoveryPlace, PodDiscovery } from './ring/discovery.ts'
import { CopiedPasswords } from './routers/copied-passwords.ts'
import { isDaemonSetDeleted, isLastWith } from './routers/own-daemon-set.ts'
import type { PeeringOptions } from './routers/peering-options.ts'
import type { Speaker } from './speaker.ts'
import { complain } from './status/complaint.ts'
import { Reports } from './status/reports.ts'
import { tookBareOpen } from './status/session-state-api.ts'

/** Timeout for reading the last known good configuration, when an error leaves this node without a valid one. */
const RECALL_MS = 2000

/**
 * The dependencies that differ between a speaker in a Kubernetes cluster and a speaker that reads a directory of
 * manifests.
 */
export type SpeakerEnvironment = Readonly<{
  /**
   * The Kubernetes client. It is null for a manifest directory, in which case all optional functions of this type are
   * unset.
   */
  api: KubeApi | null
  /** Namespace from which metallb.io objects are read. */
  namespace: string
  source: ObjectSource
  /** Creates the discovery that finds peer speakers. */
  discover: (place: DiscoveryPlace) => Discovery
  /** Reports to the cluster why this speaker cannot start yet. */
  complain?: (why: string) => void
  /** Reads the last known good configuration that was stored before this process started. */
  recall?: () => Promise<string | null>
  /** Returns whether the speaker DaemonSet was deleted, so that no replacement speaker will start on this node. */
  isRemoved?: () => Promise<boolean>
  /** Returns whether no later Pod on this node will run the connection forwarding agent. */
  isLast?: () => Promise<boolean>
  tookBareOpen?: PeeringOptions['tookBareOpen']
  /**
   * Creates the reporter that writes the state of the components to the API server. Start it once the speaker
   * announces.
   */
  report?: (parts: Reported) => Startable
}>

/**
 * Creates the Kubernetes client, informers and status reporter of a speaker. No request is sent until the source is
 * started. Throws OperationalError if the credentials cannot be read.
 */
export async function openCluster(flags: SpeakerFlags, daemon: DaemonBase): Promise<SpeakerEnvironment> {
  const { log } = daemon
  const { api, namespace } = await openApi('speaker', flags)
  const place = { api, namespace, clock, log }
  const kube = openSource({ ...place, versions: new Versions(), wanted: wantedIn(namespace), random: Math.random })
  const { promise: fresh, resolve: onFresh } = Promise.withResolvers<void>()
  const health = new CheckpointHealth()
  health.registerMetrics(daemon.metrics)
  const remembering = await openMemory(kube, { ...daemon, health, onFresh, keepsPorts: flags.connections === 'find' })
  const stopping = new AbortController()
  const { signal } = stopping
  const installation = new Installation({ ...place, signal })
  const source = new LastingSource(new CopiedPasswords(remembering, clock), { installation, clock, log })
  let podName = flags['pod-name']
  const node = flags['node-name']
  const search = { node, labels: flags['ml-labels'] }

  const report = (parts: Reported): Startable => {
    const { speaker, connections } = parts
    let counting: Timer | null = null
    const reports = openReports(parts, { ...place, kube, flags })
    health.onFindings((findings) => reports.found(findings, 'checkpoint'))
    const check = checkNode(parts, reports, daemon)
    const advance = openAdvance(parts, (surrounding) => reports.surrounded(surrounding))
    const drainCounter = connections && countWhileDrained(speaker, connections, reports)
    const start = async () => {
      await fresh
      await speaker.recall() // The speaker may have started without the API server.
      await speaker.settled()
      const owner = await findOwnPod({ ...place, podName, search }, signal)
      podName = owner?.name ?? podName
      if (signal.aborted) return
      advance.start()
      counting =
        connections &&
        reportSearch(clock, connections.read, (found, forwardedConnections) =>
          reports.found(found, 'connections', { forwardedConnections }),
        )
      await reports.begin(owner)
    }
    const stop = async () => {
      stopping.abort()
      check.close()
      counting?.cancel()
      drainCounter?.close()
      advance.close()
      await reports.stop()
    }
    return { start, stop }
  }
  return {
    api,
    namespace,
    source,
    discover: (there) => new PodDiscovery({ ...place, ...there, labels: flags['ml-labels'] }),
    complain: (why) => supervise('reporting a file', complain(why, { ...place, node, podName, search })),
    recall: () => recall(place),
    isRemoved: () => isDaemonSetDeleted({ ...place, podName }),
    isLast: () => isLastWith('connections', { ...place, podName }),
    tookBareOpen: (peer) => tookBareOpen(peer, place),
    report,
  }
}

type Told = OpenApi & Readonly<{ kube: KubeSource; flags: SpeakerFlags; log: Log }>

function openReports(parts: Reported, { kube, flags, ...place }: Told): Reports {
  const { speaker, membership, routing, conflicts, links, excludeInterfaces } = parts
  const { view } = speaker
  const reports = new Reports({
    ...place,
    clock,
    node: flags['node-name'],
    links,
    excludeInterfaces,
    ring: () => view.members(),
    reportsBgp: (service) => view.reportsBgp(service),
    otherSender: (service) => view.otherSender(service),
    whySilent: view.whySilent,
    reachable: () => kube.answers(),
    decided: () => speaker.settled(),
    peers: routing.readings,
    uidOfPeer: (name) => speaker.uidOf({ kind: 'BGPPeer', namespace: place.namespace, name }),
  })
  membership?.onEvent((event) => reports.event(event))
  membership?.onChange(() => {
    reports.othersChanged()
    reports.torn(tornFindings(flags['node-name'], membership.config.bind.port, membership.ring.others()))
  })
  conflicts.onEvent((event) => reports.event(event))
  parts.look.listen({
    report: (report) => reports.found(findingsOf(report), 'look', { l2Probe: buildL2ProbeStatus(report) }),
    event: (one) => reports.event(one),
  })
  parts.membership?.onFindings((findings) => reports.found(findings, 'health'))
  parts.membership?.failback?.onFindings((findings) => reports.found(findings, 'failback'))
  routing.onReadings(() => reports.sessionsChanged())
  return reports
}

function countWhileDrained(speaker: Speaker, connections: OpenConnections, reports: Reports): DrainCounter {
  const counter = new DrainCounter({
    clock,
    count: () => connections.countOpenConnections(),
    onCount: (count) => reports.setOpenConnections(count),
  })
  speaker.observe({ drained: (result) => counter.setDrained(result !== null) })
  return counter
}

/**
 * Starts the node checks, which rerun whenever the links, the memberlist, the BGP sessions or the configuration change.
 */
function checkNode(parts: Reported, reports: Reports, { portConflicts }: DaemonBase): NodeCheck {
  const { speaker, membership, routing, links } = parts
  const check = new NodeCheck({
    clock,
    look: () => lookAtNode(parts, portConflicts()),
    tell: (findings) => reports.found(findings),
  })
  speaker.observe(reports.observer)
  speaker.observe({ problems: () => check.changed() })
  routing.onSession((news) => {
    reports.session(news)
    if (news.type !== 'failed') check.changed()
  })
  links.onChange(() => check.changed())
  membership?.onChange(() => check.changed())
  return check
}

type Memory = Pick<DaemonBase, 'directory' | 'log'> &
  Readonly<{ health: CheckpointHealth; onFresh(): void; keepsPorts: boolean }>

/**
 * Wraps the informers in a source that checkpoints objects to the run directory, if there is one, so that the speaker
 * can restart without an API server.
 */
async function openMemory(kube: KubeSource, memory: Memory): Promise<ObjectSource> {
  const { directory, log, health, onFresh, keepsPorts } = memory
  const place = directory.usable ? directory.path : null
  if (!directory.usable) {
    log.warn('the last known state stays in memory: a restart will need the API server', { error: directory.why })
    health.record(directory.why)
  }
  return new RememberingSource(kube, {
    lastState: place === null ? null : new LastState(join(place, 'speaker-state')),
    storesSecrets: place !== null && (await isMemory(place)),
    clock,
    log,
    isAway: () => !kube.connection.up,
    onFresh,
    onWrite: (error, omitted) => health.record(error, omitted),
    keepsPorts,
  })
}

/**
 * Reads the last known good configuration, or returns null on failure. It sends one request with a short timeout,
 * because this node announces nothing in the meantime.
 */
async function recall({ log, ...place }: Place & { log: Log }): Promise<string | null> {
  try {
    return await readKept(place, RECALL_MS)
  } catch (thrown) {
    if (!(thrown instanceof Fault)) throw thrown
    log.warn('the last valid configuration cannot be read', { error: thrown.message })
    return null
  }
}

/**
 * Returns the resources that determine what this node announces. Any Service may become a LoadBalancer, so the
 * EndpointSlices of all Services are watched, although the speaker caches very little of them (catalog.ts). Headless
 * Services are excluded because they have no address to announce.
 */
function wantedIn(namespace: string): readonly WatchedResource[] {
  const slices = 'kubernetes.io/service-name,!service.kubernetes.io/headless'
  return [
    { resource: SERVICES, fieldSelector: 'spec.type=LoadBalancer', canWait: serviceCanWait },
    { resource: ENDPOINT_SLICES, labelSelector: slices, canWait: sliceCanWait },
    { resource: SECRETS, namespace, fieldSelector: `metadata.name=${PASSWORDS}` },
    ...configurationIn(namespace),
    watchIssuer(namespace),
  ]
}

/** Filesystem types of tmpfs and ramfs in statfs(2). */
const MEMORY_TYPES: ReadonlySet<number> = new Set([0x0102_1994, 0x8584_58f6])

async function isMemory(path: string): Promise<boolean> {
  const { type } = await statfs(path)
  return MEMORY_TYPES.has(type >>> 0)
}
