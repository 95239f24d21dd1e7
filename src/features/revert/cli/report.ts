// SPDX-License-Identifier: Apache-2.0
/** Formats the plan of a revert, the state in which it stopped, and its leftovers. */

import type { ConnectionOptions } from '../../../cli/cluster/cluster.ts'
import { quoteShellArgument } from '../../../lib/shell-argument.ts'
import { formatList, formatNamedList } from '../../../model/message-format.ts'
import type { NodeBaseline } from './checkpoint.ts'
import type { Leftover } from './leftovers.ts'
import { isAtLeast, type RevertTarget } from './target.ts'
import { HIDDEN_SESSIONS, listOutdatedNodes, type PodSummary, reportsLayer2 } from './verification.ts'

/** Formats a heading and a list, or nothing if the list is empty. */
export function formatSection(heading: string, items: readonly string[]): readonly string[] {
  return items.length === 0 ? [] : ['', heading, ...items.map((item) => `  - ${item}`)]
}

export type VerificationGap = Readonly<{
  text: string
  /** Whether addresses could go off the network without the command noticing. */
  hidesOutage: boolean
}>

/**
 * Lists what the target does not report although the configuration uses it. `kinds` has the kinds of the live objects.
 */
export function listVerificationGaps(target: RevertTarget, kinds: ReadonlySet<string>): readonly VerificationGap[] {
  const gaps = [
    {
      applies: kinds.has('L2Advertisement') && !reportsLayer2(target),
      text: 'Layer 2 announcements: this version writes no ServiceL2Statuses',
      hidesOutage: true,
    },
    {
      applies: kinds.has('BGPPeer') && target.hidesSessions,
      text: `BGP sessions: ${HIDDEN_SESSIONS.error}`,
      hidesOutage: true,
    },
    {
      applies: kinds.has('BGPPeer') && target.bgpMode === 'native',
      text: 'Whether the routers get the routes in native mode: you are asked after the first node',
      hidesOutage: false,
    },
    {
      applies: !isAtLeast(target, '0.15.3'),
      text: 'Whether MetalLB accepts the configuration: this version writes no ConfigurationStates',
      hidesOutage: false,
    },
  ]

  return gaps.filter(({ applies }) => applies)
}

/** Says what clients lose while frr-k8s waits for the BFD port on `nodes`. Only one node announces each Service. */
export function describeBfdDowntime(nodes: readonly string[], services: readonly string[]): readonly string[] {
  if (nodes.length === 0) return []

  const eachNode = `In turn, the BGP routes of ${formatList(nodes)} are missing for about 35 s, because frr-k8s can start only when our speaker has freed the BFD port.`
  if (services.length === 0) return [eachNode]

  return [eachNode, `Only one node announces ${formatNamedList('Service', services)}, so expect an outage that long.`]
}

/** Lists the steps of a revert. `release` is null without Helm. */
export function listPlanSteps(release: string | null, nodes: readonly string[]): readonly string[] {
  const replace =
    nodes.length === 0
      ? 'There is no speaker to replace.'
      : `Replace the speaker on ${formatList(nodes)}, one node at a time, and verify each node before the next.`
  if (release === null) return [replace]

  return [
    `Upgrade the Helm release ${release} to MetalLB's chart, with the update strategy OnDelete for the speakers.`,
    replace,
    'Upgrade the release again, with only your values.',
  ]
}

export type StoppedState = Readonly<{
  release: string | null
  namespace: string
  /** The speaker Pods, or null if they could not be read. */
  speakers: readonly PodSummary[] | null
  pending: NodeBaseline | null
  /** Whether MetalLB rejects the configuration. */
  isRejected: boolean
}>

/** Says where an unfinished revert stands, and how to finish or undo it. */
export function describeStoppedRevert(
  { release, namespace, speakers, pending, isRejected }: StoppedState,
  connection: ConnectionOptions,
): readonly string[] {
  const lines = ['The revert is not finished.']
  const outdatedNodes = speakers && listOutdatedNodes(speakers)
  if (pending) lines.push(`Node ${pending.node} is not verified, and its addresses may be unreachable.`)
  if (outdatedNodes?.length) lines.push(`The previous speaker still runs on ${formatList(outdatedNodes)}.`)
  if (outdatedNodes?.length === 0 && release !== null) {
    lines.push(`No previous speaker is left, but the release ${release} still needs its final upgrade.`)
  }

  lines.push('To continue, fix the cause and run the same command again.')
  if (pending && !isRejected) {
    const { node, bgpSessions } = pending
    const pod = speakers?.find((speaker) => speaker.node === node && speaker.isUpdated)
    if (pod && bgpSessions > 0) {
      lines.push(
        'If a router requires GTSM, which MetalLB lacks, turn it off there for every node in turn, and restart the speaker:',
        `  ${formatKubectl(['-n', namespace, 'delete', 'pod', pod.name], connection)}`,
      )
    }
  }

  const undo =
    release === null
      ? 'switch to its manifests again, as you did the first time'
      : `run helm upgrade ${release} with its chart, your values for it, and --reset-values`
  lines.push(`To return to metallb-ts, ${undo}. Then apply your configuration again, which may have lost fields.`)
  return lines
}

/** Formats a kubectl command that selects the same cluster and user as this command. */
export function formatKubectl(
  args: readonly string[],
  { kubeconfig, context, as, asGroup = [] }: ConnectionOptions,
): string {
  const flags = [
    ...Object.entries({ kubeconfig, context, as }).flatMap(([name, value]) => (value ? `--${name}=${value}` : [])),
    ...asGroup.map((group) => `--as-group=${group}`),
  ]
  return ['kubectl', ...flags, ...args].map(quoteShellArgument).join(' ')
}

/** Lists leftovers with their kubectl commands. */
export function describeLeftovers(leftovers: readonly Leftover[], connection: ConnectionOptions): readonly string[] {
  if (leftovers.length === 0) return []
  const formatCommand = (args: readonly string[]) => `      ${formatKubectl(args, connection)}`
  return [
    '',
    'metallb-ts has left the following behind. MetalLB works with or without it.',
    ...leftovers.flatMap(({ description, commands }) => [`  - ${description}:`, ...commands.map(formatCommand)]),
  ]
}
