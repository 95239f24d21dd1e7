// SPDX-License-Identifier: Apache-2.0
/** Implements `peers NODE [PEER]`, which shows the sessions, timers and routes of one node's speaker. */
import { parseSessionRow } from '../../cluster-state/responses/parse-facts.ts'
import type { BgpSessionStatusRow } from '../../diagnostics/status-response.ts'
import { BGP_SESSION_STATES, NODES } from '../../kube/api-resources.ts'
import { getObject, listObjects } from '../../kube/objects.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { getClusterTimeMs } from '../cluster/installation.ts'
import { ignoreForbidden } from '../cluster/permissions.ts'
import type { CommandContext } from '../command-context.ts'
import { requireNode } from '../drain/speaker-state.ts'
import { createUsageError, EXIT_CODE } from '../exit-codes-and-output.ts'
import { LiveApiError, requestSpeaker } from '../live/client.ts'
import { parseNodeName } from '../object-arguments.ts'
import { formatStructuredOutput, isStructuredFormat } from '../structured-output.ts'
import { formatTable } from '../table.ts'
import { filterResponseByPeer, formatUnknownPeerError } from './daemon-response.ts'
import { renderPeerDetails } from './render-peer.ts'
import { renderPeersTable } from './render-table.ts'

/** `output` is the value of `-o`. */
export type NodePeersOptions = Readonly<{ node: string; peer?: string | undefined; output: string }>

/**
 * Prints a node's BGP sessions as its speaker reports them, and returns 1 if the node has no such peer. If the speaker
 * cannot be queried, prints the node's BGPSessionStates instead. The exit status is then 0 only if the node has
 * BGPSessionStates and the user merely lacks the operator role.
 */
export async function runNodePeers(context: CommandContext, options: NodePeersOptions): Promise<number> {
  const { io, clock } = context
  const { peer, output } = options
  const node = parseNodeName(options.node)
  const cluster = await context.connect()

  // The table needs only some fields, so the speaker is asked to leave out the others, such as the routes.
  const isTable = peer === undefined && !isStructuredFormat(output)
  const params = isTable ? { only: 'node,peers,suppressedRoutes,conflictCheckFailure' } : {}

  let response: unknown
  try {
    response = await requestSpeaker(cluster, { node, endpoint: 'peers', params })
  } catch (error) {
    if (!(error instanceof LiveApiError)) throw error

    // The speaker cannot be queried, so fall back to the BGPSessionStates. If the node has no BGPSessionState, the user
    // may have mistyped its name.
    const namespace = await cluster.findMetallbNamespace()
    const sessionStates = await listObjects(cluster.api, BGP_SESSION_STATES, { namespace })
    const sessions = sessionStates.flatMap(parseSessionRow)
    if (!sessions.some((row) => row.node === node)) await rejectUnknownNode(context, cluster, { node, sessions })

    io.warn(`Warning: routes and timers are not shown: ${error.message}`)
    const hasSessions = await printSessionStates(context, sessions, { ...options, node })
    const onlyLacksRole = error.kind.code === 'missingPermission'
    return hasSessions && onlyLacksRole ? EXIT_CODE.ok : EXIT_CODE.fatal
  }

  const selected = peer === undefined ? response : filterResponseByPeer(response, peer)
  if (peer !== undefined && selected === null) {
    io.warn(`error: ${formatUnknownPeerError(response, peer)}`)
    return EXIT_CODE.problemsFound
  }

  const nowMs = getClusterTimeMs(cluster, clock)
  const structured = await formatStructuredOutput(selected, output)
  if (structured !== null) io.write(structured)
  else if (peer === undefined) io.write(renderPeersTable(selected, nowMs, context.formatCommand('peers', node, 'PEER')))
  else io.write(renderPeerDetails(selected, nowMs))
  return EXIT_CODE.ok
}

/** Throws an OperationalError if no Node has the name. The error gives a hint if the name is that of a BGPPeer. */
async function rejectUnknownNode(
  { formatCommand }: CommandContext,
  cluster: Cluster,
  { node, sessions }: Readonly<{ node: string; sessions: readonly BgpSessionStatusRow[] }>,
): Promise<void> {
  const sessionWithThatPeer = sessions.find(({ peer }) => peer === node)
  if (sessionWithThatPeer) {
    const nodeObject = await ignoreForbidden(getObject(cluster.api, NODES, { name: node }))
    if (nodeObject === null) {
      const command = formatCommand('peers', sessionWithThatPeer.node, node)
      throw createUsageError(`${node} is a BGPPeer, not a node; run: ${command}`)
    }
  }

  // A user who may not read Nodes gets the benefit of the doubt.
  await ignoreForbidden(requireNode(cluster, node))
}

/** Prints what the BGPSessionStates of a node tell, and returns whether there are any. */
async function printSessionStates(
  { io }: CommandContext,
  all: readonly BgpSessionStatusRow[],
  { node, peer, output }: NodePeersOptions,
): Promise<boolean> {
  const sessions = all.filter((row) => row.node === node && (peer === undefined || row.peer === peer))

  const structured = await formatStructuredOutput({ node, sessions }, output)
  if (structured !== null) {
    io.write(structured)
  } else if (sessions.length === 0) {
    const andPeer = peer ? ` and peer ${peer}` : ''
    io.print(`No BGPSessionState found for node ${node}${andPeer}.`)
  } else {
    const table = formatTable(sessions, {
      PEER: (row) => row.peer,
      ADDRESS: ({ router, vrf }) => (vrf === '' ? router : `${router} in VRF ${vrf}`),
      'LAST REPORTED STATE': ({ state }) => state,
      BFD: ({ bfd }) => bfd,
      MESSAGE: ({ message }) => message,
    })
    io.write(table)
  }
  return sessions.length > 0
}
