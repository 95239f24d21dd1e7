// SPDX-License-Identifier: Apache-2.0
/**
 * Repeatedly disconnects one of four routers (two FRR, two BIRD). Measures the time until the speaker has closed its
 * session and until the route is gone from the router's kernel. Its argument is a `BfdDetectionOptions` and it prints a `BfdDetectionResult`,
 * both as JSON.
 */
import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import {
  buildBfdProfile,
  buildBfdTimers,
  buildNodeNeighbor,
  buildRouterBfdConfig,
  NODE_ASN,
  ROUTER_ASN,
} from '../framework/interop/bfd-config-builders.ts'
import {
  fetchSpeakerPeer,
  fetchSpeakerPeers,
  isBgpAndBfdUp,
  readPeerLogEntries,
  type SpeakerLogEntry,
  waitForLogEvent,
} from '../framework/interop/bfd-fixture.ts'
import {
  buildAddressPool,
  buildBgpAdvertisement,
  buildBgpPeerManifest,
  buildNode,
  buildServiceWithEndpoint,
} from '../framework/interop/bgp-manifest-builders.ts'
import type { LoggedProcess } from '../framework/netns/logged-process.ts'
import { pollUntil, SLOW_POLLING } from '../framework/netns/poll.ts'
import type { RouterKind, TestRouter } from '../framework/routers/router.ts'
import { BfdTestbed } from './bfd-testbed.ts'

export type BfdDetectionOptions = Readonly<{ launcher: string; rounds: number; intervalMs: number }>
/** Failure detection times in milliseconds, one per round, at the speaker and at the router. */
export type DetectionTimes = Readonly<{ speaker: readonly number[]; router: readonly number[] }>
export type BfdDetectionResult = Readonly<{
  /** The router's link goes down, which its kernel detects immediately. */
  link: DetectionTimes
  /** All packets are dropped while the links stay up, which only BFD detects in time. */
  silence: DetectionTimes
}>

const ROUTERS: readonly (readonly [string, RouterKind])[] = [
  ['frr-1', 'frr'],
  ['bird-1', 'bird'],
  ['frr-2', 'frr'],
  ['bird-2', 'bird'],
]
const ADDRESS = '198.51.100.1'
const BIRD_KERNEL_EXPORT = ['protocol kernel {', '  ipv4 { export all; };', '}']
/** The address in the format of /proc/net/route. */
const ADDRESS_HEX = ADDRESS.split('.')
  .toReversed()
  .map((part) => Number(part).toString(16).padStart(2, '0'))
  .join('')
  .toUpperCase()

const { launcher, rounds, intervalMs }: BfdDetectionOptions = JSON.parse(process.argv[2] ?? '')
const testbed = await BfdTestbed.build(['node', ...ROUTERS.map(([name]) => name)])
const { fixture } = testbed
/**
 * One process in each router's network namespace, so that its routes can be read from /proc without spawning a command.
 */
const namespaceProcesses = new Map<string, LoggedProcess>()

async function startRouter([name, kind]: readonly [string, RouterKind]): Promise<TestRouter> {
  namespaceProcesses.set(name, fixture.start(name, `routes-${name}`, ['sleep', 'infinity']))
  const addresses = { address: fixture.ipv4('node'), localAddress: fixture.ipv4(name) }
  return await testbed.startRouter(
    kind,
    name,
    [buildNodeNeighbor(addresses, { bfd: buildRouterBfdConfig(intervalMs) })],
    kind === 'bird' ? BIRD_KERNEL_EXPORT : [],
  )
}

fixture.write('all', [
  buildNode('node', fixture.ipv4('node')),
  buildAddressPool(),
  buildBgpAdvertisement('all'),
  ...buildServiceWithEndpoint('web', [ADDRESS]),
  buildBfdProfile('quick', buildBfdTimers(intervalMs)),
  ...ROUTERS.map(([name]) =>
    buildBgpPeerManifest(name, {
      myASN: NODE_ASN,
      peerASN: ROUTER_ASN,
      peerAddress: fixture.ipv4(name),
      bfdProfile: 'quick',
    }),
  ),
])
await Promise.all(ROUTERS.map(startRouter))
const speaker = await testbed.startSpeaker('node', { launcher, isRealTime: true })

function hasRoute(name: string): boolean {
  const routes = readFileSync(`/proc/${namespaceProcesses.get(name)?.pid}/net/route`, 'utf8')
  return routes.split('\n').some((line) => line.split('\t')[1] === ADDRESS_HEX)
}

async function isReady(name: string): Promise<true | undefined> {
  const before = await fetchSpeakerPeer('node', name)
  if (!isBgpAndBfdUp(before) || !hasRoute(name)) return undefined
  // Right after BGP comes up, missing packets may mean that the router is replacing its BFD session, so detection takes
  // longer.
  await sleep(2 * intervalMs)
  const now = await fetchSpeakerPeer('node', name)
  return isBgpAndBfdUp(now) && now.bfd?.counters.controlIn !== before.bfd?.counters.controlIn ? true : undefined
}

/** Functions that disconnect and reconnect a router. Each returns the time just before the change. */
type LinkFailure = Readonly<{ disconnect: (name: string) => number; reconnect: (name: string) => number }>

const LINK_FAILURES: Readonly<Record<keyof BfdDetectionResult, LinkFailure>> = {
  link: {
    disconnect: (name) => testbed.setLinkState([name], 'down'),
    reconnect: (name) => testbed.setLinkState([name], 'up'),
  },
  silence: {
    disconnect: (name) => testbed.setBridgePortState(name, 'disabled'),
    reconnect: (name) => testbed.setBridgePortState(name, 'forwarding'),
  },
}

async function measureDetection({ disconnect, reconnect }: LinkFailure): Promise<DetectionTimes> {
  const times: { speaker: number[]; router: number[] } = { speaker: [], router: [] }
  for (let round = 0; round < rounds; round++) {
    const [name] = ROUTERS[round % ROUTERS.length] ?? ['']
    await pollUntil(
      () => isReady(name),
      async () => `${name} is not ready: ${JSON.stringify([hasRoute(name), (await fetchSpeakerPeers('node')).peers])}`,
      { ...SLOW_POLLING, timeoutMs: 60_000 },
    )
    const atMs = disconnect(name)
    await pollUntil(
      () => (hasRoute(name) ? undefined : true),
      () => `${name} keeps the route`,
    )
    times.router.push(Date.now() - atMs)
    const readEvents = (): readonly SpeakerLogEntry[] => readPeerLogEntries(fixture, speaker, name)
    times.speaker.push((await waitForLogEvent(readEvents, 'sessionDown', atMs)).atMs - atMs)
    reconnect(name)
  }
  return times
}

const link = await measureDetection(LINK_FAILURES.link)
const blackhole = await measureDetection(LINK_FAILURES.silence)
await testbed.finish({ link, silence: blackhole } satisfies BfdDetectionResult)
