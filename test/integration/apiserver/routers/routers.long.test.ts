// SPDX-License-Identifier: Apache-2.0
/** Applies BGP configuration with kubectl, and checks the sessions and routes that FRR and BIRD see. */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import type { Manifest } from '../../../framework/apiserver/api-client.ts'
import { getNestedField } from '../../../framework/apiserver/nested-field.ts'
import {
  buildEndpointSlice,
  buildMetallbObject,
  buildPool,
  buildService,
} from '../../../framework/apiserver/object-builders.ts'
import { waitForObjects } from '../../../framework/apiserver/wait-for-objects.ts'
import { mention } from '../../../framework/mention.ts'
import { eventually, SLOW_POLLING, waitUntil } from '../../../framework/netns/poll.ts'
import {
  cutRouterLink,
  getBgpSessionId,
  getFrrNeighbor,
  listBgpSessionIds,
  listRoutes,
  snapshotSessions,
  waitForBfdSessions,
  waitForBgpSessions,
  waitForRoutes,
} from './routers-assertions.ts'
import { NODE_NAMES, RoutersFixture } from './routers-fixture.ts'
import {
  ADDRESSES,
  applyObjects,
  buildAdvertisement,
  buildPeer,
  CLUSTER_ASN,
  formatRoutes,
  NAMESPACE_ARGS,
  ROUTER_ASN,
  resetNetwork,
  SHOP_ADDRESS,
  startSpeakers,
} from './routers-setup.ts'

const METALLB_API_PATH = '/apis/metallb.io/v1beta1/namespaces/metallb-system'
const ALL_ROUTES = formatRoutes(NODE_NAMES)
/** The BFD detection time plus the time that a busy machine needs to query the router and read the log. */
const MAX_DETECTION_MS = 3000
let fixture: RoutersFixture

before(async () => {
  fixture = await RoutersFixture.start()
  await startSpeakers(fixture)
})
after(async () => await fixture.close())

const apply = (...objects: readonly Manifest[]) => applyObjects(fixture, ...objects)
const kubectl = (...args: readonly string[]) => fixture.cluster.kubectlOrFail(...args)

test('only the node that has the sourceAddress of a BGPPeer connects, and the others report no error', async () => {
  await resetNetwork(fixture, { 'router-3': {} })
  await apply(buildPeer('router-3', { sourceAddress: ADDRESSES['node-2'] }))
  await waitForRoutes(fixture, { 'router-3': formatRoutes(['node-2']) })
  for (const node of ['node-1', 'node-3'] as const) {
    await eventually(async () => {
      const [peer] = await fixture.getPeers(node)
      assert.deepEqual([peer?.dialBlocker?.reason, peer?.attempts], ['sourceAddressMissing', 0])
      const state = await fixture.cluster.client.get(`${METALLB_API_PATH}/configurationstates/speaker-${node}`)
      assert.equal(getNestedField(state, 'status', 'result'), 'Valid')
    })
  }
})

test('a v1beta1 BGPPeer sets the router ID and the hold time of its session', async () => {
  await resetNetwork(fixture, { 'router-1': { nodes: ['node-1'] } })
  await apply(buildPeer('router-1', { routerID: '203.0.113.77', holdTime: '24s', keepaliveTime: '8s' }, 'v1beta1'))
  await waitForRoutes(fixture, { 'router-1': formatRoutes(['node-1']) })
  assert.partialDeepStrictEqual(await getFrrNeighbor(fixture, 'router-1', 'node-1'), {
    remoteRouterId: '203.0.113.77',
    bgpTimerHoldTimeMsecs: 24_000,
    bgpTimerKeepAliveIntervalMsecs: 8000,
  })
})

test('BGP sessions follow the node labels, and the session of an unchanged node stays up', async () => {
  await resetNetwork(fixture, { 'router-1': {}, 'router-3': {} })
  await apply(
    buildPeer('router-1', { nodeSelectors: [{ matchLabels: { rack: 'east' } }] }),
    buildPeer('router-3', { nodeSelectors: [{ matchLabels: { rack: 'west' } }] }),
  )
  await kubectl('label', 'node', 'node-1', 'node-2', 'rack=east')
  await waitForRoutes(fixture, { 'router-1': formatRoutes(['node-1', 'node-2']), 'router-3': [] })
  assert.deepEqual(await fixture.getPeers('node-3'), [])
  const session = await getBgpSessionId(fixture, 'router-1', 'node-1')

  await kubectl('label', '--overwrite', 'node', 'node-2', 'node-3', 'rack=west')
  await waitForBgpSessions(fixture, { 'router-1': ['node-1'], 'router-3': ['node-2', 'node-3'] })
  await waitForRoutes(fixture, { 'router-1': formatRoutes(['node-1']), 'router-3': formatRoutes(['node-2', 'node-3']) })
  assert.equal(await getBgpSessionId(fixture, 'router-1', 'node-1'), session)
})

test('each BGPPeer has its own password, and changing one restarts only its sessions', async () => {
  await resetNetwork(fixture, { 'router-1': { password: 'walnut' }, 'router-3': { password: 'hazel' } })
  await apply(
    buildPeer('router-1', { passwordSecret: { name: 'uplink', key: 'password' } }),
    buildPeer('router-3', { password: 'hazel' }),
  )
  await kubectl('create', 'secret', 'generic', 'uplink', '--from-literal=password=walnut', ...NAMESPACE_ARGS)
  await waitForRoutes(fixture, { 'router-1': ALL_ROUTES, 'router-3': ALL_ROUTES })
  const birdSessions = await listBgpSessionIds(fixture, 'router-3')

  await kubectl('patch', 'secret', 'uplink', '-p', '{"stringData":{"password":"pecan"}}', ...NAMESPACE_ARGS)
  await waitForBgpSessions(fixture, { 'router-1': [] })
  await fixture.startRouter('router-1', { asn: ROUTER_ASN, remoteAs: CLUSTER_ASN, password: 'pecan' })
  await waitForRoutes(fixture, { 'router-1': ALL_ROUTES })
  assert.deepEqual(await listBgpSessionIds(fixture, 'router-3'), birdSessions)

  const frrSessions = await listBgpSessionIds(fixture, 'router-1')
  await apply(buildPeer('router-3', { password: 'mistyped' }))
  await waitForBgpSessions(fixture, { 'router-3': [] })
  await apply(buildPeer('router-3', { password: 'hazel' }))
  await waitForRoutes(fixture, { 'router-3': ALL_ROUTES })
  assert.deepEqual(await listBgpSessionIds(fixture, 'router-1'), frrSessions)
})

test('BGPAdvertisements decide which routes each router receives', async (t) => {
  await resetNetwork(fixture, { 'router-1': {}, 'router-3': {} })
  await apply(buildPeer('router-1'), buildPeer('router-3'))
  await waitForRoutes(fixture, { 'router-1': ALL_ROUTES, 'router-3': ALL_ROUTES })

  await t.test('a host name in peers is admitted and selects no router', async () => {
    await apply(buildAdvertisement('main', { peers: ['router-1.example.net'] }))
    await waitForRoutes(fixture, { 'router-1': [], 'router-3': [] })
  })

  await t.test('an aggregate and a longer AS path go only to the named peers', async () => {
    await apply(
      buildAdvertisement('main', { peers: ['router-1'], aggregationLength: 26 }),
      buildAdvertisement('extra', { peers: ['router-3'], asPrepend: { count: 1 } }),
    )
    await waitForRoutes(fixture, {
      'router-1': formatRoutes(NODE_NAMES, { prefix: '198.51.100.0/26' }),
      'router-3': formatRoutes(NODE_NAMES, { asPath: [CLUSTER_ASN, CLUSTER_ASN] }),
    })
  })

  await t.test('two advertisements of one route merge their communities, including aliases', async () => {
    await apply(
      buildMetallbObject('Community', 'scopes', { communities: [{ name: 'regional', value: '64510:7' }] }),
      buildAdvertisement('extra', { localPref: 20, peers: ['router-3'], communities: ['regional'] }),
      buildAdvertisement('main', { localPref: 20, communities: ['64496:3'] }),
    )
    await waitForRoutes(fixture, {
      'router-1': formatRoutes(NODE_NAMES, { communities: ['64496:3'] }),
      'router-3': formatRoutes(NODE_NAMES, { communities: ['64496:3', '64510:7'] }),
    })
  })

  await t.test('another localPref with serviceSelectors is admitted, and withdraws the selected Service', async () => {
    await apply(buildAdvertisement('extra', { localPref: 30, serviceSelectors: [{ matchLabels: { team: 'sales' } }] }))
    await kubectl('label', 'service', 'shop', 'team=sales')
    await waitForRoutes(fixture, { 'router-1': [], 'router-3': [] })
    assert.equal(await fixture.getSkipReason('node-1', 'shop'), 'conflictingAdvertisements')
  })

  await t.test('without the conflict, only the selected Service is advertised', async () => {
    await apply(buildEndpointSlice('wiki', NODE_NAMES), buildService('wiki', { loadBalancerIP: '198.51.100.9' }))
    await waitForRoutes(fixture, {
      'router-1': formatRoutes(NODE_NAMES, { prefix: '198.51.100.9/32', communities: ['64496:3'] }),
    })
    await kubectl('delete', 'bgpadvertisement', 'main', ...NAMESPACE_ARGS)
    await waitForRoutes(fixture, { 'router-1': ALL_ROUTES, 'router-3': ALL_ROUTES })
  })
})

test('the route of a Service with externalTrafficPolicy Local follows its endpoint', async () => {
  await resetNetwork(fixture, { 'router-3': {} })
  await apply(buildPeer('router-3'), buildService('shop', { externalTrafficPolicy: 'Local' }))
  for (const node of ['node-3', 'node-1'] as const) {
    await apply(buildEndpointSlice('shop', [node]))
    await waitForRoutes(fixture, { 'router-3': formatRoutes([node]) })
  }
})

test('an address with both kinds of advertisement has BGP routes and gets ARP replies', async () => {
  await resetNetwork(fixture, { 'router-3': {} })
  await apply(buildMetallbObject('L2Advertisement', 'link', {}), buildPeer('router-3'))
  await waitForRoutes(fixture, { 'router-3': ALL_ROUTES })
  const output = await eventually(() => fixture.host('client').run(['arping', '-c', '1', '-I', 'eth0', SHOP_ADDRESS]))
  assert.ok(
    NODE_NAMES.some((node) => output.toLowerCase().includes(fixture.host(node).config.mac)),
    output,
  )
})

test('a BGPPeer with a missing BFDProfile is admitted, and the last valid configuration stays in use', async () => {
  await resetNetwork(fixture, {})
  await apply(buildPeer('router-1', { bfdProfile: 'forgotten' }))
  await fixture.cluster.waitForConfigState('Invalid', 'BGPPeer router-1 spec.bfdProfile', 'forgotten')
  await apply(buildService('wiki'))
  assert.equal(await fixture.cluster.waitForAddress('wiki'), '198.51.100.2')
  await apply({ ...buildMetallbObject('BFDProfile', 'forgotten', {}), spec: undefined })
  await fixture.cluster.waitForConfigState('Valid')
})

const buildEchoProfile = (transmitInterval: number) =>
  buildMetallbObject('BFDProfile', 'echo', { transmitInterval, echoMode: true, echoInterval: 400 })

/** Asserts that the metrics of node-1 have this value for the sessions with router-1, and 1 for those with router-2. */
async function assertSessionMetrics(value: 0 | 1): Promise<void> {
  const { 'router-1': first, 'router-2': second } = ADDRESSES
  const bfd = await fixture.readPeerMetric('node-1', 'metallb_bfd_session_up')
  assert.deepEqual(bfd, { [first]: value, [second]: 1 })
  const bgp = await fixture.readPeerMetric('node-1', 'metallb_bgp_session_up')
  assert.deepEqual(bgp, { [`${first}:179`]: value, [`${second}:179`]: 1 })
}

test('BFD guards the BGP sessions with two routers', async (t) => {
  const bfd = { intervalMs: 250, multiplier: 4 }
  await resetNetwork(fixture, { 'router-1': { bfd }, 'router-2': { bfd } })
  await apply(
    buildPeer('router-1', { bfdProfile: 'plain' }),
    buildPeer('router-2', { bfdProfile: 'echo' }),
    buildMetallbObject('BFDProfile', 'plain', { transmitInterval: 250, receiveInterval: 250, detectMultiplier: 4 }),
    buildEchoProfile(500),
  )

  await t.test('the router sees the timers of the BFDProfile', async () => {
    await eventually(async () => {
      for (const session of await waitForBfdSessions(fixture, 'router-1', NODE_NAMES)) {
        assert.partialDeepStrictEqual(session, { 'remote-transmit-interval': 250, 'remote-detect-multiplier': 4 })
      }
    })
  })

  await t.test('the metrics show each session and the returned echo packets', async () => {
    await eventually(async () => {
      await assertSessionMetrics(1)
      const echoes = await fixture.readPeerMetric('node-1', 'metallb_bfd_echo_packet_input')
      assert.ok(Number(echoes[ADDRESSES['router-2']]) > 0)
    })
  })

  await t.test(
    'a cut link removes one route from one router until it is restored, and the speaker reports it',
    async () => {
      await waitForRoutes(fixture, { 'router-1': ALL_ROUTES, 'router-2': ALL_ROUTES })
      const speaker = fixture.speaker('node-1')
      const from = speaker.lines.length
      const cutMs = performance.now()
      const restoreLink = await cutRouterLink(fixture, 'router-1', 'node-1')
      try {
        await waitForRoutes(fixture, { 'router-1': formatRoutes(['node-2', 'node-3']) })
        const findLine = () => speaker.lines.slice(from).find(({ event }) => event === 'sessionDown')
        const line = await speaker.waitUntil(findLine, { what: 'the speaker did not log that the session is down' })
        assert.ok(performance.now() - cutMs < MAX_DETECTION_MS, `${performance.now() - cutMs} ms`)
        assert.match(line.msg, mention('BFD'))
        await assertSessionMetrics(0)
        assert.deepEqual(await listRoutes(fixture, 'router-2'), ALL_ROUTES)
      } finally {
        await restoreLink()
      }
      await waitForRoutes(fixture, { 'router-1': ALL_ROUTES })
    },
  )

  await t.test('the sessions stay up when a BFDProfile and a community change', async () => {
    await waitForBfdSessions(fixture, 'router-2', NODE_NAMES)
    const sessions = await listBgpSessionIds(fixture, 'router-2')
    const communities = ['64496:8']
    await apply(buildEchoProfile(700), buildAdvertisement('main', { communities }))
    await waitForRoutes(fixture, { 'router-2': formatRoutes(NODE_NAMES, { communities }) })
    await waitForBfdSessions(fixture, 'router-2', NODE_NAMES)
    assert.deepEqual(await listBgpSessionIds(fixture, 'router-2'), sessions)
  })
})

/** Connects all nodes to router-1 with a BFD detection time that outlasts a speaker's startup. Returns the BGPPeer. */
async function connectWithSlowBfd(fields: object = {}): Promise<Manifest> {
  await resetNetwork(fixture, { 'router-1': { bfd: { intervalMs: 2000, multiplier: 5 } } })
  const peer = buildPeer('router-1', { bfdProfile: 'slow', ...fields })
  await apply(buildMetallbObject('BFDProfile', 'slow', { detectMultiplier: 10 }), peer)
  await waitForBfdSessions(fixture, 'router-1', NODE_NAMES)
  await waitForRoutes(fixture, { 'router-1': ALL_ROUTES })
  return peer
}

test('with graceful restart and BFD, the router keeps the route of a speaker that is killed and restarted', async () => {
  await connectWithSlowBfd({ gracefulRestart: { enabled: true, restartTime: '75s' } })
  const { gracefulRestartInfo } = await getFrrNeighbor(fixture, 'router-1', 'node-1')
  assert.match(JSON.stringify(gracefulRestartInfo), /"receivedRestartTimer":75\b/)
  const session = await getBgpSessionId(fixture, 'router-1', 'node-1')
  await fixture.speaker('node-1').kill()
  const isRefreshed = async () => {
    const current = await getBgpSessionId(fixture, 'router-1', 'node-1')
    const routes = await fixture.router('router-1').listRoutes()
    assert.equal(routes.length, NODE_NAMES.length, 'no route is missing at any time')
    return current !== '' && current !== session && routes.every(({ stale }) => !stale)
  }
  await Promise.all([
    fixture.startSpeaker('node-1'),
    waitUntil(isRefreshed, 'a new session refreshes the route', SLOW_POLLING),
  ])
})

/** Waits until each speaker has exactly one established session, under this BGPPeer name. */
async function waitForSessionStates(peer: string): Promise<void> {
  const isUp = (state: unknown) =>
    getNestedField(state, 'status', 'bgpPeer') === peer &&
    getNestedField(state, 'status', 'bgpStatus') === 'Established'
  await waitForObjects(fixture.cluster.client, `${METALLB_API_PATH}/bgpsessionstates`, {
    holds: (all) => all.size === NODE_NAMES.length && all.values().every(isUp),
    what: `all sessions belong to ${peer}`,
  })
}

function markAsReplacement(object: Manifest, replaced: string): Manifest {
  return { ...object, metadata: { ...object.metadata, annotations: { 'metallb.io/replaces': replaced } } }
}

test('splitting a pool and renaming a BGPPeer with metallb.io/replaces causes no session reset and no UPDATE', async () => {
  const { cluster } = fixture
  const peer = await connectWithSlowBfd()
  await apply(buildAdvertisement('main', { peers: ['router-1'], ipAddressPools: ['public'] }))
  await waitForSessionStates('router-1')
  const sessions = await snapshotSessions(fixture, 'router-1')

  const pool = buildPool('single', `${SHOP_ADDRESS}/32`)
  const renamed = { ...peer, metadata: { ...peer.metadata, name: 'rack' } }
  await assert.rejects(apply(pool), mention('give single', 'metallb.io/replaces: public', 'poolOverlap'))
  await assert.rejects(apply(renamed), mention('give rack', 'metallb.io/replaces: router-1', 'peersShareAddress'))

  // Like a GitOps tool, apply first and prune later.
  await apply(markAsReplacement(pool, 'public'), markAsReplacement(renamed, 'router-1'))
  await eventually(async () => {
    const service = await cluster.client.get('/api/v1/namespaces/default/services/shop')
    assert.equal(getNestedField(service, 'metadata', 'annotations', 'metallb.io/ip-allocated-from-pool'), 'single')
  })
  await waitForSessionStates('rack')
  await apply(
    buildAdvertisement('main', { peers: ['rack'], ipAddressPools: ['single', 'rest'] }),
    markAsReplacement(buildPool('rest', '198.51.100.32/27'), 'public'),
  )
  await kubectl('delete', ...NAMESPACE_ARGS, 'ipaddresspool/public', 'bgppeer/router-1')
  await cluster.waitForAvailableAddresses({ single: 0, rest: 32 })
  assert.deepEqual(
    await snapshotSessions(fixture, 'router-1'),
    sessions,
    'the sessions are unchanged and no UPDATE was sent',
  )

  await apply(buildEndpointSlice('wiki', NODE_NAMES), buildService('wiki'))
  await waitForRoutes(fixture, {
    'router-1': [...ALL_ROUTES, ...formatRoutes(NODE_NAMES, { prefix: '198.51.100.32/32' })],
  })
  const oneMore = sessions.map((session) => session.replace(/\d+$/, (updates) => String(Number(updates) + 1)))
  assert.deepEqual(await snapshotSessions(fixture, 'router-1'), oneMore)
  await waitForBfdSessions(fixture, 'router-1', NODE_NAMES)
})
