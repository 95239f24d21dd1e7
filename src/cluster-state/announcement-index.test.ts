// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ObjectStore } from '../kube/reflector-store.ts'
import { AnnouncementIndex } from './announcement-index.ts'

const buildStatus = (name: string, service: string, sections: object = {}, node = 'node-1') => ({
  metadata: {
    name,
    labels: { 'metallb.io/node': node, 'metallb.io/service-name': service, 'metallb.io/service-namespace': 'default' },
  },
  status: { node, peers: ['tor'] },
  ...sections,
})

/** Replaces the content of the store as a relist would, and asserts that no events are emitted. */
function relist(store: ObjectStore, ...objects: readonly object[]): void {
  const events = [...store.replace(objects.flatMap((object) => store.trim(object) ?? []))]
  assert.equal(events.filter((event) => event !== null).length, 0)
}

function createFixture() {
  const changes: string[] = []
  const announcers: AnnouncementIndex = new AnnouncementIndex({
    onSessionsChanged: () => {},
    onChange: (service) => changes.push(`${service} ${announcers.isAnnounced(service) ? 'begins' : 'ends'}`),
  })
  return { announcers, takeChanges: () => changes.splice(0) }
}

test('AnnouncementIndex reports a Service as announced while it has any Layer 2 or BGP status object', () => {
  const { announcers, takeChanges } = createFixture()
  const [l2, bgp] = [announcers.createStatusStore('layer2'), announcers.createStatusStore('bgp')]
  relist(l2, buildStatus('one', 'web'))
  relist(bgp, buildStatus('one', 'web'), buildStatus('two', 'web'), buildStatus('three', 'db'))
  assert.deepEqual(takeChanges(), ['default/web begins', 'default/db begins'])
  relist(l2)
  relist(bgp, buildStatus('two', 'web'))
  assert.deepEqual(takeChanges(), ['default/db ends'])
  relist(bgp)
  assert.deepEqual(takeChanges(), ['default/web ends'])
})

test('AnnouncementIndex ignores a relist with unchanged objects, and tracks a status object that is reassigned to another Service', () => {
  const { announcers, takeChanges } = createFixture()
  const l2 = announcers.createStatusStore('layer2')
  for (let time = 0; time < 3; time++) relist(l2, buildStatus('one', 'web'))
  assert.deepEqual(takeChanges(), ['default/web begins'])
  relist(l2, buildStatus('one', 'db'))
  assert.deepEqual(takeChanges(), ['default/db begins', 'default/web ends'])
})

for (const { name, object } of [
  { name: 'without peers', object: buildStatus('one', 'web', { status: { peers: [] } }) },
  { name: 'without Service labels', object: { metadata: { name: 'one' } } },
  { name: 'without a name', object: { metadata: { labels: buildStatus('one', 'web').metadata.labels } } },
  { name: 'that is null', object: null },
] as const) {
  test(`AnnouncementIndex does not count a Service as announced because of a status object ${name}`, () => {
    const { announcers, takeChanges } = createFixture()
    const store = announcers.createStatusStore('bgp')
    if (object) relist(store, object)
    else assert.equal(store.trim(object), null)
    assert.deepEqual(takeChanges(), [])
  })
}

test('AnnouncementIndex ignores the announcement status objects of an unreachable node until it returns, but tracks their changes', () => {
  const { announcers, takeChanges } = createFixture()
  const [l2, bgp] = [announcers.createStatusStore('layer2'), announcers.createStatusStore('bgp')]
  relist(l2, buildStatus('one', 'web'), buildStatus('two', 'db'))
  relist(bgp, buildStatus('three', 'web', {}, 'node-2'), buildStatus('four', 'db'))
  takeChanges()
  announcers.setLostNodes(new Set(['node-1']))
  assert.deepEqual(takeChanges(), ['default/db ends'])
  relist(l2, buildStatus('one', 'web'), buildStatus('five', 'mail'))
  assert.deepEqual([takeChanges(), announcers.isAnnounced('default/mail')], [[], false])
  announcers.setLostNodes(new Set(['node-2']))
  assert.deepEqual(takeChanges().toSorted(), ['default/db begins', 'default/mail begins'])
  relist(l2)
  relist(bgp)
  announcers.setLostNodes(new Set())
  assert.deepEqual(
    ['web', 'db', 'mail'].filter((name) => announcers.isAnnounced(`default/${name}`)),
    [],
  )
})

test('AnnouncementIndex ignores all status objects of a node that becomes unreachable during a relist', () => {
  const { announcers } = createFixture()
  const l2 = announcers.createStatusStore('layer2')
  relist(l2, buildStatus('one', 'web'), buildStatus('two', 'db'))
  const reading = l2.replace([buildStatus('one', 'web')].flatMap((object) => l2.trim(object) ?? []))[Symbol.iterator]()
  reading.next()
  announcers.setLostNodes(new Set(['node-1']))
  while (reading.next().done !== true);
  assert.deepEqual([announcers.isAnnounced('default/web'), announcers.isAnnounced('default/db')], [false, false])
  announcers.setLostNodes(new Set())
  assert.deepEqual([announcers.isAnnounced('default/web'), announcers.isAnnounced('default/db')], [true, false])
})

const buildSession = (node: string, peer: string, bgpStatus = 'Active') => ({
  metadata: { name: `${node}-${peer}` },
  status: { node, bgpPeer: peer, bgpStatus, message: bgpStatus === 'Established' ? '' : 'refused' },
})
const withPeers = (...names: string[]) => ({ status: { peers: names } })

test('AnnouncementIndex reports a BGP announcement while any listed BGPPeer has a session with an announcing node', () => {
  const { announcers, takeChanges } = createFixture()
  const l2 = announcers.createStatusStore('layer2')
  const bgp = announcers.createStatusStore('bgp')
  const { sessions } = announcers
  relist(sessions, buildSession('node-1', 'tor', 'Established'))
  relist(
    bgp,
    buildStatus('one', 'web', withPeers('spine', 'tor')),
    buildStatus('two', 'web', withPeers('tor'), 'node-2'),
  )
  relist(l2, buildStatus('three', 'both'))
  takeChanges()

  for (const { sessions: all, changes } of [
    { sessions: [buildSession('node-1', 'tor')], changes: [] }, // The other sessions have no BGPSessionState, as with MetalLB's speakers.
    { sessions: [buildSession('node-1', 'tor'), buildSession('node-1', 'spine')], changes: [] },
    {
      sessions: [buildSession('node-1', 'tor'), buildSession('node-1', 'spine'), buildSession('node-2', 'tor')],
      changes: ['default/web ends'],
    },
    {
      sessions: [
        buildSession('node-1', 'tor'),
        buildSession('node-1', 'spine', 'Established'),
        buildSession('node-2', 'tor'),
      ],
      changes: ['default/web begins'],
    },
    {
      sessions: [buildSession('node-1', 'tor'), buildSession('node-1', 'spine'), buildSession('node-2', 'tor')],
      changes: ['default/web ends'],
    },
    { sessions: [], changes: ['default/web begins'] },
  ] as const) {
    relist(sessions, ...all)
    assert.deepEqual(takeChanges(), changes)
  }
})

test('AnnouncementIndex reports a BGP announcement while the node has a session with one of its gateways', () => {
  const { announcers, takeChanges } = createFixture()
  const down = buildSession('node-1', 'tor')
  const up = { ...buildSession('node-1', 'tor', 'Established'), metadata: { name: 'second-gateway' } }
  relist(announcers.sessions, down)
  relist(announcers.createStatusStore('bgp'), buildStatus('one', 'web', withPeers('tor')))

  relist(announcers.sessions, down, up)
  assert.deepEqual([takeChanges(), announcers.getDownSessions('default/web').all], [['default/web begins'], []])

  relist(announcers.sessions, down)
  assert.deepEqual(takeChanges(), ['default/web ends'])
})

test('AnnouncementIndex lists down sessions of reachable nodes and flags Services with only inactive status objects', () => {
  const { announcers } = createFixture()
  relist(
    announcers.createStatusStore('bgp'),
    buildStatus('one', 'web'),
    buildStatus('two', 'both'),
    buildStatus('three', 'web', {}, 'node-2'),
  )
  relist(announcers.createStatusStore('layer2'), buildStatus('four', 'both'))
  relist(
    announcers.sessions,
    buildSession('node-1', 'tor'),
    buildSession('node-2', 'tor'),
    buildSession('node-1', 'other'),
  )

  const inactive = ['web', 'both', 'gone'].filter(
    (name) => announcers.getDownSessions(`default/${name}`).hasOnlyInactiveStatuses,
  )
  assert.deepEqual([inactive, announcers.getDownSessions('default/gone').all.length], [['web'], 3])

  announcers.setLostNodes(new Set(['node-1']))
  assert.equal(announcers.getDownSessions('default/web').all.length, 1)
})

test('AnnouncementIndex counts the established and configured sessions of each BGPPeer', () => {
  const { announcers } = createFixture()
  const counts = () =>
    Object.fromEntries(
      [...announcers.getSessionCounts()].map(([peer, { up, configured }]) => [peer, `${up}/${configured}`]),
    )
  const [tor, other] = [buildSession('node-1', 'tor', 'Established'), buildSession('node-2', 'tor', 'Established')]
  const created = { metadata: { name: 'its status follows' } }
  relist(announcers.sessions, tor, other, buildSession('node-3', 'tor'), buildSession('node-1', 'spine'), created)
  assert.deepEqual(counts(), { tor: '2/3', spine: '0/1' })
  announcers.setLostNodes(new Set(['node-2']))
  assert.deepEqual(counts(), { tor: '1/3', spine: '0/1' })
  relist(announcers.sessions, tor)
  assert.deepEqual(counts(), { tor: '1/1' })
})

test('AnnouncementIndex follows changes to the peers of a ServiceBGPStatus and ignores one without a status', () => {
  const { announcers, takeChanges } = createFixture()
  const [bgp, sessions] = [announcers.createStatusStore('bgp'), announcers.sessions]
  relist(sessions, buildSession('node-1', 'tor'))
  relist(bgp, buildStatus('one', 'web'))
  for (const { names, changes } of [
    { names: ['spine'], changes: ['default/web begins'] },
    { names: ['spine', 'tor'], changes: [] },
    { names: ['tor'], changes: ['default/web ends'] },
    { names: [], changes: [] },
  ] as const) {
    const object = bgp.trim(buildStatus('one', 'web', withPeers(...names))) ?? assert.fail()
    assert.equal(bgp.apply(object), null)
    assert.deepEqual(takeChanges(), changes)
  }
  relist(bgp, buildStatus('two', 'db', { status: undefined }))
  assert.deepEqual(takeChanges(), [])
})

test('AnnouncementIndex updates each affected Service once when a BGP session goes down', () => {
  const { announcers, takeChanges } = createFixture()
  const [bgp, sessions] = [announcers.createStatusStore('bgp'), announcers.sessions]
  relist(
    bgp,
    ...Array.from({ length: 1000 }, (_, index) => buildStatus(`s${index}`, `web-${index}`, {}, `node-${index % 2}`)),
  )
  takeChanges()
  relist(sessions, buildSession('node-0', 'tor'))
  assert.equal(takeChanges().length, 500)
  relist(sessions, buildSession('node-0', 'tor'))
  relist(sessions, buildSession('node-0', 'tor'), buildSession('node-0', 'other'))
  assert.equal(takeChanges().length, 0)
})

test('AnnouncementIndex ignores the objects that a backup has restored without their status', () => {
  const { announcers } = createFixture()
  for (const protocol of ['layer2', 'bgp'] as const) {
    relist(announcers.createStatusStore(protocol), buildStatus('one', 'web', { status: undefined }))
  }
  assert.deepEqual(announcers.all(), new Map())
})
