// SPDX-License-Identifier: Apache-2.0
/** Subscribes the status reporter to the speaker's components, and runs the checks whose findings it reports. */

import { isDeepStrictEqual } from 'node:util'
import { AccessEventWriter } from '../../daemon/access-event-writer.ts'
import type { AccessMonitor } from '../../daemon/access-monitor.ts'
import type { ConfigDeletionGuard } from '../../daemon/config-deletion-guard.ts'
import type { DaemonKubeClient } from '../../daemon/kube-client.ts'
import type { DaemonContext, Startable } from '../../daemon/lifecycle.ts'
import type { AccessProblem } from '../../findings/access-problems.ts'
import type { SpeakerFlags } from '../../flags/daemon-flags.ts'
import type { KubeInformerSet } from '../../kube/informer-set.ts'
import type { OwnerReference } from '../../kube/status-writer.ts'
import { filterExcludedLinks } from '../../l2/interface-filter.ts'
import { runInBackground } from '../../lib/background-task.ts'
import { systemClock as clock, type Timer } from '../../lib/clock.ts'
import type { Log } from '../../lib/log.ts'
import { listUnresolvedGateways } from '../../os/neighbors.ts'
import { createFreeAddressScanner } from '../address-probe/free-address-scan-setup.ts'
import type { CheckpointHealth } from '../checkpoint/checkpoint-health.ts'
import type { SpeakerComponents, SpeakerContext } from '../feature.ts'
import { IncidentRecorder } from '../history/incident-recorder.ts'
import { checkBridgeNetfilter } from '../node-checks/bridge-netfilter.ts'
import { collectNodeFindings } from '../node-checks/collect-findings.ts'
import { checkGossipPort } from '../node-checks/gossip-port-check.ts'
import { startLinkHealthChecks } from '../node-checks/link-health.ts'
import { NodeCheckRunner } from '../node-checks/runner.ts'
import { buildLayer2InterfacesStatus, noteFallbackInterfaces } from './layer2-interfaces.ts'
import { reportStanding } from './standing-reporter.ts'
import { SpeakerStatusReporter } from './status-reporter.ts'

type ReporterDeps = DaemonKubeClient &
  Readonly<{
    flags: SpeakerFlags
    daemon: DaemonContext
    log: Log
    kube: KubeInformerSet
    source: ConfigDeletionGuard
    access: AccessMonitor
    health: CheckpointHealth
    /** Resolves when the objects come from the API server, and no longer from the checkpoint. */
    fresh: Promise<void>
    /** Aborted when the reporter stops. */
    stopping: AbortController
    /** Looks up the speaker's Pod. */
    getOwner: () => Promise<OwnerReference | null>
    /** Receives the speaker's Pod when the reporter starts. */
    onOwner(owner: OwnerReference): void
  }>

/** Creates the reporter and starts the checks. Until `start` is called, only access problems are written. */
export function createReporter(
  components: SpeakerComponents,
  deps: ReporterDeps,
): Startable & Pick<SpeakerContext, 'status'> {
  const { node, speaker, membership, links, nftables } = components
  const { signal } = deps.stopping

  const reporter = createStatusReporter(components, deps)
  deps.health.onFindings((findings) => reporter.state.setFindings(findings, 'checkpoint'))
  const check = startNodeCheck(components, reporter, deps.daemon)

  startLinkHealthChecks({
    node,
    listPools: () => speaker.view.configuration.model?.pools ?? [],
    countPings: () => membership?.speakerList.countPings() ?? new Map(),
    listUnresolvedGateways: () => listUnresolvedGateways(links.list()),
    report: (findings) => reporter.state.setFindings(findings, 'link'),
    clock,
    signal,
  })
  const freeAddressScan = createFreeAddressScanner(components, (networkInfo) =>
    reporter.state.setNetworkInfo(networkInfo),
  )

  const publish = (journal: string | undefined) => reporter.state.setFindings([], 'journal', { journal })
  const incidents =
    membership && new IncidentRecorder({ ...components, membership, services: speaker.services, publish })
  if (incidents) speaker.observe(incidents)

  // This cannot wait for `start`, which is not called until the informers have synced.
  startAccessChecks(components, reporter, deps)

  let nftablesTimer: Timer | undefined
  const start = async () => {
    await deps.fresh
    await speaker.restoreLastGoodConfig() // The speaker may have started without the API server.
    await speaker.waitUntilIdle()

    const owner = await deps.getOwner()
    if (owner) deps.onOwner(owner)
    if (signal.aborted) return

    freeAddressScan.start()
    nftablesTimer = nftables?.report(reporter.state)
    await reporter.start(owner)
  }

  const stop = async () => {
    deps.stopping.abort()
    check.close()
    nftablesTimer?.cancel()
    freeAddressScan.close()
    incidents?.close()
    await reporter.stop()
  }

  return { start, stop, status: reporter }
}

/** Starts checking the speaker's access to the API server. Problems go into the ConfigurationState and into Events. */
function startAccessChecks(
  { node, speaker: { view } }: SpeakerComponents,
  reporter: SpeakerStatusReporter,
  { api, namespace, log, flags, access, source, stopping, getOwner }: ReporterDeps,
): void {
  const podName = flags['pod-name']
  const event = new AccessEventWriter({ api, namespace, log, clock, node, podName, component: 'speaker' })
  let lastProblems: readonly AccessProblem[] = []

  const hooks = {
    async report(problems: readonly AccessProblem[]) {
      const hasChanged = !isDeepStrictEqual(problems, lastProblems)
      lastProblems = problems

      // The owner is this Pod. It is looked up only after a change, which may have restored the permission to read it.
      // Given null, the reporter keeps the owner that it has.
      const owner = hasChanged ? await getOwner() : null
      reporter.setAccessProblems(problems, owner)
      await event.update(problems)
    },
    // The Nodes count too, because the memberlist shrinks during a partition.
    countDaemons: () => Math.max(view.members().size, view.configuration.model?.nodes.size ?? 0),
    listDeletedKinds: () => source.listDeletedKinds(),
  }

  runInBackground('checking the access to the API server', access.run(hooks, stopping.signal))
}

function createStatusReporter(
  components: SpeakerComponents,
  { api, namespace, log, kube, flags }: ReporterDeps,
): SpeakerStatusReporter {
  const { speaker, membership, bgpAnnouncer, conflicts, responder, links, excludeInterfaces } = components
  const { view } = speaker

  const reporter = new SpeakerStatusReporter({
    api,
    namespace,
    log,
    clock,
    node: flags['node-name'],
    links,
    excludeInterfaces,
    answers: responder.answers,
    liveSpeakers: () => view.members(),
    reportsBgp: (service) => view.reportsBgp(service),
    otherSender: (service) => view.findOtherBgpSender(service),
    explainNotAnnounced: view.findNotAnnouncedReason,
    waitUntilReachable: () => kube.waitForApiServer(),
    waitUntilPlanned: () => speaker.waitUntilIdle(),
    peers: bgpAnnouncer.stats,
    getPeerUid: (name) => speaker.getUid({ kind: 'BGPPeer', namespace, name }),
  })

  membership?.onEvent((event) => reporter.event(event))
  membership?.onChange(() => {
    reporter.onMembersChange()
    const peers = membership.speakerList.listLivePeers()
    reporter.setGossipFindings(checkGossipPort(flags['node-name'], membership.config.bind.port, peers))
  })

  conflicts.onEvent((event) => reporter.event(event))
  membership?.onFindings((findings) => reporter.state.setFindings(findings, 'health'))
  membership?.failback?.onFindings((findings) => reporter.state.setFindings(findings, 'failback'))
  membership?.bootDelay?.onFindings((findings) => reporter.state.setFindings(findings, 'bootDelay'))
  membership?.lastResort.onFindings((findings) => reporter.state.setFindings(findings, 'lastResort'))
  membership?.split.onFindings((findings) => reporter.state.setFindings(findings, 'split'))
  bgpAnnouncer.onStatsChange(() => reporter.onSessionsChange())

  const reportInterfaces = () => {
    const allowedLinks = filterExcludedLinks(links.list(), excludeInterfaces)
    const layer2Interfaces = buildLayer2InterfacesStatus(allowedLinks.values(), responder.networks)
    const notes = noteFallbackInterfaces(responder.fallback.list(), allowedLinks)
    reporter.state.setFindings(notes, 'interfaces', { layer2Interfaces })
  }
  links.onChange(reportInterfaces)
  responder.onTimedRescan(reportInterfaces)
  responder.fallback.onChange(reportInterfaces)
  reportInterfaces()

  reportStanding(membership?.speakerList, reporter.state, flags)

  return reporter
}

/**
 * Starts the node checks, which rerun whenever the links, the memberlist, a session or the configuration change. It
 * also subscribes the reporter to the speaker's decisions and to the BGP session events.
 */
function startNodeCheck(
  components: SpeakerComponents,
  reporter: SpeakerStatusReporter,
  { portConflicts }: DaemonContext,
): NodeCheckRunner {
  const { speaker, membership, bgpAnnouncer, links } = components

  const check = new NodeCheckRunner({
    clock,
    runChecks: () => [...collectNodeFindings(components, portConflicts()), ...checkBridgeNetfilter(components)],
    report: (findings) => reporter.state.setFindings(findings),
  })

  speaker.observe(reporter.observer)
  speaker.observe({ onConfigProblems: () => check.trigger() })
  components.conflicts.onNote(() => check.trigger())
  bgpAnnouncer.onSession((sessionEvent) => {
    reporter.onSessionEvent(sessionEvent)
    if (sessionEvent.type !== 'failed') check.trigger()
  })

  // Only the check of br_netfilter depends on the Services and their Pods.
  speaker.observe({
    onPlanned() {
      if (links.list().some(({ isBridged }) => isBridged)) check.trigger()
    },
  })

  links.onChange(() => check.trigger())
  membership?.onChange(() => check.trigger())
  membership?.speakerList.onBfdSessionExpired(() => check.trigger())
  return check
}
