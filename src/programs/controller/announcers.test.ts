// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Knowledge } from '../../kube/known.ts'
import { Announcers } from './announcers.ts'

const status = (name: string, service: string, sections: object = {}, node = 'node-1') => ({
  metadata: {
    name,
    labels: { 'metallb.io/node': node, 'metallb.io/service-name': service, 'metallb.io/service-namespace': 'default' },
  },
  status: { peers: ['tor'] },
  ...sections,
})

/** Replaces the content of the store as a relist would, and asserts that no events are emitted. */
function list(known: Knowledge, ...objects: readonly object[]): void {
  const told = [...known.replace(objects.flatMap((object) => known.trim(object) ?? []))]
  assert.equal(told.filter((event) => event !== null).length, 0)
}

function rig() {
  const changes: string[] = []
  const announcers: Announcers = new Announcers({
    onSessions: () => {},
    onChange: (service) => changes.push(`${service} ${announcers.has(service) ? 'begins' : 'ends'}`),
  })
  return { announcers, take: () => changes.splice(0) }
}

test('AnnouncementIndex reports a Service as announced while it has any Layer 2 or BGP status object', () => {
  const { announcers, take } = rig()
  const [l2, bgp] = [announcers.statuses('layer2'), announcers.statuses('bgp')]
  list(l2, status('one', 'web'))
  list(bgp, status('one', 'web'), status('two', 'web'), status('three', 'db'))
  assert.deepEqual(take(), ['default/web begins', 'default/db begins'])
  list(l2)
  list(bgp, status('two', 'web'))
  assert.deepEqual(take(), ['default/db ends'])
  list(bgp)
  assert.deepEqual(take(), ['default/web ends'])
})

test('AnnouncementIndex ignores an identical relist and follows a status object that moves to another Service', () => {
  const { announcers, take } = rig()
  const l2 = announcers.statuses('layer2')
  for (let time = 0; time < 3; time++) list(l2, status('one', 'web'))
  assert.deepEqual(take(), ['default/web begins'])
  list(l2, status('one', 'db'))
  assert.deepEqual(take(), ['default/db begins', 'default/web ends'])
})

for (const [name, object] of [
  ['without peers', status('one', 'web', { status: { peers: [] } })],
  ['without Service labels', { metadata: { name: 'one' } }],
  ['without a name', { metadata: { labels: status('one', 'web').metadata.labels } }],
  ['that is null', null],
] as const) {
  test(`AnnouncementIndex ignores a status object ${name}`, () => {
    const { announcers, take } = rig()
    const known = announcers.statuses('bgp')
    if (object) list(known, object)
    else assert.equal(known.trim(object), null)
    assert.deepEqual(take(), [])
  })
}

test('AnnouncementIndex ignores the status objects of an unreachable node until it returns, and tracks changes meanwhile', () => {
  const { announcers, take } = rig()
  const [l2, bgp] = [announcers.statuses('layer2'), announcers.statuses('bgp')]
  list(l2, status('one', 'web'), status('two', 'db'))
  list(bgp, status('three', 'web', {}, 'node-2'), status('four', 'db'))
  take()
  announcers.lost(new Set(['node-1']))
  assert.deepEqual(take(), ['default/db ends'])
  list(l2, status('one', 'web'), status('five', 'mail'))
  assert.deepEqual([take(), announcers.has('default/mail')], [[], false])
  announcers.lost(new Set(['node-2']))
  assert.deepEqual(take().toSorted(), ['default/db begins', 'default/mail begins'])
  list(l2)
  list(bgp)
  announcers.lost(new Set())
  assert.deepEqual(
    ['web', 'db', 'mail'].filter((name) => announcers.has(`default/${name}`)),
    [],
  )
})

test('AnnouncementIndex ignores all status objects of a node that becomes unreachable during a relist', () => {
  const { announcers } = rig()
  const l2 = announcers.statuses('layer2')
  list(l2, status('one', 'web'), status('two', 'db'))
  const reading = l2.replace([status('one', 'web')].flatMap((object) => l2.trim(object) ?? []))[Symbol.iterator]()
  reading.next()
  announcers.lost(new Set(['node-1']))
  while (reading.next().done !== true);
  assert.deepEqual([announcers.has('default/web'), announcers.has('default/db')], [false, false])
  announcers.lost(new Set())
  assert.deepEqual([announcers.has('default/web'), announcers.has('default/db')], [true, false])
})

const session = (node: string, peer: string, bgpStatus = 'Active') => ({
  metadata: { name: `${node}-${peer}` },
  status: { node, bgpPeer: peer, bgpStatus, message: bgpStatus === 'Established' ? '' : 'refused' },
})
const peers = (...names: string[]) => ({ status: { peers: names } })

test('AnnouncementIndex reports a BGP announcement while any listed BGPPeer has a session with an announcing node', () => {
  const { announcers, take } = rig()
  const [l2, bgp, sessions] = [announcers.statuses('layer2'), announcers.statuses('bgp'), announcers.sessions]
  list(sessions, session('node-1', 'tor', 'Established'))
  list(bgp, status('one', 'web', peers('spine', 'tor')), status('two', 'web', peers('tor'), 'node-2'))
  list(l2, status('three', 'both'))
  take()
  for (const [all, changes] of [
    [[session('node-1', 'tor')], []], // The other sessions have no BGPSessionState, as with MetalLB's speakers.
    [[session('node-1', 'tor'), session('node-1', 'spine')], []],
    [[session('node-1', 'tor'), session('node-1', 'spine'), session('node-2', 'tor')], ['default/web ends']],
    [
      [session('node-1', 'tor'), session('node-1', 'spine', 'Established'), session('node-2', 'tor')],
      ['default/web begins'],
    ],
    [[session('node-1', 'tor'), session('node-1', 'spine'), session('node-2', 'tor')], ['default/web ends']],
    [[], ['default/web begins']],
  ] as const) {
    list(sessions, ...all)
    assert.deepEqual(take(), changes)
  }
})

test('AnnouncementIndex lists down sessions of reachable nodes and flags Services with only inactive status objects', () => {
  const { announcers } = rig()
  list(announcers.statuses('bgp'), status('one', 'web'), status('two', 'both'), status('three', 'web', {}, 'node-2'))
  list(announcers.statuses('layer2'), status('four', 'both'))
  list(announcers.sessions, session('node-1', 'tor'), session('node-2', 'tor'), session('node-1', 'other'))
  const unheard = ['web', 'both', 'gone'].filter((name) => announcers.sessionsDown(`default/${name}`).isUnheard)
  assert.deepEqual([unheard, announcers.sessionsDown('default/gone').all.length], [['web'], 3])
  announcers.lost(new Set(['node-1']))
  assert.equal(announcers.sessionsDown('default/web').all.length, 1)
})

test('AnnouncementIndex counts the established and configured sessions of each BGPPeer', () => {
  const { announcers } = rig()
  const counts = () =>
    Object.fromEntries([...announcers.sessionCounts()].map(([peer, { up, wanted }]) => [peer, `${up}/${wanted}`]))
  const [tor, other] = [session('node-1', 'tor', 'Established'), session('node-2', 'tor', 'Established')]
  const created = { metadata: { name: 'its status follows' } }
  list(announcers.sessions, tor, other, session('node-3', 'tor'), session('node-1', 'spine'), created)
  assert.deepEqual(counts(), { tor: '2/3', spine: '0/1' })
  announcers.lost(new Set(['node-2']))
  assert.deepEqual(counts(), { tor: '1/3', spine: '0/1' })
  list(announcers.sessions, tor)
  assert.deepEqual(counts(), { tor: '1/1' })
})

test('AnnouncementIndex follows changes to the peers of a ServiceBGPStatus and ignores one without a status', () => {
  const { announcers, take } = rig()
  const [bgp, sessions] = [announcers.statuses('bgp'), announcers.sessions]
  list(sessions, session('node-1', 'tor'))
  list(bgp, status('one', 'web'))
  for (const [names, changes] of [
    [['spine'], ['default/web begins']],
    [['spine', 'tor'], []],
    [['tor'], ['default/web ends']],
    [[], []],
  ] as const) {
    const object = bgp.trim(status('one', 'web', peers(...names))) ?? assert.fail()
    assert.equal(bgp.apply(object), null)
    assert.deepEqual(take(), changes)
  }
  list(bgp, status('two', 'db', { status: undefined }))
  assert.deepEqual(take(), [])
})

test('AnnouncementIndex updates each affected Service once when a BGP session goes down', () => {
  const { announcers, take } = rig()
  const [bgp, sessions] = [announcers.statuses('bgp'), announcers.sessions]
  list(bgp, ...Array.from({ length: 1000 }, (_, index) => status(`s${index}`, `web-${index}`, {}, `node-${index % 2}`)))
  take()
  list(sessions, session('node-0', 'tor'))
  assert.equal(take().length, 500)
  list(sessions, session('node-0', 'tor'))
  list(sessions, session('node-0', 'tor'), session('node-0', 'other'))
  assert.equal(take().length, 0)
})
