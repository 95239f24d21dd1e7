// SPDX-License-Identifier: Apache-2.0
/** Tests the detection of another daemon's BGP session in both directions, both IP families and on custom ports. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { NODE_ASN, ROUTER_ASN } from '../../framework/interop/bfd-config-builders.ts'
import { readPeerLogEntries } from '../../framework/interop/bfd-fixture.ts'
import { BgpFixture } from '../../framework/interop/bgp-fixture.ts'
import {
  ATTEMPTS_MS,
  assertSpeakerYields,
  type ConflictCase,
  createBird,
  formatConfig,
  isEstablished,
  isHeldDown,
  listConnections,
  POD_NETWORK,
  SERVICE_ROUTE,
  startDaemon,
  startSpeaker,
  waitForRoute,
} from './bgp-conflict-fixture.ts'

const CASES: readonly (ConflictCase & { title: string })[] = [
  { title: 'the router has connected to BIRD over IPv6', family: 'ipv6', isDialledByRouter: true },
  { title: 'BIRD has connected to a link-local address', family: 'link-local' },
  { title: 'BIRD has connected to a router on port 1179', routerPort: 1179 },
  { title: 'the router has connected to BIRD on port 2345', isDialledByRouter: true, daemonPort: 2345 },
  { title: 'the router has connected to GoBGP', isDialledByRouter: true, daemon: 'gobgp' },
]
const PAIRS = [...CASES.map((_, index) => `v${index}`), 'source', 'later', 'accept', 'restart']
const fixture = await BgpFixture.build(PAIRS.flatMap((name) => [name, `${name}-r`]))

const formatRouterSession = (neighbor: string) =>
  `local as ${ROUTER_ASN}; neighbor ${neighbor} as ${NODE_ASN}; passive on;`
const formatDaemonSession = (name: string) =>
  `local as ${NODE_ASN}; neighbor ${fixture.ipv4(`${name}-r`)} as ${ROUTER_ASN};`

await suite("the speaker's behaviour when another BGP daemon on the node peers with the same router", {
  concurrency: 3,
}, () => {
  for (const [index, testCase] of CASES.entries()) {
    test(`the speaker does not connect while another daemon has a session with the router (${testCase.title})`, () =>
      assertSpeakerYields(fixture, `v${index}`, testCase))
  }

  test('a separate sourceAddress gives both the speaker and another BGP daemon a session, even if that daemon listens on port 179', async () => {
    const sourceAddress = '192.168.1.201'
    await fixture.host('source').run(['ip', 'address', 'add', `${sourceAddress}/24`, 'dev', 'eth0'])
    const router = createBird(fixture, 'source-r')
    await router.startWithConfigText(
      formatConfig(fixture, 'source-r', [fixture.ipv4('source'), sourceAddress].map(formatRouterSession)),
    )
    await startDaemon(fixture, 'source', formatDaemonSession('source'))
    await waitForRoute(router, POD_NETWORK)
    const { waitFor } = await startSpeaker(fixture, 'source', { peerAddress: fixture.ipv4('source-r'), sourceAddress })
    await waitForRoute(router, SERVICE_ROUTE)
    assert.equal((await waitFor(isEstablished)).conflict, null)
    assert((await router.runCommand('show route')).includes(POD_NETWORK))
  })

  test("the speaker warns about another daemon's session that appears later, and keeps its own", async () => {
    const router = createBird(fixture, 'later-r')
    const speakerProtocol = `local port 1179 as ${ROUTER_ASN}; neighbor ${fixture.ipv4('later')} port 1179 as ${NODE_ASN}; passive on;`
    const daemonProtocol = `local as ${ROUTER_ASN}; neighbor ${fixture.ipv4('later')} as ${NODE_ASN};`
    await router.startWithConfigText(formatConfig(fixture, 'later-r', [speakerProtocol, daemonProtocol]))
    const { speaker, waitFor } = await startSpeaker(fixture, 'later', {
      peerAddress: fixture.ipv4('later-r'),
      peerPort: 1179,
    })
    await waitFor(isEstablished)
    const daemon = await startDaemon(fixture, 'later', `${formatDaemonSession('later')} passive on;`)
    const warned = await waitFor(({ conflict }) => typeof conflict === 'string')
    assert.deepEqual([warned.state, warned.dialBlocker, warned.flaps], ['Established', null, 0])
    assert(readPeerLogEntries(fixture, speaker, 'tor').some(({ event }) => event === 'bgpSessionConflict'))
    await daemon.stop()
    await waitFor(({ conflict }) => conflict === null)
  })

  test("a passive speaker accepts the router's connection only after the session of another BGP daemon on the node has ended", async () => {
    const router = createBird(fixture, 'accept-r')
    const dialling = `local port 1179 as ${ROUTER_ASN}; neighbor ${fixture.ipv4('accept')} port 1179 as ${NODE_ASN};`
    await router.startWithConfigText(
      formatConfig(fixture, 'accept-r', [formatRouterSession(fixture.ipv4('accept')), dialling]),
    )
    const daemon = await startDaemon(fixture, 'accept', formatDaemonSession('accept'))
    await waitForRoute(router, POD_NETWORK)
    const spec = { peerAddress: fixture.ipv4('accept-r'), passive: true }
    const { waitFor } = await startSpeaker(fixture, 'accept', spec, ['--bgp-listen', ':1179'])
    await sleep(ATTEMPTS_MS)
    assert(isHeldDown(await waitFor((entry) => isHeldDown(entry) || isEstablished(entry))))
    await daemon.stop()
    await waitForRoute(router, SERVICE_ROUTE)
  })

  test("a killed speaker's lingering connection is not reported as a session conflict", async () => {
    const router = createBird(fixture, 'restart-r')
    await router.startWithConfigText(formatConfig(fixture, 'restart-r', [formatRouterSession(fixture.ipv4('restart'))]))
    const spec = { peerAddress: fixture.ipv4('restart-r'), enableGracefulRestart: true }
    const first = await startSpeaker(fixture, 'restart', spec)
    await waitForRoute(router, SERVICE_ROUTE)
    const [, oldEnd = ''] = await listConnections(fixture, 'restart-r')
    const rule = `add rule inet t c tcp sport ${oldEnd.split(':').at(-1)} drop`
    const chain = 'add table inet t; add chain inet t c { type filter hook input priority 0; }'
    await fixture.host('restart-r').run(['nft', `${chain}; ${rule}`])
    first.speaker.signal('SIGKILL')
    await first.speaker.waitForExit()
    const { speaker, waitFor } = await startSpeaker(fixture, 'restart', spec)
    await waitFor(isEstablished)
    assert.doesNotMatch(fixture.readLog(speaker), /bgpSessionConflict/)
  })
})
