// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../../test/sim/clock.ts'
import type { Claim } from '../../../l2/claims.ts'
import type { Cidr } from '../../../lib/prefix.ts'
import type { PeerRoute } from '../../../plan/bgp.ts'
import type { Planned } from '../planned.ts'
import { AnnouncementReports } from './announcement-reports.ts'
import { PATIENCE_MS } from './session-events.ts'

const claim = (ip: string, interfaces: Claim['interfaces'] = 'all'): Claim => ({ ip, interfaces })
const planned = (...claims: readonly Claim[]): Planned => ({
  key: 'a/web',
  uid: 'u',
  l2: { announce: true, claims },
  bgp: null,
  gate: null,
})
const GONE: Planned = { key: 'a/web', uid: '', l2: null, bgp: null, gate: null }

function rig(...local: readonly string[]) {
  const said: string[] = []
  const messages: string[] = []
  let interfaces = new Set(local)
  let wasRouted = false
  let isReporter = true
  let sender: string | null = null
  const clock = new SimClock()
  const reports = new AnnouncementReports({
    clock,
    node: 'n',
    localInterfaces: () => interfaces,
    answeringInterfaces: () => [...interfaces],
    reportsBgp: () => isReporter,
    otherSender: () => sender,
    event: ({ type, reason, message, object, uid }) => {
      messages.push(`${object.namespace}/${object.name}: ${message}`)
      said.push(
        `${type} ${reason} ${object.namespace}/${object.name} ${uid} ${/\d+(?:\.\d+){3}|2001:db8::1|(?<=")bgp(?=")/.exec(message)?.[0] ?? ''}`.trim(),
      )
    },
    routed: (_, answer) => {
      if (answer ?? wasRouted) said.push(answer ? `routed ${answer.peers.join()}` : 'not routed')
      wasRouted = answer !== null
    },
    answer: (_, answer) => said.push(answer ? `answer ${answer.interfaces?.join() ?? 'all'}` : 'no answer'),
  })
  const plug = (...names: readonly string[]) => {
    interfaces = new Set(names)
    reports.interfacesChanged()
  }
  const leaveToAnother = () => (isReporter = false)
  const hearAnother = (node: string) => {
    sender = node
    reports.othersChanged()
  }
  return { clock, reports, plug, messages, take: () => said.splice(0), leaveToAnother, hearAnother }
}

const ROWS: [string, Planned, readonly string[]][] = [
  ['sets the Layer 2 status of a Service announced on all interfaces', planned(claim('192.0.2.1')), ['answer all']],
  [
    'lists the named interfaces if one of them exists',
    planned(claim('192.0.2.1', ['eth0', 'eth9'])),
    ['answer eth0,eth9'],
  ],
  [
    'emits announceFailed if the named interface does not exist',
    planned(claim('192.0.2.1', ['eth9'])),
    ['no answer', 'Warning announceFailed a/web u 192.0.2.1'],
  ],
  ['sets the Layer 2 status of an IPv6-only Service', planned(claim('2001:db8::1')), ['answer all']],
  [
    'uses the interfaces of the first address if it is IPv6',
    planned(claim('2001:db8::1', ['eth0']), claim('192.0.2.1')),
    ['answer eth0'],
  ],
  [
    'emits announceFailed for an IPv6 address whose interface does not exist',
    planned(claim('2001:db8::1', ['eth9'])),
    ['no answer', 'Warning announceFailed a/web u 2001:db8::1'],
  ],
  ['clears the Layer 2 status of a deleted Service', GONE, ['no answer']],
]
for (const [name, given, expected] of ROWS) {
  test(`AnnouncementReporter ${name}`, () => {
    const { reports, take } = rig('eth0')
    reports.planned(given)
    assert.deepEqual(take(), expected)
  })
}

test('AnnouncementReporter emits nodeAssigned when the address changes but not for an unchanged plan', () => {
  const { reports, take } = rig('eth0')
  reports.planned(planned(claim('192.0.2.1')))
  reports.planned(planned(claim('192.0.2.1')))
  assert.deepEqual(take(), ['answer all', 'answer all'])
  reports.planned(planned(claim('192.0.2.2')))
  assert.deepEqual(take(), ['answer all', 'Normal nodeAssigned a/web u'])
})

test('AnnouncementReporter updates the status when an interface appears, and emits announceFailed once when it disappears', () => {
  const { reports, plug, take } = rig('eth0')
  reports.planned(planned(claim('192.0.2.1', ['eth9'])))
  take()
  plug('eth0', 'eth9')
  assert.deepEqual(take(), ['answer eth9'])
  plug('eth0')
  plug('eth0', 'eth1')
  assert.deepEqual(take(), ['no answer', 'Warning announceFailed a/web u 192.0.2.1', 'no answer'])
  reports.planned(GONE)
  take()
  plug('eth9')
  assert.deepEqual(take(), [])
})

test('AnnouncementReporter emits no Event for a deleted Service', () => {
  const { reports, take } = rig('eth0')
  reports.planned(planned(claim('192.0.2.1')))
  reports.begins('a/web', 'layer2')
  reports.planned(GONE)
  reports.begins('a/web', 'layer2')
  assert.deepEqual(take(), ['answer all', 'Normal nodeAssigned a/web u', 'no answer'])
})

const route = (last: number, peer = 'tor'): PeerRoute => {
  const prefix: Cidr = { family: 'ipv4', first: 0xc000_0200n + BigInt(last), prefixBits: 32 }
  const rest = { localPref: null, communities: [], largeCommunities: [], med: null, prepend: [] }
  return { peer, route: { prefix, ...rest } }
}
const sent = (...routes: readonly PeerRoute[]): Planned => ({ ...GONE, uid: 'u', bgp: { announce: true, routes } })
const SILENT = { announce: false, reason: 'noPeer', message: '' } as const

test('AnnouncementReporter reports BGP peers and emits nodeAssigned for new prefixes but not for changed peers', () => {
  const { reports, take } = rig()
  reports.session('tor', true)
  reports.planned(sent(route(1)))
  reports.begins('a/web', 'bgp')
  assert.deepEqual(take(), ['no answer', 'routed tor', 'Normal nodeAssigned a/web u bgp'])
  reports.planned(sent(route(1), route(1, 'spine')))
  assert.deepEqual(take(), ['no answer', 'routed spine,tor'])
  reports.planned(sent(route(2)))
  assert.deepEqual(take(), ['no answer', 'routed tor', 'Normal nodeAssigned a/web u bgp'])
  reports.planned({ ...sent(), bgp: SILENT })
  reports.begins('a/web', 'bgp')
  assert.deepEqual(take(), ['no answer', 'not routed'])
})

test('AnnouncementReporter reports Layer 2 and BGP separately for a Service announced by both', () => {
  const { reports, take } = rig('eth0')
  reports.session('tor', true)
  reports.planned({ ...planned(claim('192.0.2.1')), bgp: { announce: true, routes: [route(1)] } })
  reports.begins('a/web', 'layer2')
  reports.begins('a/web', 'bgp')
  const assigned = ['Normal nodeAssigned a/web u', 'Normal nodeAssigned a/web u bgp']
  assert.deepEqual(take(), ['answer all', 'routed tor', ...assigned])
  reports.planned({ ...planned(claim('192.0.2.1')), bgp: SILENT })
  reports.begins('a/web', 'bgp')
  assert.deepEqual(take(), ['answer all', 'not routed'])
})

test('AnnouncementReporter defers the BGP nodeAssigned Event until an established session carries the routes', () => {
  const { reports, take, messages } = rig()
  for (const key of ['a/web', 'a/db', 'a/gone']) {
    reports.planned({ ...sent(route(1), route(1, 'spine')), key })
    reports.begins(key, 'bgp')
  }
  reports.session('other', true)
  reports.session('tor', false)
  assert.ok(!take().some((line) => line.startsWith('Normal')))
  reports.planned({ ...GONE, key: 'a/gone' })
  reports.planned({ ...sent(route(1, 'other')), key: 'a/db' })
  reports.session('tor', true)
  reports.session('spine', true)
  reports.session('tor', true)
  assert.deepEqual(messages, [
    'a/db: announcing from node "n" with protocol "bgp": routes are sent to other',
    'a/web: announcing from node "n" with protocol "bgp": routes are sent to tor',
  ])
})

test('AnnouncementReporter emits nodeAssigned when a BGPPeer replaces one without a session, even if the status object remains', () => {
  const { reports, messages } = rig()
  reports.planned(sent(route(1)))
  reports.begins('a/web', 'bgp')
  reports.planned({ ...sent(), bgp: SILENT })
  reports.planned(sent(route(1, 'spine')))
  reports.session('spine', true)
  assert.deepEqual(messages, ['a/web: announcing from node "n" with protocol "bgp": routes are sent to spine'])
})

test('AnnouncementReporter names another announcing node once if this node has no BGP session for several seconds', async () => {
  const { clock, reports, messages, hearAnother } = rig()
  const begin = (key: string) => {
    reports.planned({ ...sent(route(1)), key })
    reports.begins(key, 'bgp')
  }
  begin('a/web')
  await clock.advance(PATIENCE_MS)
  assert.deepEqual([messages, clock.waiting], [[], 0])
  hearAnother('n2')
  begin('a/db')
  await clock.advance(PATIENCE_MS - 1)
  assert.deepEqual(messages, [])
  await clock.advance(1)
  hearAnother('n3')
  reports.session('tor', true)
  await clock.advance(PATIENCE_MS)
  assert.deepEqual(
    messages,
    ['a/web', 'a/db'].map((key) => `${key}: announcing from node "n2" with protocol "bgp"`),
  )
})

test('AnnouncementReporter emits announceFailed once, with the local interfaces, if no node has the named interface', () => {
  const { reports, take, messages, plug } = rig('eth1', 'eth0')
  const message = 'no node that could answer for 192.0.2.1 has interface eth9'
  const failing: Planned = { ...planned(), l2: { announce: false, reason: 'announceFailed', message } }
  reports.planned(failing)
  reports.planned(failing)
  assert.deepEqual(take(), ['no answer', 'Warning announceFailed a/web u 192.0.2.1', 'no answer'])
  assert.deepEqual(messages.splice(0), [`a/web: ${message}; node n has eth0 and eth1`])
  plug('eth0', 'eth1', 'eth9')
  reports.planned(planned(claim('192.0.2.1', ['eth9'])))
  reports.planned(failing)
  assert.equal(messages.length, 1)
})

test('AnnouncementReporter emits only the Layer 2 Event if another node reports the BGP announcement', () => {
  const { reports, take, leaveToAnother } = rig('eth0')
  leaveToAnother()
  reports.planned({ ...planned(claim('192.0.2.1')), bgp: { announce: true, routes: [route(1)] } })
  reports.begins('a/web', 'layer2')
  reports.begins('a/web', 'bgp')
  assert.deepEqual(take(), ['answer all', 'routed tor', 'Normal nodeAssigned a/web u'])
})
