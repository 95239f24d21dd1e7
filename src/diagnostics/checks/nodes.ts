// SPDX-License-Identifier: Apache-2.0
/** Checks the nodes, their speaker Pods and what the speakers report about their hosts. */

import * as v from 'valibot'
import type { FixedSeverityCode } from '../../findings/catalogue.ts'
import { readUncordonTime } from '../../findings/drain-report.ts'
import { createFinding, type Finding } from '../../findings/finding.ts'
import type { KubeObject } from '../../lib/kube-object.ts'
import { NodeSpecFields } from '../../model/object-schemas.ts'
import {
  isSpeakerKnownToRun,
  isSpeakerPodBroken,
  isSpeakerPodMissing,
  isSpeakerStateUnknown,
} from '../node-speaker-state.ts'
import { checkNodeStatus } from '../status-findings.ts'
import type { NodeStatusRow } from '../status-response.ts'
import {
  type CheckOutcome,
  type ClusterSnapshot,
  type DoctorCheck,
  explainBgpUnused,
  explainLayer2Unused,
  reportUnreadable,
} from './check.ts'
import { createSpeakerCheck } from './speaker-reports.ts'

/** Time that an administrator or a script gets between `kubectl uncordon` and `kubectl metallb undrain`. */
const UNDRAIN_GRACE_MS = 20_000

export const NODE_CHECKS: readonly DoctorCheck[] = [
  { group: 'nodes', subject: 'Nodes', inputs: ['Node', 'Pod'], run: checkNodes },
  createSpeakerCheck({ group: 'nodes', subject: 'Reverse-path filter', codes: ['reversePathFilter'] }),
  createSpeakerCheck({
    group: 'nodes',
    subject: 'Links and default gateway',
    codes: ['mtuMismatch', 'bridgeNetfilter', 'packetLoss', 'defaultGatewayUnreachable'],
  }),
  createSpeakerCheck({
    group: 'nodes',
    subject: 'Other BGP daemons on the nodes',
    codes: ['bgpSessionConflict', 'bgpSessionsNotChecked'],
    explainUnused: explainBgpUnused,
  }),
  createSpeakerCheck({ group: 'nodes', subject: 'Host ports', codes: ['hostPortInUse', 'bfdNotOpened'] }),
  createSpeakerCheck({ group: 'nodes', subject: 'Checkpoints', codes: ['checkpointFailed'] }),
  createSpeakerCheck({
    group: 'nodes',
    subject: 'Interfaces named in advertisements',
    codes: ['interfaceMissing'],
    explainUnused: explainLayer2Unused,
  }),
  createSpeakerCheck({
    group: 'nodes',
    subject: 'Link state and CAP_NET_RAW for Layer 2',
    codes: ['noCarrier', 'layer2Disabled', 'fallbackInterface'],
    explainUnused: explainLayer2Unused,
  }),
  createSpeakerCheck({
    group: 'nodes',
    subject: 'Failback',
    codes: ['failbackPending', 'bootDelay', 'lastResort', 'notReadyIgnored'],
    explainUnused: explainLayer2Unused,
  }),
]

/** Returns the check of the nftables agents. Features use `codes` to report that their nftables rules are missing. */
export function createNftablesAgentCheck(codes: readonly FixedSeverityCode[]): DoctorCheck {
  return createSpeakerCheck({
    group: 'nodes',
    subject: 'nftables agents',
    codes: ['nftablesAgentMissing', ...codes],
    explainUnused: explainAgentUnused,
  })
}

function checkNodes(snapshot: ClusterSnapshot): CheckOutcome {
  const { overview } = snapshot
  const { draft, objects } = snapshot.lintContext
  const { nodes } = overview

  const ads = [...draft.l2, ...draft.bgp].map(({ advertisement }) => advertisement)
  // A speaker is expected on every node, except that its Pod may be missing where no advertisement selects the node.
  const expectedNodes = nodes.filter((node) => {
    if (isSpeakerPodMissing(node)) return ads.some((ad) => ad.nodes.has(node.name))
    return true
  })

  const nodeObjects = new Map(
    objects.filter(({ kind }) => kind === 'Node').map((object) => [object.metadata.name, object]),
  )
  const forgotten = findForgottenDrains(snapshot)
  const findings = expectedNodes.flatMap((node) => {
    const finding = checkNodeStatus(node, listTaints(nodeObjects.get(node.name)))
    const reminder = finding?.code === 'nodeDrained' ? forgotten.get(node.name) : undefined
    return reminder ?? finding ?? []
  })

  const areSpeakersUnknown = nodes.some(isSpeakerStateUnknown)
  if (findings.length === 0 && areSpeakersUnknown) return reportUnreadable(overview, 'Pod')
  if (expectedNodes.length === 0) {
    return { notApplicable: 'no known node has a speaker Pod or is selected by an advertisement' }
  }

  const running = expectedNodes.filter(isReadyWithRunningSpeaker)
  const drained = expectedNodes.filter((node) => node.drained !== null).length
  const summary = `${running.length} of ${expectedNodes.length} ready with a running speaker`
  return {
    findings: [...findings, ...findDuplicateAddresses(running)],
    summary: drained === 0 ? summary : `${summary}, ${drained} drained`,
  }
}

function isReadyWithRunningSpeaker(node: NodeStatusRow): boolean {
  const isNodeReady = node.ready && node.lastResort !== 'notReady' && node.maintenance !== 'down'
  const isSpeakerRunning = isSpeakerKnownToRun(node) && !isSpeakerPodBroken(node)
  return isNodeReady && isSpeakerRunning && !node.unresponsive
}

/** Speakers find each other by the first InternalIP. A speaker mistakes a peer with the same address for itself. */
function findDuplicateAddresses(nodes: readonly NodeStatusRow[]): readonly Finding[] {
  return [...Map.groupBy(nodes, ({ addresses }) => addresses[0])].flatMap(([address, group]) => {
    if (!address || group.length === 1) return []

    const message =
      `${group.length} Nodes have the same InternalIP ${address}. ` +
      'Their speakers cannot find each other, so all of these nodes answer for the same Services. ' +
      'Start each kubelet with --node-ip set to an address of its own.'
    return createFinding('duplicateNodeAddress', message, {
      concerns: group.map(({ name }) => `Node ${name}` as const),
    })
  })
}

/**
 * Lists the keys of a Node's taints, except the taints for node conditions. Such a taint is either temporary or
 * tolerated by every DaemonSet.
 */
function listTaints(node: KubeObject | undefined): readonly string[] {
  const keys = v.parse(NodeSpecFields, node?.['spec']).taints.map(({ key }) => key)
  return keys.filter((key) => !key.startsWith('node.kubernetes.io/'))
}

/** Returns a warning, by node name, for each node that is still drained although its maintenance seems to be over. */
function findForgottenDrains({ states, lintContext, nowMs }: ClusterSnapshot): ReadonlyMap<string, Finding> {
  const findings = new Map<string, Finding>()
  for (const state of states ?? []) {
    const node = lintContext.draft.model.nodes.get(state.node)
    if (!node || node.drain === null || node.cordoned) continue

    const isOverdue = nowMs - Date.parse(readUncordonTime(state) ?? '') >= UNDRAIN_GRACE_MS
    if (!isOverdue) continue

    const { name, drain } = node
    const message = `Node ${name} is still drained of load balancer traffic (${drain}). "kubectl uncordon" let Pods run on the node again, but does not bring this traffic back. The node announces an address only if no other node can.`
    const fix = `kubectl metallb undrain ${name}`
    findings.set(name, createFinding('undrainForgotten', message, { fix, concerns: [`Node ${name}`] }))
  }
  return findings
}

/** Returns why the check of the nftables agents does not apply, or null if it may apply. */
function explainAgentUnused({ overview, states, rollout }: ClusterSnapshot): string | null {
  if (!states || !rollout || overview.connectionForwarding) return null
  return rollout.pods.some(({ hasNftablesAgent }) => hasNftablesAgent) ? null : 'no speaker Pod has the nftables agent'
}
