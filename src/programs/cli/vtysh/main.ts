// SPDX-License-Identifier: Apache-2.0
/**
 * Emulates FRR's `vtysh -c "show bgp summary"` for users and scripts, using the looking glass of the daemon in the same
 * container. It is not an interactive shell and supports only a few `show` commands and `debug`.
 */
import { Fault } from '../../../lib/fault.ts'
import { writeText } from '../../../lib/output.ts'
import { listAt, textAt } from '../../../lib/unchecked.ts'
import { orderLocal } from '../../listeners/ask-local.ts'
import { debugBgpRequest } from '../../listeners/orders.ts'
import { json } from '../exit.ts'
import { askPeers, neighbourOf } from '../peers/document.ts'
import { aboutSession } from '../peers/one-peer.ts'
import { bfdJson, bfdText, countersJson, countersText } from './bfd.ts'
import { advertisedJson, advertisedText, isPlan, routesJson, routesText } from './routes.ts'
import { neighboursJson, summaryJson, summaryText } from './sessions.ts'
import { KNOWN_WORDS, parseWords, type VtyshCommand } from './words.ts'

export type VtyshOptions = Readonly<{ command: readonly string[]; runDir: string }>

/** Runs the vtysh commands in order. The first one that fails prints an error to stderr and sets exit code 1. */
export async function main({ command, runDir }: VtyshOptions): Promise<void> {
  try {
    if (command.length === 0) throw refused(`this is no interactive shell: use -c with ${known()}`)
    for (const text of command) writeText(await answerTo(text, runDir))
  } catch (thrown) {
    if (!(thrown instanceof Fault)) throw thrown
    writeText(`vtysh: ${thrown.message}\n`, process.stderr)
    process.exitCode = 1
  }
}

async function answerTo(text: string, runDirectory: string): Promise<string> {
  const request = parseWords(text)
  if (request === null) throw refused(`there is no ${JSON.stringify(text)} here; there is ${known()}`)
  if (request.what === 'debug') {
    const order = debugBgpRequest(request.neighbour, request.on)
    return `${await orderLocal({ program: 'speaker', runDirectory }, order)}\n`
  }
  // The JSON output includes the number of routes per address family.
  const isAboutRoutes = request.what === 'routes' || request.what === 'advertised' || request.json
  const only = isAboutRoutes && !request.what.startsWith('bfd') ? [] : ['node', 'planned', 'peers', 'bfd']
  return answer(request, await documentHere(runDirectory, only), Date.now())
}

/**
 * Renders the output of a vtysh `show` command from a daemon's `peers` response. Throws an OperationalError with code
 * `refused` if the neighbor is unknown or the command needs a speaker.
 */
export function answer(request: Exclude<VtyshCommand, { what: 'debug' }>, document: unknown, nowMs: number): string {
  if (isPlan(document) && request.what !== 'routes') {
    throw refused('a controller has no sessions: ask vtysh in the container of a speaker; here there is show ip bgp')
  }
  switch (request.what) {
    case 'summary':
      return request.json ? json(summaryJson(document, request, nowMs)) : summaryText(document, request.family, nowMs)
    case 'routes':
      return request.json ? json(routesJson(document, request.family)) : routesText(document, request.family)
    case 'bfd':
      return request.json ? json(bfdJson(document, nowMs)) : bfdText(document, nowMs)
    case 'bfdCounters':
      return request.json ? json(countersJson(document)) : countersText(document)
    case 'neighbours': {
      const peers = found(document, request.neighbour)
      return request.json
        ? json(neighboursJson(document, peers, nowMs))
        : peers.map((peer) => aboutSession(peer, nowMs)).join('')
    }
    case 'advertised': {
      const told = { peers: found(document, request.neighbour), family: request.family }
      return request.json ? json(advertisedJson(document, told)) : advertisedText(document, told)
    }
  }
}

/**
 * Returns the peers whose address, interface or name is `neighbor`, or all peers if it is null. Throws if none matches.
 */
function found(document: unknown, neighbour: string | null): readonly unknown[] {
  const peers = listAt(document, 'peers')
  if (neighbour === null) return peers
  const meant = peers.filter((peer) => {
    return [neighbourOf(peer), textAt(peer, 'address'), textAt(peer, 'name')].includes(neighbour)
  })
  if (meant.length > 0) return meant
  const places = peers.map(neighbourOf)
  const there = places.length === 0 ? 'there is none' : `there are ${places.join(', ')}`
  throw refused(`there is no BGP neighbor ${JSON.stringify(neighbour)} on this node; ${there}`)
}

/**
 * Queries the BGP peers of the daemon in this container. On a host that runs both daemons, the speaker is preferred
 * because it has the sessions.
 */
async function documentHere(runDirectory: string, only: readonly string[]): Promise<unknown> {
  try {
    return await askPeers({ program: 'speaker', runDirectory }, only)
  } catch (thrown) {
    if (!isAbsence(thrown)) throw thrown
    return await askPeers({ program: 'controller', runDirectory }, only).catch((other: unknown) => {
      throw isAbsence(other) ? thrown : other
    })
  }
}

/** Returns true if the error means that no daemon is listening on the admin socket. */
function isAbsence(thrown: unknown): boolean {
  return thrown instanceof Fault && thrown.kind.code === 'noDaemon'
}

function known(): string {
  return `${KNOWN_WORDS.map((words) => `"${words}"`).join(', ')}; what begins with show takes json at its end`
}

function refused(message: string): Fault<Readonly<{ code: 'refused' }>> {
  return new Fault({ code: 'refused' }, message)
}
