// SPDX-License-Identifier: Apache-2.0
/** Implements `metallb peers`, which shows the BGP sessions of the local speaker or of all nodes. */

import type { StatusDocument } from '../../../advice/status-document.ts'
import { nearest } from '../../../lib/nearest.ts'
import { writeText } from '../../../lib/output.ts'
import { listAt, textAt } from '../../../lib/unchecked.ts'
import { columns } from '../../daemon/text-table.ts'
import { askController } from '../ask-daemon.ts'
import type { AskingFlags } from '../asking-flags.ts'
import { EXIT, json, usage } from '../exit.ts'
import { aboutPeer, askPeers } from './document.ts'
import { onePeer } from './one-peer.ts'
import { peersTable } from './table.ts'

/** Runs `metallb peers` for the named BGP peer, or for all peers if `name` is undefined. */
export async function main(
  name: string | undefined,
  flags: AskingFlags & Readonly<{ cluster: boolean }>,
): Promise<void> {
  if (flags.cluster) return void writeText(await allSessions(name, flags))
  const { output, 'run-dir': runDirectory } = flags
  const isTable = name === undefined && output === 'table'
  const daemon = { program: 'speaker', runDirectory }
  const document = await askPeers(daemon, isTable ? ['node', 'peers', 'held'] : [])
  const about = name === undefined ? document : aboutPeer(document, name)
  if (about === null) {
    writeText(`metallb peers: ${unknownPeer(document, name ?? '')}\n`, process.stderr)
    process.exitCode = EXIT.refused
    return
  }
  const nowMs = Date.now()
  const forPeople = () => (name === undefined ? peersTable(about, nowMs) : onePeer(about, nowMs))
  writeText(output === 'json' ? json(about) : forPeople())
}

/** Queries the controller for the BGP sessions of all nodes and renders them as a table or JSON. */
async function allSessions(
  name: string | undefined,
  { output, 'run-dir': runDirectory }: AskingFlags,
): Promise<string> {
  const known = await askController<StatusDocument>(runDirectory, 'status', { only: 'version,sessions' })
  if (!known.sessions) throw usage('the controller cannot read the sessions from an API server')
  const sessions = known.sessions.filter(({ peer }) => peer === (name ?? peer))
  if (output === 'json') return json({ sessions })
  if (sessions.length === 0) return 'No node has a BGP session: create a BGPPeer, or look at its nodeSelectors.\n'
  return columns(sessions, {
    NODE: ({ node }) => node,
    PEER: ({ peer }) => peer,
    ADDRESS: ({ router, vrf }) => (vrf === '' ? router : `${router} in VRF ${vrf}`),
    STATE: ({ state }) => state,
    BFD: ({ bfd }) => bfd,
    MESSAGE: ({ message }) => message,
  })
}

/** Formats the error for an unknown peer name, with the closest match or else the names of all peers. */
export function unknownPeer(document: unknown, name: string): string {
  const names = listAt(document, 'peers').map((peer) => textAt(peer, 'name'))
  const none = `this node has no BGP peer ${JSON.stringify(name)}`
  if (names.length === 0) return `${none}, nor any other: no BGPPeer selects it`
  const meant = nearest(name, names)
  return `${none}; ${meant === undefined ? `there are ${names.join(', ')}` : `did you mean ${meant}?`}`
}
