// SPDX-License-Identifier: Apache-2.0
/**
 * Emulates FRR's `vtysh -c "show bgp summary"` for users and scripts, using the looking glass of the daemon in the same
 * container. It is not an interactive shell and supports only a few `show` commands and `debug`.
 */

import { OperationalError } from '../../lib/errors.ts'
import { buildDebugBgpRequest } from '../../server/admin-commands.ts'
import { sendLocalCommand } from '../../server/admin-socket-client.ts'
import { type PeerEntry, type PeersResponse, parsePeersResponse } from '../../server/peers-schema.ts'
import type { CommandIo } from '../command-context.ts'
import { EXIT_CODE, formatJsonOutput } from '../exit-codes-and-output.ts'
import { getNeighborAddressOrInterface, queryPeers } from '../peers/daemon-response.ts'
import { renderSessionDetails } from '../peers/render-peer.ts'
import { parseVtyshCommand, SUPPORTED_VTYSH_COMMANDS, type VtyshCommand } from './parse-command.ts'
import { buildBfdCountersJson, buildBfdPeersJson, renderBfdCounters, renderBfdPeers } from './show-bfd-peers.ts'
import { buildBgpSummaryJson, buildNeighborsJson, renderBgpSummary } from './show-bgp-neighbors.ts'
import { buildAdvertisedRoutesJson, buildRoutesJson, renderAdvertisedRoutes, renderRoutes } from './show-bgp-routes.ts'

export type VtyshOptions = Readonly<{ command: readonly string[]; runDir: string }>

/**
 * Runs the vtysh commands in order. The first one that fails prints an error to stderr and results in exit status 1.
 */
export async function main(io: CommandIo, { command, runDir }: VtyshOptions): Promise<number> {
  try {
    if (command.length === 0) {
      throw createCommandError(`interactive mode is not supported; use -c with ${listSupportedCommands()}`)
    }
    for (const text of command) io.write(await runCommand(text, runDir))
    return EXIT_CODE.ok
  } catch (thrown) {
    if (!(thrown instanceof OperationalError)) throw thrown
    io.warn(`vtysh: ${thrown.message}`)
    return EXIT_CODE.problemsFound
  }
}

async function runCommand(text: string, runDirectory: string): Promise<string> {
  const request = parseVtyshCommand(text)
  if (request === null) {
    throw createCommandError(`unknown command ${JSON.stringify(text)}; supported commands: ${listSupportedCommands()}`)
  }

  if (request.what === 'debug') {
    const adminRequest = buildDebugBgpRequest(request.neighbor, request.on)
    return `${await sendLocalCommand({ component: 'speaker', runDirectory }, adminRequest)}\n`
  }

  // Every BGP command with JSON output needs the routes, because it includes their number for each address family.
  const isBfdCommand = request.what.startsWith('bfd')
  const needsRoutes = !isBfdCommand && (request.what === 'routes' || request.what === 'advertised' || request.json)
  // An empty list requests all fields of the response, including the routes.
  const fields = needsRoutes ? [] : ['node', 'planned', 'peers', 'bfd']

  const response = await queryLocalPeers(runDirectory, fields)
  return renderShowCommand(request, response, Date.now())
}

/**
 * Renders the output of a vtysh `show` command from a daemon's `peers` response. Throws an OperationalError with code
 * `refused` if the neighbor is unknown or the command needs a speaker.
 */
export function renderShowCommand(
  request: Exclude<VtyshCommand, { what: 'debug' }>,
  body: unknown,
  nowMs: number,
): string {
  const response = parsePeersResponse(body)
  // The controller has only planned routes, whereas a speaker reports real sessions.
  const isFromController = response.planned
  if (isFromController && request.what !== 'routes') {
    throw createCommandError(
      'the controller has no BGP sessions and supports only "show ip bgp"; run vtysh in a speaker container',
    )
  }

  switch (request.what) {
    case 'summary':
      return request.json
        ? formatJsonOutput(buildBgpSummaryJson(response, request, nowMs))
        : renderBgpSummary(response, request.family, nowMs)
    case 'routes':
      return request.json
        ? formatJsonOutput(buildRoutesJson(response, request.family))
        : renderRoutes(response, request.family)
    case 'bfd':
      return request.json ? formatJsonOutput(buildBfdPeersJson(response, nowMs)) : renderBfdPeers(response, nowMs)
    case 'bfdCounters':
      return request.json ? formatJsonOutput(buildBfdCountersJson(response)) : renderBfdCounters(response)
    case 'neighbors': {
      const peers = findPeers(response, request.neighbor)
      return request.json
        ? formatJsonOutput(buildNeighborsJson(response, peers, nowMs))
        : peers.map((peer) => renderSessionDetails(peer, nowMs)).join('')
    }
    case 'advertised': {
      const selection = { peers: findPeers(response, request.neighbor), family: request.family }
      return request.json
        ? formatJsonOutput(buildAdvertisedRoutesJson(response, selection))
        : renderAdvertisedRoutes(response, selection)
    }
  }
}

/**
 * Returns the peers whose address, interface or name is `neighbor`, or all peers if it is null. Throws if none matches.
 */
function findPeers({ peers }: PeersResponse, neighbor: string | null): readonly PeerEntry[] {
  if (neighbor === null) return peers

  const matches = peers.filter((peer) => {
    return [getNeighborAddressOrInterface(peer), peer.address ?? '', peer.name].includes(neighbor)
  })
  if (matches.length > 0) return matches

  const neighborNames = peers.map(getNeighborAddressOrInterface)
  const available =
    neighborNames.length === 0 ? 'no neighbors are configured' : `available neighbors: ${neighborNames.join(', ')}`
  throw createCommandError(`BGP neighbor ${JSON.stringify(neighbor)} not found on this node; ${available}`)
}

/**
 * Queries the BGP peers of the daemon in this container. On a host that runs both daemons, the speaker is preferred
 * because it has the sessions.
 */
async function queryLocalPeers(runDirectory: string, only: readonly string[]): Promise<unknown> {
  try {
    return await queryPeers({ component: 'speaker', runDirectory }, only)
  } catch (speakerError) {
    if (!isNoDaemonError(speakerError)) throw speakerError

    return await queryPeers({ component: 'controller', runDirectory }, only).catch((controllerError: unknown) => {
      // If neither daemon runs, the error about the speaker is reported.
      throw isNoDaemonError(controllerError) ? speakerError : controllerError
    })
  }
}

/** Returns true if the error means that no daemon is listening on the admin socket. */
function isNoDaemonError(thrown: unknown): boolean {
  return thrown instanceof OperationalError && thrown.kind.code === 'noDaemon'
}

function listSupportedCommands(): string {
  const commands = SUPPORTED_VTYSH_COMMANDS.map((syntax) => `"${syntax}"`).join(', ')
  return `${commands}; append json to any show command for JSON output`
}

function createCommandError(message: string): OperationalError<Readonly<{ code: 'refused' }>> {
  return new OperationalError({ code: 'refused' }, message)
}
