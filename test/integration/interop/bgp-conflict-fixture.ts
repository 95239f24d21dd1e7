// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the speaker next to a second BGP daemon on the node, such as that of a CNI plugin. The router is BIRD with
 * graceful restart, which gives the session to the last daemon that connects. Each case has its own node and router.
 */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { NODE_ASN, ROUTER_ASN } from '../../framework/interop/bfd-config-builders.ts'
import {
  fetchSpeakerPeer,
  readPeerLogEntries,
  type SpeakerPeerStatus,
  waitForSpeakerPeer,
} from '../../framework/interop/bfd-fixture.ts'
import type { BgpFixture } from '../../framework/interop/bgp-fixture.ts'
import {
  buildAddressPool,
  buildBgpAdvertisement,
  buildBgpPeerManifest,
  buildNode,
  buildServiceWithEndpoint,
} from '../../framework/interop/bgp-manifest-builders.ts'
import { mention } from '../../framework/mention.ts'
import { pollUntil, SLOW_POLLING } from '../../framework/netns/poll.ts'
import { BirdRouter } from '../../framework/routers/bird.ts'
import type { TestRouter } from '../../framework/routers/router.ts'

export const POD_NETWORK = '10.244.1.0/24'
export const SERVICE_ROUTE = '198.51.100.1/32'
/** Long enough for the first two connection attempts of a speaker. */
export const ATTEMPTS_MS = 1500

export type ConflictCase = Readonly<{
  family?: 'ipv6' | 'link-local'
  /** The router opens the connection to the other daemon. By default the daemon opens it. */
  isDialledByRouter?: true
  routerPort?: number
  daemonPort?: number
  daemon?: 'gobgp'
}>

export function createBird(fixture: BgpFixture, host: string): BirdRouter {
  const bird = fixture.createRouter('bird', host)
  assert(bird instanceof BirdRouter)
  return bird
}

/** Returns a BIRD configuration with one BGP protocol per entry of `sessions`. */
export function formatConfig(fixture: BgpFixture, host: string, sessions: readonly string[], extraConfig = ''): string {
  const channel = 'graceful restart on; connect delay time 1; connect retry time 1; error wait time 1, 1;'
  const ipv4 = 'ipv4 { import all; export where source = RTS_STATIC; extended next hop on; };'
  const protocols = sessions.map((session) => `protocol bgp { ${session} ${channel} ${ipv4} }`)
  return [`router id ${fixture.ipv4(host)};`, 'protocol device {}', extraConfig, ...protocols].join('\n')
}

export async function startDaemon(fixture: BgpFixture, host: string, session: string): Promise<TestRouter> {
  const daemon = createBird(fixture, host)
  await daemon.startWithConfigText(
    formatConfig(fixture, host, [session], `protocol static { ipv4; route ${POD_NETWORK} blackhole; }`),
  )
  return daemon
}

export async function startSpeaker(fixture: BgpFixture, host: string, spec: object, flags: readonly string[] = []) {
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

export async function waitForRoute(router: TestRouter, prefix: string): Promise<void> {
  const hasRoute = async () => (await router.runCommand('show route')).includes(prefix) || undefined
  await pollUntil(hasRoute, () => `the router has no route to ${prefix}: ${router.describe()}`, SLOW_POLLING)
}

/** Returns the addresses and ports of a host's established TCP connections. */
export async function listConnections(fixture: BgpFixture, host: string): Promise<string[]> {
  const table = await fixture.host(host).run(['ss', '-Htn', 'state', 'established'])
  return table.split('\n').flatMap((line) => line.trim().split(/\s+/).slice(2))
}

async function findAddress(fixture: BgpFixture, host: string, family: ConflictCase['family']): Promise<string> {
  if (family !== 'link-local') return family === 'ipv6' ? fixture.ipv6(host) : fixture.ipv4(host)
  const command = ['ip', '-6', '-o', 'address', 'show', 'dev', 'eth0', 'scope', 'link', '-tentative']
  const read = async () => /fe80::[\da-f:]+/.exec(await fixture.host(host).run(command))?.[0]
  return await pollUntil(read, () => `${host} has no link-local address`, SLOW_POLLING)
}

export const isHeldDown = ({ dialBlocker }: SpeakerPeerStatus) => dialBlocker?.reason === 'bgpSessionConflict'
export const isEstablished = ({ state }: SpeakerPeerStatus) => state === 'Established'

/** Asserts that the speaker on the host `name` connects to the router on `name-r` only after the other daemon ends. */
export async function assertSpeakerYields(fixture: BgpFixture, name: string, testCase: ConflictCase): Promise<void> {
  const { family, isDialledByRouter, routerPort = 179, daemonPort = 179 } = testCase
  const [nodeAddress, routerAddress] = [
    await findAddress(fixture, name, family),
    await findAddress(fixture, `${name}-r`, family),
  ]
  const scope = family === 'link-local' ? 'interface "eth0";' : ''
  const [routerRole, daemonRole] = isDialledByRouter ? ['', 'passive on;'] : ['passive on;', '']
  const router = createBird(fixture, `${name}-r`)
  const session = `local port ${routerPort} as ${ROUTER_ASN}; neighbor ${nodeAddress} port ${daemonPort} as ${NODE_ASN};`
  const radv = scope && 'protocol radv { ipv6; interface "eth0" { max ra interval 4; }; }'
  await router.startWithConfigText(formatConfig(fixture, `${name}-r`, [`${session} ${scope} ${routerRole}`], radv))
  let daemon: TestRouter
  if (testCase.daemon === 'gobgp') {
    daemon = fixture.createRouter('gobgp', name)
    const neighbor = { address: routerAddress, localAddress: nodeAddress, remoteAs: ROUTER_ASN, isPassive: true }
    await daemon.start({ asn: NODE_ASN, routerId: nodeAddress, neighbors: [{ ...neighbor, families: ['ipv4'] }] })
    await daemon.runCommand(`global rib add ${POD_NETWORK}`)
  } else {
    const daemonProtocol = `local port ${daemonPort} as ${NODE_ASN}; neighbor ${routerAddress} port ${routerPort} as ${ROUTER_ASN};`
    daemon = await startDaemon(fixture, name, `${daemonProtocol} ${scope} ${daemonRole}`)
  }
  await waitForRoute(router, POD_NETWORK)
  const before = await listConnections(fixture, `${name}-r`)

  const peerSelector = family === 'link-local' ? { interface: 'eth0' } : { peerAddress: routerAddress }
  const { speaker, waitFor } = await startSpeaker(fixture, name, { ...peerSelector, peerPort: routerPort })
  await waitFor((entry) => isHeldDown(entry) || isEstablished(entry))
  await sleep(ATTEMPTS_MS)
  assert.deepEqual(await listConnections(fixture, `${name}-r`), before, 'the other daemon keeps its connection')
  assert((await router.runCommand('show route')).includes(POD_NETWORK))
  assert(isHeldDown(await fetchSpeakerPeer(name, 'tor')))
  const warnings = readPeerLogEntries(fixture, speaker, 'tor').filter(({ event }) => event === 'bgpSessionConflict')
  assert.equal(warnings.length, 1)
  assert.match(warnings[0]?.msg ?? '', mention('another process', 'BGP connection', 'spec.sourceAddress'))

  // MetalLB's FRR container ends like this during a migration.
  await daemon.stop('SIGKILL')
  await waitForRoute(router, SERVICE_ROUTE)
}
