// SPDX-License-Identifier: Apache-2.0
/** Implements `metallb peers`, which shows the BGP sessions of the local speaker or of all nodes. */

import type { StatusResponse } from '../../diagnostics/status-response.ts'
import { writeTerminalSafeOutput } from '../../lib/terminal-escape.ts'
import { formatTable } from '../../lib/text-table.ts'
import type { DaemonQueryFlags } from '../client-flags.ts'
import { queryController } from '../daemon-client.ts'
import { createUsageError, EXIT_CODE, formatJsonOutput } from '../exit-codes-and-output.ts'
import { filterResponseByPeer, formatUnknownPeerError, queryPeers } from './daemon-response.ts'
import { renderPeerDetails } from './render-peer.ts'
import { renderPeersTable } from './render-table.ts'

/** Runs `metallb peers` for the named BGP peer, or for all peers if `name` is undefined. */
export async function main(
  name: string | undefined,
  flags: DaemonQueryFlags & Readonly<{ cluster: boolean }>,
): Promise<void> {
  if (flags.cluster) return void writeTerminalSafeOutput(await renderClusterSessions(name, flags))
  const { output, 'run-dir': runDirectory } = flags
  const isTable = name === undefined && output === 'table'
  const daemon = { component: 'speaker', runDirectory }
  const response = await queryPeers(daemon, isTable ? ['node', 'peers', 'suppressedRoutes'] : [])
  const selected = name === undefined ? response : filterResponseByPeer(response, name)
  if (selected === null) {
    writeTerminalSafeOutput(`metallb peers: ${formatUnknownPeerError(response, name ?? '')}\n`, process.stderr)
    process.exitCode = EXIT_CODE.problemsFound
    return
  }
  const nowMs = Date.now()
  const renderText = () => (name === undefined ? renderPeersTable(selected, nowMs) : renderPeerDetails(selected, nowMs))
  writeTerminalSafeOutput(output === 'json' ? formatJsonOutput(selected) : renderText())
}

/** Queries the controller for the BGP sessions of all nodes and renders them as a table or JSON. */
async function renderClusterSessions(
  name: string | undefined,
  { output, 'run-dir': runDirectory }: DaemonQueryFlags,
): Promise<string> {
  const status = await queryController<StatusResponse>(runDirectory, 'status', { only: 'version,sessions' })
  if (!status.sessions) throw createUsageError('the controller cannot read the sessions from an API server')
  const sessions = status.sessions.filter(({ peer }) => peer === (name ?? peer))
  if (output === 'json') return formatJsonOutput({ sessions })
  if (sessions.length === 0) return 'No BGP sessions found. Create a BGPPeer, or check its nodeSelectors.\n'
  return formatTable(sessions, {
    NODE: ({ node }) => node,
    PEER: ({ peer }) => peer,
    ADDRESS: ({ router, vrf }) => (vrf === '' ? router : `${router} in VRF ${vrf}`),
    STATE: ({ state }) => state,
    BFD: ({ bfd }) => bfd,
    MESSAGE: ({ message }) => message,
  })
}
