// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the speaker next to a second BGP daemon on the node, such as that of a CNI plugin. The router is BIRD with
 * graceful restart, which gives the session to the last daemon that connects. Each case has its own node and router.
 * This file runs the first case, and bgp-conflict.long.test.ts runs the others.
 */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { pollUntil, SLOW_POLLING } from '../../framework/netns/poll.ts'
import { isTestVariant } from '../../framework/netns/test-variant.ts'
import { BirdRouter } from '../../framework/routers/bird.ts'
import type { TestRouter } from '../../framework/routers/router.ts'
import { NODE_ASN, ROUTER_ASN } from './bfd-config-builders.ts'
import { fetchSpeakerPeer, readPeerLogEntries, type SpeakerPeerStatus, waitForSpeakerPeer } from './bfd-fixture.ts'
import { BgpFixture } from './bgp-fixture.ts'
import {
  buildAddressPool,
  buildBgpAdvertisement,
  buildBgpPeerManifest,
  buildNode,
  buildServiceWithEndpoint,
} from './bgp-manifest-builders.ts'

const POD_NETWORK = '10.244.1.0/24'
const SERVICE_ROUTE = '198.51.100.1/32'
/** Long enough for the first two connection attempts of a speaker. */
const ATTEMPTS_MS = 1500

type Variant = Readonly<{
  title: string
  family?: 'ipv6' | 'link-local'
  /** The router opens the connection to the other daemon. By default the daemon opens it. */
  isDialledByRouter?: true
  routerPort?: number
  daemonPort?: number
  daemon?: 'gobgp'
}>

const ALL_VARIANTS: readonly Variant[] = [
  { title: 'BIRD has connected to the router' },
  { title: 'the router has connected to BIRD over IPv6', family: 'ipv6', isDialledByRouter: true },
  { title: 'BIRD has connected to a link-local address', family: 'link-local' },
  { title: 'BIRD has connected to a router on port 1179', routerPort: 1179 },
  { title: 'the router has connected to BIRD on port 2345', isDialledByRouter: true, daemonPort: 2345 },
  { title: 'the router has connected to GoBGP', isDialledByRouter: true, daemon: 'gobgp' },
]
const isAll = isTestVariant('all')
const VARIANTS = isAll ? ALL_VARIANTS.slice(1) : ALL_VARIANTS.slice(0, 1)
const PAIRS = [...VARIANTS.map((_, index) => `v${index}`), ...(isAll ? ['source', 'later', 'accept', 'restart'] : [])]
const fixture = await BgpFixture.build(PAIRS.flatMap((name) => [name, `${name}-r`]))

function createBird(host: string): BirdRouter {
  const bird = fixture.createRouter('bird', host)
  assert(bird instanceof BirdRouter)
  return bird
}

/** Returns a BIRD configuration with one BGP protocol per entry of `sessions`. */
function formatConfig(host: string, sessions: readonly string[], extraConfig = ''): string {
  const channel = 'graceful restart on; connect delay time 1; connect retry time 1; error wait time 1, 1;'
  const ipv4 = 'ipv4 { import all; export where source = RTS_STATIC; extended next hop on; };'
  const protocols = sessions.map((session) => `protocol bgp { ${session} ${channel} ${ipv4} }`)
  return [`router id ${fixture.ipv4(host)};`, 'protocol device {}', extraConfig, ...protocols].join('\n')
}

async function startDaemon(host: string, session: string): Promise<TestRouter> {
  const daemon = createBird(host)
  await daemon.startWithConfigText(
    formatConfig(host, [session], `protocol static { ipv4; route ${POD_NETWORK} blackhole; }`),
  )
  return daemon
}

async function startSpeaker(host: string, spec: object, flags: readonly string[] = []) {
  const manifests = fixture.getManifestDirectory(host)
  const tor = buildBgpPeerManifest('tor', {
    myASN: NODE_ASN,
    peerASN: ROUTER_ASN,
    dualStackAddressFamily: true,
    ...spec,
  })
  const objects = [
    buildNode(host, fixture.ipv4(host)),
    buildAddressPool(),
    buildBgpAdvertisement('all'),
    tor,
    ...buildServiceWithEndpoint('web', ['198.51.100.1']),
  ]
  fixture.write('all', objects, manifests)
  const speaker = await fixture.startSpeaker(host, { manifests, flags })
  return {
    speaker,
    waitFor: (isMet: (peer: SpeakerPeerStatus) => boolean) =>
      waitForSpeakerPeer({ host, name: 'tor', describeState: () => fixture.readLog(speaker) }, isMet),
  }
}

async function waitForRoute(router: TestRouter, prefix: string): Promise<void> {
  const hasRoute = async () => (await router.runCommand('show route')).includes(prefix) || undefined
  await pollUntil(hasRoute, () => `the router has no route to ${prefix}: ${router.describe()}`, SLOW_POLLING)
}

/** Returns the addresses and ports of a host's established TCP connections. */
async function listConnections(host: string): Promise<string[]> {
  const table = await fixture.host(host).run(['ss', '-Htn', 'state', 'established'])
  return table.split('\n').flatMap((line) => line.trim().split(/\s+/).slice(2))
}

async function findAddress(host: string, family: Variant['family']): Promise<string> {
  if (family !== 'link-local') return family === 'ipv6' ? fixture.ipv6(host) : fixture.ipv4(host)
  const command = ['ip', '-6', '-o', 'address', 'show', 'dev', 'eth0', 'scope', 'link', '-tentative']
  const read = async () => /fe80::[\da-f:]+/.exec(await fixture.host(host).run(command))?.[0]
  return await pollUntil(read, () => `${host} has no link-local address`, SLOW_POLLING)
}

const isHeldDown = ({ dialBlocker }: SpeakerPeerStatus) => dialBlocker?.reason === 'bgpSessionConflict'
const isEstablished = ({ state }: SpeakerPeerStatus) => state === 'Established'
const formatRouterSession = (neighbor: string) =>
  `local as ${ROUTER_ASN}; neighbor ${neighbor} as ${NODE_ASN}; passive on;`
const formatDaemonSession = (name: string) =>
  `local as ${NODE_ASN}; neighbor ${fixture.ipv4(`${name}-r`)} as ${ROUTER_ASN};`

async function runVariant(name: string, variant: Variant): Promise<void> {
  const { family, isDialledByRouter, routerPort = 179, daemonPort = 179 } = variant
  const [nodeAddress, routerAddress] = [await findAddress(name, family), await findAddress(`${name}-r`, family)]
  const scope = family === 'link-local' ? 'interface "eth0";' : ''
  const [routerRole, daemonRole] = isDialledByRouter ? ['', 'passive on;'] : ['passive on;', '']
  const router = createBird(`${name}-r`)
  const session = `local port ${routerPort} as ${ROUTER_ASN}; neighbor ${nodeAddress} port ${daemonPort} as ${NODE_ASN};`
  const radv = scope && 'protocol radv { ipv6; interface "eth0" { max ra interval 4; }; }'
  await router.startWithConfigText(formatConfig(`${name}-r`, [`${session} ${scope} ${routerRole}`], radv))
  let daemon: TestRouter
  if (variant.daemon === 'gobgp') {
    daemon = fixture.createRouter('gobgp', name)
    const neighbor = { address: routerAddress, localAddress: nodeAddress, remoteAs: ROUTER_ASN, isPassive: true }
    await daemon.start({ asn: NODE_ASN, routerId: nodeAddress, neighbors: [{ ...neighbor, families: ['ipv4'] }] })
    await daemon.runCommand(`global rib add ${POD_NETWORK}`)
  } else {
    const daemonProtocol = `local port ${daemonPort} as ${NODE_ASN}; neighbor ${routerAddress} port ${routerPort} as ${ROUTER_ASN};`
    daemon = await startDaemon(name, `${daemonProtocol} ${scope} ${daemonRole}`)
  }
  await waitForRoute(router, POD_NETWORK)
  const before = await listConnections(`${name}-r`)

  const peerSelector = family === 'link-local' ? { interface: 'eth0' } : { peerAddress: routerAddress }
  const { speaker, waitFor } = await startSpeaker(name, { ...peerSelector, peerPort: routerPort })
  await waitFor((entry) => isHeldDown(entry) || isEstablished(entry))
  await sleep(ATTEMPTS_MS)
  assert.deepEqual(await listConnections(`${name}-r`), before, 'the other daemon keeps its connection')
  assert((await router.runCommand('show route')).includes(POD_NETWORK))
  assert(isHeldDown(await fetchSpeakerPeer(name, 'tor')))
  const warnings = readPeerLogEntries(fixture, speaker, 'tor').filter(({ event }) => event === 'bgpSessionConflict')
  assert.equal(warnings.length, 1)
  assert.match(warnings[0]?.msg ?? '', /another process on this node has a BGP connection .* spec\.sourceAddress/)

  // MetalLB's FRR container ends like this during a migration.
  await daemon.stop('SIGKILL')
  await waitForRoute(router, SERVICE_ROUTE)
}

await suite("the speaker's behaviour when another BGP daemon on the node peers with the same router", {
  concurrency: 3,
}, () => {
  for (const [index, variant] of VARIANTS.entries()) {
    test(`the speaker does not connect while another daemon has a session with the router (${variant.title})`, () =>
      runVariant(`v${index}`, variant))
  }
  if (!isAll) return

  test('a separate sourceAddress gives both the speaker and another BGP daemon a session, even if that daemon listens on port 179', async () => {
    const sourceAddress = '192.168.1.201'
    await fixture.host('source').run(['ip', 'address', 'add', `${sourceAddress}/24`, 'dev', 'eth0'])
    const router = createBird('source-r')
    await router.startWithConfigText(
      formatConfig('source-r', [fixture.ipv4('source'), sourceAddress].map(formatRouterSession)),
    )
    await startDaemon('source', formatDaemonSession('source'))
    await waitForRoute(router, POD_NETWORK)
    const { waitFor } = await startSpeaker('source', { peerAddress: fixture.ipv4('source-r'), sourceAddress })
    await waitForRoute(router, SERVICE_ROUTE)
    assert.equal((await waitFor(isEstablished)).conflict, null)
    assert((await router.runCommand('show route')).includes(POD_NETWORK))
  })

  test("the speaker warns about another daemon's session that appears later, and keeps its own", async () => {
    const router = createBird('later-r')
    const speakerProtocol = `local port 1179 as ${ROUTER_ASN}; neighbor ${fixture.ipv4('later')} port 1179 as ${NODE_ASN}; passive on;`
    const daemonProtocol = `local as ${ROUTER_ASN}; neighbor ${fixture.ipv4('later')} as ${NODE_ASN};`
    await router.startWithConfigText(formatConfig('later-r', [speakerProtocol, daemonProtocol]))
    const { speaker, waitFor } = await startSpeaker('later', { peerAddress: fixture.ipv4('later-r'), peerPort: 1179 })
    await waitFor(isEstablished)
    const daemon = await startDaemon('later', `${formatDaemonSession('later')} passive on;`)
    const warned = await waitFor(({ conflict }) => typeof conflict === 'string')
    assert.deepEqual([warned.state, warned.dialBlocker, warned.flaps], ['Established', null, 0])
    assert(readPeerLogEntries(fixture, speaker, 'tor').some(({ event }) => event === 'bgpSessionConflict'))
    await daemon.stop()
    await waitFor(({ conflict }) => conflict === null)
  })

  test("a passive speaker accepts the router's connection only after the session of another BGP daemon on the node has ended", async () => {
    const router = createBird('accept-r')
    const dialling = `local port 1179 as ${ROUTER_ASN}; neighbor ${fixture.ipv4('accept')} port 1179 as ${NODE_ASN};`
    await router.startWithConfigText(formatConfig('accept-r', [formatRouterSession(fixture.ipv4('accept')), dialling]))
    const daemon = await startDaemon('accept', formatDaemonSession('accept'))
    await waitForRoute(router, POD_NETWORK)
    const spec = { peerAddress: fixture.ipv4('accept-r'), passive: true }
    const { waitFor } = await startSpeaker('accept', spec, ['--bgp-listen', ':1179'])
    await sleep(ATTEMPTS_MS)
    assert(isHeldDown(await waitFor((entry) => isHeldDown(entry) || isEstablished(entry))))
    await daemon.stop()
    await waitForRoute(router, SERVICE_ROUTE)
  })

  test("a killed speaker's lingering connection is not reported as a session conflict", async () => {
    const router = createBird('restart-r')
    await router.startWithConfigText(formatConfig('restart-r', [formatRouterSession(fixture.ipv4('restart'))]))
    const spec = { peerAddress: fixture.ipv4('restart-r'), enableGracefulRestart: true }
    const first = await startSpeaker('restart', spec)
    await waitForRoute(router, SERVICE_ROUTE)
    const [, oldEnd = ''] = await listConnections('restart-r')
    const rule = `add rule inet t c tcp sport ${oldEnd.split(':').at(-1)} drop`
    const chain = 'add table inet t; add chain inet t c { type filter hook input priority 0; }'
    await fixture.host('restart-r').run(['nft', `${chain}; ${rule}`])
    first.speaker.signal('SIGKILL')
    await first.speaker.waitForExit()
    const { speaker, waitFor } = await startSpeaker('restart', spec)
    await waitFor(isEstablished)
    assert.doesNotMatch(fixture.readLog(speaker), /bgpSessionConflict/)
  })
})
