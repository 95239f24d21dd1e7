// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../../test/sim/clock.ts'
import type { Watched } from '../../../bfd/watches.ts'
import type { Gossip, GossipListener, MemberView } from '../../../gossip/session.ts'
import { createLog } from '../../../lib/log.ts'
import type { SocketAddress } from '../../../lib/sockets.ts'
import { Ring } from './ring.ts'
import { decodeMetadata, encodeMetadata, type Metadata } from './ring-metadata.ts'
import type { WatchHooks } from './ring-watch.ts'

const DROPS = {
  truncated: 0,
  unknownType: 0,
  notMsgpack: 0,
  wrongField: 0,
  tooLarge: 0,
  badChecksum: 0,
  badCompression: 0,
  notDecrypted: 0,
  notEncrypted: 0,
  wrongLabel: 0,
}
const NEVER = new Promise<never>(() => {})
const METADATA: Metadata = {
  announces: true,
  version: '1',
  watchPort: 7947,
  start: '0123456789abcdef',
  gates: new Map(),
  lacking: new Set(),
  unplugged: new Set(),
  networks: [],
  mute: false,
  drained: false,
  unheard: false,
  macs: ['02:00:00:00:00:07'],
  mtu: 0,
}
const META = encodeMetadata(METADATA)
const PEER = at(2)

function at(host: number): SocketAddress {
  return { address: `10.0.0.${host}`, port: 7946 }
}

function member(name: string, host: number, fields: Partial<MemberView> = {}): MemberView {
  return { name, ...at(host), meta: META, state: 'alive', incarnation: 1, sinceMs: 0, ...fields }
}

/** Creates the speaker list of node `a` with a fake gossip session and fake BFD sessions, whose calls are recorded. */
async function rig({ watched = true } = {}) {
  const clock = new SimClock()
  const notes: string[] = []
  const lines: string[] = []
  const up = new Set<string>()
  const world = {
    members: [member('a', 1)],
    peers: [PEER] as readonly SocketAddress[],
    joining: Promise.resolve<number>(1),
    resyncing: Promise.resolve<boolean>(true),
    watching: [] as readonly Watched[],
    drops: DROPS,
    isNamesakeThere: false,
  }
  const note = (text: string) => notes.push(`${clock.monotonicMs()} ${text}`)
  const hooks: { gossip?: GossipListener; watch?: WatchHooks } = {}
  const gossip: Gossip = {
    local: at(1),
    isHidden: false,
    predecessor: null,
    appear: () => note('appear'),
    listen: (listener) => void (hooks.gossip = listener),
    members: () => world.members,
    answers: async () => true,
    join: (peers) => {
      note(`join ${peers.map(({ address }) => address).join()}`)
      return world.joining
    },
    setMeta: (meta) => note(`meta ${decodeMetadata(meta)?.watchPort}`),
    declareDead: (name) => note(`dead ${name}`),
    revokeRecentDeaths() {},
    resync: () => world.resyncing,
    replace: () => note('replace'),
    hasNamesakeAt: async () => world.isNamesakeThere,
    leave: async () => void note('leave'),
    close: () => note('close gossip'),
    counters: () => ({ drops: world.drops, sent: 0, received: 0, healthScore: 0, queued: 0 }),
  }
  const watches = {
    set: (wanted: readonly Watched[]) => void (world.watching = wanted),
    isUp: (name: string) => up.has(name),
    poll: () => false,
    stateOf: () => undefined,
    close: () => void note('close watch'),
  }
  const ring = await Ring.open({
    node: 'a',
    watchPort: 7947,
    start: 'fedcba9876543210',
    openGossip: async () => gossip,
    openWatches: (given) => {
      hooks.watch = given
      return watched ? watches : null
    },
    discovery: { peers: async () => world.peers },
    macOf: (address) => (address === member('d', 4).address ? '02:00:00:00:00:04' : null),
    clock,
    log: createLog('info', (line) => lines.push(line)),
    onRefuted: () => note('refuted'),
  })
  ring.onChange(() => note('change'))
  const take = () => notes.splice(0)
  const heard = (...members: readonly MemberView[]) => {
    world.members = [member('a', 1), ...members]
    for (const each of members) hooks.gossip?.onChange(each)
  }
  return { ring, clock, world, hooks, up, take, lines, heard }
}

test('SpeakerList.join resolves as soon as the peers respond', async () => {
  const { ring, clock, take } = await rig()
  await ring.join()
  assert.equal(clock.monotonicMs(), 0)
  assert.deepEqual(take(), ['0 join 10.0.0.2', '0 change'])
})

test('SpeakerList.join waits at most 2 s for unresponsive peers, and provides no view until then', async () => {
  const { ring, clock, world, take } = await rig()
  world.joining = NEVER
  const joined = ring.join()
  await clock.advance(1_999)
  assert.equal(ring.view(), null)
  await clock.advance(1)
  await joined
  assert.deepEqual([...(ring.view()?.speakers ?? [])], ['a'])
  assert.deepEqual(take(), ['0 join 10.0.0.2', '2000 change'])
})

test('SpeakerList retries an unresponsive peer with exponential backoff, up to once a minute', async () => {
  const { ring, clock, world, take } = await rig()
  world.joining = Promise.resolve(0)
  await ring.join()
  await clock.advance(200_000)
  const asked = take().flatMap((note) => (note.includes('join') ? [Number.parseInt(note, 10)] : []))
  assert.deepEqual(asked, [0, 500, 1500, 3500, 7500, 15_500, 30_500, 60_500, 120_500, 180_500])
})

test('SpeakerList skips joined members and resets the backoff after a successful join', async () => {
  const { ring, clock, world, take, heard } = await rig()
  world.peers = [at(2), at(3)]
  world.joining = Promise.resolve(0)
  await ring.join()
  await clock.advance(10_000)
  heard(member('b', 2))
  world.joining = Promise.resolve(1)
  await clock.advance(0)
  take()
  await clock.advance(6_000)
  assert.deepEqual(take(), ['15500 join 10.0.0.3'])
  heard(member('b', 2), member('c', 3))
  await clock.advance(120_000)
  assert.deepEqual(
    take().filter((note) => note.includes('join')),
    [],
  )
  heard(member('b', 2, { state: 'dead' }), member('c', 3))
  ring.seek()
  await clock.advance(0)
  assert.ok(take().some((note) => note.endsWith('join 10.0.0.2')))
})

test('SpeakerList joins many peers in batches, and skips those that an earlier batch reported', async () => {
  const { ring, clock, world, take, heard } = await rig()
  world.peers = Array.from({ length: 30 }, (_, peer) => at(peer + 2))
  const joining = Promise.withResolvers<number>()
  world.joining = joining.promise
  const joined = ring.join()
  await clock.advance(0)
  const few = take()[0]?.split(' ')[2]?.split(',') ?? []
  assert.equal(few.length, 8)
  const silent = world.peers.filter(({ address }) => !few.includes(address)).slice(0, 2)
  heard(...world.peers.filter((peer) => !silent.includes(peer)).map((peer, host) => member(`n${host}`, 0, peer)))
  world.joining = Promise.resolve(0)
  joining.resolve(8)
  await joined
  const asked = take().filter((note) => note.includes('join'))
  assert.deepEqual(asked, [`0 join ${silent.map(({ address }) => address).join()}`])
})

test('SpeakerList does not increase the join frequency after concurrent join rounds', async () => {
  const { ring, clock, world, take } = await rig()
  await ring.join()
  const joining = Promise.withResolvers<number>()
  world.joining = joining.promise
  for (let again = 0; again < 5; again++) ring.seek()
  await clock.advance(0)
  joining.resolve(1)
  world.joining = Promise.resolve(1)
  await clock.advance(0)
  take()
  await clock.advance(180_000)
  assert.equal(take().length, 3)
})

test('SpeakerList.joinMissing does nothing before the first join', async () => {
  const { ring, clock, take } = await rig()
  ring.seek()
  await clock.advance(10_000)
  assert.deepEqual(take(), [])
})

test('SpeakerList.updateMetadata gossips only when the metadata changes', async () => {
  const { ring, clock, take } = await rig()
  await ring.join()
  take()
  const own = { lacking: new Set(['eth1']), macs: ['02:00:00:00:00:01'], mute: false, mtu: 0 }
  ring.say(own)
  ring.say({ ...own, lacking: new Set(own.lacking) })
  ring.say({ gates: new Map() })
  await clock.advance(0)
  assert.deepEqual(take(), ['0 meta 7947', '0 change'])
  ring.say({ announces: true })
  ring.say({ announces: true })
  ring.say({ gates: new Map([['80/', 'passing']]) })
  await clock.advance(0)
  assert.deepEqual(
    take(),
    ['0 meta 7947', '0 meta 7947', '0 change'],
    'listeners must be notified once per event loop iteration',
  )
})

test('SpeakerList without BFD publishes port 0 and opens no BFD session', async () => {
  const { take, heard, world, ring, hooks } = await rig({ watched: false })
  assert.deepEqual(take(), ['0 meta 0'], 'no listener is registered yet')
  heard(member('b', 2))
  assert.deepEqual([world.watching, hooks.gossip?.hasProofOfLife('b'), ring.watchOf('b')], [[], false, null])
})

test('SpeakerList keeps BFD sessions to live, suspected and dead members, but not to those that left or have no BFD', async () => {
  const { heard, world, clock } = await rig()
  const bare = { meta: new Uint8Array(0) }
  heard(
    member('b', 2),
    member('c', 3, { state: 'suspect' }),
    member('d', 4, { state: 'dead' }),
    member('e', 5, { state: 'left' }),
    member('f', 6, bare),
  )
  await clock.advance(0)
  const watching = world.watching.map(({ name, address, port }) => `${name} ${address} ${port}`)
  assert.deepEqual(watching.toSorted(), ['b 10.0.0.2 7947', 'c 10.0.0.3 7947', 'd 10.0.0.4 7947'])
})

test('SpeakerList renews the BFD session of a restarted member and logs it as alive again', async () => {
  const { ring, heard, world, clock, lines } = await rig()
  await ring.join()
  const starts = ['0123456789abcdef', '0123456789abcdef', '0000000000000001']
  const watching: string[] = []
  for (const start of starts) {
    heard(member('b', 2, { meta: encodeMetadata({ ...METADATA, start }) }))
    await clock.advance(0)
    watching.push(...world.watching.map((watched) => watched.start))
  }
  assert.deepEqual(watching, starts)
  assert.equal(lines.filter((line) => line.includes('the speaker of node b is alive')).length, 2)
})

test('SpeakerList.view contains the live members, and the local node as announcing with its published metadata', async () => {
  const { ring, heard } = await rig()
  await ring.join()
  ring.say({ lacking: new Set(['eth9']), macs: [], mute: false, mtu: 0 })
  heard(member('b', 2), member('c', 3, { state: 'dead' }), member('d', 4, { meta: new Uint8Array(0) }))
  const view = ring.view()
  assert.deepEqual([...(view?.speakers ?? [])], ['a', 'b', 'd'])
  assert.equal(view?.interfaces.get('a')?.has('eth9'), false)
})

test('SpeakerList.hasMac recognizes the published MAC address of a dead member', async () => {
  const { ring, heard } = await rig()
  heard(member('b', 2, { state: 'dead' }))
  assert.deepEqual([ring.hasMac('02:00:00:00:00:07'), ring.hasMac('02:00:00:00:00:08')], [true, false])
})

test('SpeakerList.hasMac recognizes a MetalLB speaker through the neighbor table', async () => {
  const { ring, heard } = await rig()
  heard(member('d', 4, { meta: new Uint8Array(0) }))
  assert.deepEqual([ring.hasMac('02:00:00:00:00:04'), ring.hasMac('02:00:00:00:00:05')], [true, false])
})

test('SpeakerList declares a member dead when its BFD session is lost', async () => {
  const { hooks, take, lines } = await rig()
  hooks.watch?.onLost('b')
  assert.deepEqual(take(), ['0 dead b'])
  assert.match(lines.at(-1) ?? '', /node b has fallen silent/)
})

test('SpeakerList retries joining a dead member whose BFD session comes up until it responds', async () => {
  const { ring, hooks, take, heard, world, up, clock } = await rig()
  await ring.join()
  heard(member('b', 2, { state: 'dead' }))
  await clock.advance(0)
  take()
  world.joining = Promise.resolve(0)
  up.add('b')
  hooks.watch?.onUp('b')
  await clock.advance(1_500)
  world.joining = Promise.resolve(1)
  await clock.advance(5_000)
  const told = take().filter((note) => note.endsWith('join 10.0.0.2'))
  assert.ok(['0', '1000', '2000'].every((ms) => told.includes(`${ms} join 10.0.0.2`)))
  assert.ok(!told.some((note) => note.startsWith('3000')))
})

test('SpeakerList does not rejoin a live member whose BFD session comes up', async () => {
  const { ring, hooks, take, heard, up, clock } = await rig()
  await ring.join()
  heard(member('b', 2))
  await clock.advance(0)
  take()
  up.add('b')
  hooks.watch?.onUp('b')
  await clock.advance(5_000)
  assert.deepEqual(take(), [])
})

test('SpeakerList.leave closes BFD, broadcasts the leave, waits 500 ms plus time per Service, and ignores later updates', async () => {
  const { ring, clock, take, heard } = await rig()
  await ring.join()
  heard(member('b', 2))
  await clock.advance(0)
  take()
  let over = false
  const left = ring.leave(200).then(() => (over = true))
  await clock.advance(0)
  heard(member('b', 2, { state: 'dead' }))
  assert.deepEqual(take(), ['0 close watch', '0 leave'])
  await clock.advance(599)
  assert.equal(over, false)
  await clock.advance(1)
  await left
  await clock.advance(120_000)
  assert.deepEqual(take(), [], 'no join may be attempted after leaving')
})

const ALONE: [string, MemberView[]][] = [
  ['there is no peer', []],
  ['the only peer is dead', [member('b', 2, { state: 'dead' })]],
  ['the only peer is still starting', [member('b', 2, { meta: encodeMetadata({ ...METADATA, announces: false }) })]],
]
for (const [name, others] of ALONE) {
  test(`SpeakerList.leave skips the handover delay when ${name}`, async () => {
    const { ring, clock, heard } = await rig()
    await ring.join()
    heard(...others)
    await ring.leave(1)
    assert.equal(clock.monotonicMs(), 0)
  })
}

test('SpeakerList triggers a re-announcement after refuting a dead message, unless it is leaving', async () => {
  const { ring, take, hooks, lines } = await rig()
  await ring.join()
  take()
  hooks.gossip?.onAccused?.('b')
  assert.deepEqual(take(), ['0 refuted'])
  assert.match(lines.join(), /the speaker of node b took this one for dead/)
  await ring.leave(0)
  take()
  hooks.gossip?.onAccused?.('b')
  assert.deepEqual(take(), [])
})

test('SpeakerList.leave skips the handover delay before the first join', async () => {
  const { ring, clock } = await rig()
  await ring.leave(1)
  assert.equal(clock.monotonicMs(), 0)
})

test('SpeakerList.resync waits at most 2 s for a peer, and logs the timeout', async () => {
  const { ring, clock, world, heard, lines } = await rig()
  await ring.join()
  heard(member('b', 2))
  await ring.resync()
  assert.equal(clock.monotonicMs(), 0)
  world.resyncing = NEVER
  const resynced = ring.resync()
  await clock.advance(2_000)
  await resynced
  assert.match(lines.at(-1) ?? '', /no other speaker answers/)
})

test('SpeakerList.resync returns immediately before the first join or without live peers', async () => {
  const { ring, clock, world, heard } = await rig()
  world.resyncing = NEVER
  heard(member('b', 2))
  await ring.resync()
  heard(member('b', 2, { state: 'dead' }))
  await ring.join()
  await ring.resync()
  assert.equal(clock.monotonicMs(), 0)
})

test('SpeakerList warns once about undecryptable messages while peers do not respond', async () => {
  const { ring, clock, world, lines } = await rig()
  const told = () => lines.filter((line) => line.includes('otherRing')).length
  world.joining = Promise.resolve(0)
  await ring.join()
  await clock.advance(2_000)
  assert.equal(told(), 0)
  world.drops = { ...DROPS, notDecrypted: 1 }
  await clock.advance(10_000)
  world.drops = { ...DROPS, notDecrypted: 2 }
  await clock.advance(300_000)
  assert.equal(told(), 1)
})

test('SpeakerList.close closes BFD and gossip, and stops the join loop', async () => {
  const { ring, clock, world, take } = await rig()
  world.joining = Promise.resolve(0)
  await ring.join()
  take()
  ring.close()
  await clock.advance(120_000)
  assert.deepEqual(take(), ['0 close watch', '0 close gossip'])
})
