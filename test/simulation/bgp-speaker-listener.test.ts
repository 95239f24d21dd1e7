// SPDX-License-Identifier: Apache-2.0
/**
 * Tests incoming BGP connections in simulated time: which are accepted, which session gets them, and how the listeners
 * follow the configuration.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { BgpPeerConfig } from '../../src/bgp/peer-config.ts'
import {
  BGP_PORT,
  BgpSpeakerSimulation,
  buildPeerConfig,
  buildPeerRoutes,
  SimBgpNode,
  withDialBlocked,
} from '../framework/fake/bgp-speaker-fixture.ts'

const NODE = '10.0.0.1'
const OTHER = '10.0.0.2'
const PREFIX_A = '203.0.113.1/32'
const LISTEN_ADDRESS = { address: '0.0.0.0', port: BGP_PORT }

/** Creates two nodes to be peered. The second is in a different AS and initiates the connection. */
function createPeeredNodes() {
  const sim = new BgpSpeakerSimulation()
  const near = new SimBgpNode(sim, NODE)
  const far = new SimBgpNode(sim, OTHER)
  const buildFarConfig = (fields: object = {}): BgpPeerConfig =>
    withDialOptions(buildPeerConfig('near', NODE, { localAsn: 64_600, routerId: 2 }), fields)
  return { sim, near, far, buildFarConfig }
}

function withDialOptions(peerConfig: BgpPeerConfig, fields: object): BgpPeerConfig {
  const { dial } = peerConfig.transport
  return dial === null ? peerConfig : { ...peerConfig, transport: { dial: { ...dial, ...fields }, dialBlocker: null } }
}

test('BgpSpeaker never dials a passive peer, accepts its connection and advertises all routes', async () => {
  const { sim, near, far, buildFarConfig } = createPeeredNodes()
  near.speaker.set('a', buildPeerRoutes(['far'], PREFIX_A))
  near.speaker.configure([buildPeerConfig('far', OTHER, { passive: true })])
  await near.speaker.listen(LISTEN_ADDRESS)
  await sim.clock.advance(60_000)
  assert.deepEqual([near.sockets.dials.length, near.getPeerStatus('far').session.state], [0, 'Active'])
  far.speaker.configure([buildFarConfig()])
  await sim.waitUntil(
    () => near.isUp('far') && far.getPeerStatus('near').received.announced === 1,
    1000,
    'the peer has received the route',
  )
  const { session } = near.getPeerStatus('far')
  assert.deepEqual(
    [session.isAccepted, session.local, session.remote?.address],
    [true, { address: NODE, port: BGP_PORT }, OTHER],
  )
  assert.deepEqual(near.sockets.dials, [])
})

test('BgpSpeaker accepts no connections without a listener, and none from unconfigured addresses', async () => {
  const { sim, near, far, buildFarConfig } = createPeeredNodes()
  near.speaker.configure([buildPeerConfig('far', OTHER, { passive: true })])
  far.speaker.configure([buildFarConfig()])
  await sim.clock.advance(60_000)
  assert.equal(near.getPeerStatus('far').session.state, 'Active')
  near.speaker.configure([buildPeerConfig('somebody', '10.0.0.3', { passive: true })])
  await near.speaker.listen(LISTEN_ADDRESS)
  await sim.clock.advance(60_000)
  assert.deepEqual([far.getPeerStatus('near').session.counters.ups, near.events], [0, []])
  near.speaker.configure([buildPeerConfig('far', OTHER, { passive: true })])
  await sim.waitUntil(() => near.isUp('far'), 45_000, 'the connection is accepted')
})

test('two BGP speakers that both dial and listen keep one session and exchange routes', async () => {
  const { sim, near, far, buildFarConfig } = createPeeredNodes()
  await Promise.all([near.speaker.listen(LISTEN_ADDRESS), far.speaker.listen(LISTEN_ADDRESS)])
  near.speaker.set('a', buildPeerRoutes(['far'], PREFIX_A))
  far.speaker.set('a', buildPeerRoutes(['near'], PREFIX_A))
  near.speaker.configure([buildPeerConfig('far', OTHER)])
  far.speaker.configure([buildFarConfig()])
  const haveRoutes = () =>
    far.getPeerStatus('near').received.announced === 1 && near.getPeerStatus('far').received.announced === 1
  await sim.waitUntil(haveRoutes, 60_000, 'both sides have received the route')
  await sim.clock.advance(600_000)
  assert.deepEqual([near.listPeerEvents('far').at(-1), far.listPeerEvents('near').at(-1)], ['up', 'up'])
})

test('the BGP listener rejects a peer until the TCP MD5 passwords match', async () => {
  const { sim, near, far, buildFarConfig } = createPeeredNodes()
  await near.speaker.listen(LISTEN_ADDRESS)
  const buildNearConfig = (fields: object) => withDialOptions(buildPeerConfig('far', OTHER, { passive: true }), fields)
  near.speaker.configure([buildNearConfig({ md5: 'secret', minTtl: 255 })])
  assert.deepEqual([...near.sockets.peers], [[OTHER, { md5: 'secret', minTtl: 255 }]])
  far.speaker.configure([buildFarConfig({ md5: 'other' })])
  await sim.clock.advance(60_000)
  assert.equal(near.isUp('far'), false)
  assert.match(far.listPeerEvents('near')[0] ?? '', /^failed: .*no answer/)
  near.speaker.configure([buildNearConfig({ md5: 'other', minTtl: 255 })])
  await sim.waitUntil(() => near.isUp('far'), 60_000, 'the connection is accepted')
})

test("the BGP listener's peer allowlist is updated only when it changes, and omits blocked peers", async () => {
  const { near } = createPeeredNodes()
  const peerConfigs = [buildPeerConfig('far', OTHER), buildPeerConfig('more', '10.0.0.3')]
  near.speaker.configure(peerConfigs)
  await near.speaker.listen(LISTEN_ADDRESS)
  assert.deepEqual([[...near.sockets.peers.keys()], near.sockets.setPeersCalls], [[OTHER, '10.0.0.3'], 0])
  near.speaker.configure(peerConfigs.toReversed())
  assert.equal(near.sockets.setPeersCalls, 0)
  near.speaker.configure(peerConfigs.map((peerConfig, at) => (at === 0 ? withDialBlocked(peerConfig) : peerConfig)))
  assert.deepEqual([[...near.sockets.peers.keys()], near.sockets.setPeersCalls], [['10.0.0.3'], 1])
})

test('the BGP listener identifies a link-local peer by address and interface', async () => {
  const sim = new BgpSpeakerSimulation()
  const near = new SimBgpNode(sim, 'fe80::1')
  await near.speaker.listen({ address: '::', port: BGP_PORT })
  near.speaker.configure([
    buildPeerConfig('a', 'fe80::2%eth0', { passive: true }),
    withDialOptions(buildPeerConfig('b', 'fe80::3', { passive: true }), { device: 'eth1' }),
    withDialOptions(buildPeerConfig('c', 'fe80::4%eth2', { passive: true }), { device: 'eth2' }),
  ])
  assert.deepEqual([...near.sockets.listAllowedPeers()], ['fe80::2%eth0', 'fe80::4%eth2'])
  await new Promise((resolve) => setImmediate(resolve))
  assert.deepEqual([...near.sockets.listAllowedPeers('eth1')], ['fe80::3%eth1'])
})

test('BgpSpeaker keeps a separate listener for a VRF while the VRF has peers', async () => {
  const { sim, near } = createPeeredNodes()
  await near.speaker.listen(LISTEN_ADDRESS)
  await sim.clock.advance(1)
  assert.deepEqual(near.sockets.devices, [''])
  const inVrf = withDialOptions(buildPeerConfig('far', OTHER, { passive: true }), { device: 'red' })
  near.speaker.configure([inVrf, buildPeerConfig('plain', OTHER, { passive: true })])
  await sim.clock.advance(1)
  assert.deepEqual(near.sockets.devices, ['', 'red'])
  assert.deepEqual(
    [[...near.sockets.listAllowedPeers('red')], [...near.sockets.listAllowedPeers()]],
    [[OTHER], [OTHER]],
  )
  near.speaker.configure([])
  assert.deepEqual(near.sockets.devices, [''])
})

test('BgpSpeaker reports a missing VRF device once, retries, and listens when it appears', async () => {
  const { sim, near } = createPeeredNodes()
  near.sockets.missingDevices.add('red')
  await near.speaker.listen(LISTEN_ADDRESS)
  near.speaker.configure([withDialOptions(buildPeerConfig('far', OTHER, { passive: true }), { device: 'red' })])
  await sim.clock.advance(60_000)
  assert.deepEqual(
    near.errors.map(({ message }) => message),
    ['there is no device red'],
  )
  near.sockets.missingDevices.clear()
  await sim.clock.advance(5000)
  assert.deepEqual(near.sockets.devices, ['', 'red'])
})

test('BgpSpeaker reports each of two missing VRF devices once', async () => {
  const { sim, near } = createPeeredNodes()
  for (const device of ['blue', 'red']) near.sockets.missingDevices.add(device)
  await near.speaker.listen(LISTEN_ADDRESS)
  near.speaker.configure(
    ['blue', 'red'].map((device) => withDialOptions(buildPeerConfig(device, OTHER, { passive: true }), { device })),
  )
  await sim.clock.advance(60_000)
  assert.deepEqual(
    near.errors.map(({ message }) => message),
    ['there is no device blue', 'there is no device red'],
  )
})

test('a TCP MD5 password longer than 80 bytes blocks only its own peer on the BGP listener', async () => {
  const { sim, near, far, buildFarConfig } = createPeeredNodes()
  await near.speaker.listen(LISTEN_ADDRESS)
  const other = buildPeerConfig('other', '10.0.0.9', { passive: true })
  near.speaker.configure([
    withDialOptions(other, { md5: 'ü'.repeat(41) }),
    buildPeerConfig('far', OTHER, { passive: true }),
  ])
  assert.deepEqual([...near.sockets.listAllowedPeers()], [OTHER])
  far.speaker.configure([buildFarConfig()])
  await sim.waitUntil(() => near.isUp('far'), 1000, 'the connection is accepted')
  near.speaker.configure([
    withDialOptions(other, { md5: 'ü'.repeat(40) }),
    buildPeerConfig('far', OTHER, { passive: true }),
  ])
  assert.deepEqual([...near.sockets.listAllowedPeers()], ['10.0.0.9', OTHER])
  assert.deepEqual(
    near.errors.map(({ message }) => message),
    ['cannot accept connections from BGPPeer other: its password is 82 bytes long, but TCP MD5 allows at most 80'],
  )
})

test('BgpSpeaker.listen rejects with an OperationalError if binding fails, and can be retried', async () => {
  const { near } = createPeeredNodes()
  near.sockets.missingDevices.add('')
  await assert.rejects(near.speaker.listen(LISTEN_ADDRESS), { kind: { code: 'noAddress' } })
  near.sockets.missingDevices.clear()
  await near.speaker.listen(LISTEN_ADDRESS)
  assert.deepEqual(near.sockets.devices, [''])
})

for (const { signed, unsigned } of [
  { signed: 'a', unsigned: 'b' },
  { signed: 'b', unsigned: 'a' },
] as const) {
  test(`two BGP peers share an address and only ${signed} has a password: the listener requires it for both`, async () => {
    const { sim, near, far, buildFarConfig } = createPeeredNodes()
    await near.speaker.listen(LISTEN_ADDRESS)
    const secret = withDialOptions(buildPeerConfig(signed, OTHER, { passive: true }), { md5: 'secret', minTtl: 254 })
    near.speaker.configure([secret, buildPeerConfig(unsigned, OTHER, { passive: true })])
    assert.deepEqual([...near.sockets.peers.values()], [{ md5: 'secret', minTtl: 254 }])
    far.speaker.configure([buildFarConfig()])
    await sim.clock.advance(60_000)
    assert.deepEqual([near.isUp('a'), near.isUp('b')], [false, false])
    far.speaker.configure([buildFarConfig({ md5: 'secret' })])
    await sim.waitUntil(() => near.isUp(signed), 45_000, 'the session with the password is up')
    far.speaker.configure([buildFarConfig({ md5: 'secret' }), { ...buildFarConfig({ md5: 'secret' }), name: 'again' }])
    await sim.clock.advance(60_000)
    assert.equal(near.isUp(unsigned), false, 'a signed connection must not be given to the peer without a password')
  })
}

test('an incoming BGP connection goes to the first waiting session by name when two peers share an address', async () => {
  const { sim, near, far, buildFarConfig } = createPeeredNodes()
  await near.speaker.listen(LISTEN_ADDRESS)
  near.speaker.configure([
    buildPeerConfig('b', OTHER, { passive: true }),
    buildPeerConfig('a', OTHER, { passive: true }),
  ])
  far.speaker.configure([buildFarConfig()])
  await sim.waitUntil(() => near.isUp('a'), 1000, 'the first session is up')
  far.speaker.configure([buildFarConfig(), { ...buildFarConfig(), name: 'again' }])
  await sim.waitUntil(() => near.isUp('b'), 1000, 'the second session is up')
  assert.ok(near.isUp('a'))
})

test('the BGP listener uses the first password and the highest minimum TTL of peers that share an address', async () => {
  const { near } = createPeeredNodes()
  await near.speaker.listen(LISTEN_ADDRESS)
  const at = (name: string, dialOptions: object) =>
    withDialOptions(buildPeerConfig(name, OTHER, { passive: true }), dialOptions)
  near.speaker.configure([at('a', { md5: 'one' }), at('b', { minTtl: 255 }), at('c', { md5: 'two', minTtl: 254 })])
  assert.deepEqual([...near.sockets.peers], [[OTHER, { md5: 'one', minTtl: 255 }]])
  near.speaker.configure([at('a', {}), at('b', { minTtl: 254 }), at('c', { md5: 'two' })])
  assert.deepEqual([...near.sockets.peers], [[OTHER, { md5: 'two', minTtl: 254 }]])
})
