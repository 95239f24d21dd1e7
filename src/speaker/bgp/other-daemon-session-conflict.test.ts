// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildLink } from '../../../test/framework/fake/link-builder.ts'
import type { OtherProcessTcpConnection } from '../../net/bgp-sockets.ts'
import type { Link } from '../../net/links.ts'
import {
  describeBgpSessionConflict,
  findConflictingConnection,
  type SessionEndpoints,
} from './other-daemon-session-conflict.ts'

const createLink = (index: number, name: string, fields: Partial<Link> = {}): Link => {
  return buildLink({ index, name, mac: null, ...fields })
}
const [ETH0, ETH1, RED, IN_RED] = [2, 3, 7, 8]
const LINKS = [
  createLink(ETH0, 'eth0'),
  createLink(ETH1, 'eth1'),
  createLink(RED, 'red', { isVrf: true }),
  createLink(IN_RED, 'eth8', { hasMaster: true, master: RED }),
]
const SESSION: SessionEndpoints = { source: '10.0.0.11', address: '10.0.0.1', port: 179, scope: null, vrf: null }
const LINK_LOCAL = { source: 'fe80::11', address: 'fe80::1', scope: 'eth0' }

type Case = Readonly<{
  title: string
  session?: Partial<SessionEndpoints>
  /** The local and the remote port. */
  ports?: readonly [number, number]
  foreign?: Partial<OtherProcessTcpConnection>
  isConflict: boolean
}>

const CASES: readonly Case[] = [
  { title: 'a session that the other daemon dialed', isConflict: true },
  { title: 'a session that the peer dialed to the other daemon', ports: [179, 40_000], isConflict: true },
  {
    title: 'a session to the same non-standard peer port',
    session: { port: 2000 },
    ports: [40_000, 2000],
    isConflict: true,
  },
  { title: 'a session to a different BGP port of the same address', session: { port: 2000 }, isConflict: false },
  { title: 'a session accepted on port 1790', ports: [1790, 40_000], isConflict: true },
  {
    title: 'a session accepted on an arbitrary port and marked CS6',
    ports: [2345, 40_000],
    foreign: { dscp: 48 },
    isConflict: true,
  },
  {
    title: "the far end of the speaker's own connection to a daemon on the node",
    session: { source: '127.0.0.1', address: '127.0.0.1' },
    foreign: { local: { address: '127.0.0.1', port: 179 }, remote: { address: '127.0.0.1', port: 40_000 } },
    isConflict: false,
  },
  { title: 'an LDP session', ports: [646, 40_000], foreign: { dscp: 48 }, isConflict: false },
  { title: 'a connection from a proxy on the router to the API server', ports: [6443, 40_000], isConflict: false },
  { title: 'an SSH connection to the router', ports: [40_000, 22], isConflict: false },
  {
    title: 'a session from a different source address',
    foreign: { local: { address: '10.0.0.12', port: 179 } },
    isConflict: false,
  },
  {
    title: 'a session with a different router',
    foreign: { remote: { address: '10.0.0.2', port: 179 } },
    isConflict: false,
  },
  { title: 'a session whose socket is bound to an interface', foreign: { deviceIndex: ETH1 }, isConflict: true },
  {
    title: "a session in a VRF if the speaker's is in the default VRF",
    foreign: { deviceIndex: RED },
    isConflict: false,
  },
  {
    title: "a session on a VRF's interface if the speaker's is in the default VRF",
    foreign: { deviceIndex: IN_RED },
    isConflict: false,
  },
  {
    title: "a session in the default VRF if the speaker's is in another VRF",
    session: { vrf: 'red' },
    isConflict: false,
  },
  { title: 'a session in the same VRF', session: { vrf: 'red' }, foreign: { deviceIndex: RED }, isConflict: true },
  {
    title: 'a session on an interface of the same VRF',
    session: { vrf: 'red' },
    foreign: { deviceIndex: IN_RED },
    isConflict: true,
  },
  {
    title: 'a link-local session on the same interface',
    session: LINK_LOCAL,
    foreign: { deviceIndex: ETH0 },
    isConflict: true,
  },
  {
    title: 'a link-local session on a different interface',
    session: LINK_LOCAL,
    foreign: { deviceIndex: ETH1 },
    isConflict: false,
  },
]

for (const { title, session: fields, ports: [localPort, remotePort] = [40_000, 179], foreign, isConflict } of CASES) {
  test(`findConflictingConnection ${isConflict ? 'reports' : 'ignores'} ${title}`, () => {
    const session = { ...SESSION, ...fields }
    const local = { address: session.source ?? '', port: localPort }
    const connection = {
      local,
      remote: { address: session.address, port: remotePort },
      deviceIndex: 0,
      dscp: 0,
      ...foreign,
    }
    assert.equal(findConflictingConnection(session, [connection], LINKS), isConflict ? connection : null)
  })
}

test('describeBgpSessionConflict names both addresses and the remedies', () => {
  assert.equal(
    describeBgpSessionConflict({ source: '192.0.2.1', address: '192.0.2.254', port: 179, scope: null, vrf: null }),
    'Another process on this node has a BGP connection between 192.0.2.1 and 192.0.2.254. The speaker does not connect, because the router could drop that session and its routes. Set spec.sourceAddress of the BGPPeer to a second address of this node, or remove this peer from the other BGP daemon (often the network plugin).',
  )
})
