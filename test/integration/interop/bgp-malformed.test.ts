// SPDX-License-Identifier: Apache-2.0
/** Tests the speaker against a peer that sends malformed BGP messages, alongside a well-behaved peer. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { suite, test } from 'node:test'
import { BgpFixture } from '../../framework/interop/bgp-fixture.ts'
import {
  buildAddressPool,
  buildBgpAdvertisement,
  buildBgpPeerManifest,
  buildNode,
  buildServiceWithEndpoint,
} from '../../framework/interop/bgp-manifest-builders.ts'
import { pollUntil, SLOW_POLLING } from '../../framework/netns/poll.ts'
import { run } from '../../framework/netns/run-command.ts'
import { getSandboxDirectory } from '../../framework/netns/sandbox.ts'
import type { RouterSessionState } from '../../framework/routers/router.ts'
import {
  type ExpectedSessionResult,
  GRACEFUL_RESTART_OPEN_HEX,
  MALFORMED_MESSAGE_CASES,
  type MalformedMessageCase,
  NODE_ADDRESS_HEX,
  NODE_ASN,
  ROUTER_ASN,
  VALID_OPEN_HEX,
} from './bgp-malformed-messages.ts'
import type { MalformedPeerOutcome, MalformedPeerScript } from './bgp-malformed-peer-process.ts'

const LAUNCHER = join(import.meta.dirname, '../../../bin/metallb')
const FIRST_PORT = 2000
/** Number of connection attempts to observe for a session that keeps failing, with growing backoff. */
const MIN_ATTEMPTS = 5

const fixture = await BgpFixture.build(['node', 'hostile', 'good'])
const scripts = MALFORMED_MESSAGE_CASES.map(buildScript)
assert.equal(
  Buffer.from(NODE_ADDRESS_HEX, 'hex').join('.'),
  fixture.ipv4('node'),
  "the test messages use the node's address",
)

function buildScript({ name, sent }: MalformedMessageCase, index: number): MalformedPeerScript {
  const open = isGraceful(sent) ? GRACEFUL_RESTART_OPEN_HEX : VALID_OPEN_HEX
  return { name, port: FIRST_PORT + index, open, bytes: '', ...sent }
}

function isGraceful(sent: MalformedMessageCase['sent']): boolean {
  return 'isGraceful' in sent
}

function buildHostilePeer({ sent }: MalformedMessageCase, index: number): ReturnType<typeof buildBgpPeerManifest> {
  const [peerPort, enableGracefulRestart] = [FIRST_PORT + index, isGraceful(sent)]
  const endpoint = { peerAddress: fixture.ipv4('hostile'), peerPort }
  return buildBgpPeerManifest(`hostile-${peerPort}`, {
    myASN: NODE_ASN,
    peerASN: ROUTER_ASN,
    enableGracefulRestart,
    ...endpoint,
  })
}

fixture.write('base', [
  buildNode('node', fixture.ipv4('node')),
  buildAddressPool(),
  buildBgpAdvertisement('all'),
  ...buildServiceWithEndpoint('web', ['198.51.100.1']),
  buildBgpPeerManifest('good', { myASN: NODE_ASN, peerASN: ROUTER_ASN, peerAddress: fixture.ipv4('good') }),
  ...MALFORMED_MESSAGE_CASES.map(buildHostilePeer),
])
const good = fixture.createRouter('bird', 'good')
const [nodeAddress, address] = [fixture.ipv4('node'), fixture.ipv4('good')]
const neighbor = { address: nodeAddress, localAddress: address, remoteAs: NODE_ASN, families: ['ipv4' as const] }
await good.start({ asn: ROUTER_ASN, routerId: address, neighbors: [neighbor] })
const command = [process.execPath, join(import.meta.dirname, 'bgp-malformed-peer-process.ts'), JSON.stringify(scripts)]
const hostile = fixture.start('hostile', 'hostile', command)
await hostile.waitForLog('ready', 20_000)
const speaker = await fixture.startSpeaker('node')
const runDirectory = join(getSandboxDirectory() ?? '', 'run-node')

/** Status that the speaker reports for the peer of one case. */
type PeerStatus = Readonly<{
  name: string
  state: string
  received: Readonly<{ announced: number; withdrawn: number }>
  counters: Readonly<{ updateErrors: number }>
  capabilities: Readonly<{ sent: readonly string[]; received: readonly string[] | null }>
}>

async function fetchPeerStatus(index: number): Promise<PeerStatus> {
  const args = [LAUNCHER, 'peers', `hostile-${FIRST_PORT + index}`, '-o', 'json', '--run-dir', runDirectory]
  const { peers }: { peers: readonly PeerStatus[] } = JSON.parse(await run(args))
  const [found] = peers
  assert(found, `the speaker has no peer for case ${index}`)
  return found
}

/** Returns all outcomes that the scripted peer has printed for one case so far. */
function listOutcomes(name: string): readonly MalformedPeerOutcome[] {
  const lines = fixture.readLog(hostile).split('\n').slice(0, -1)
  const outcomes = lines.flatMap((line): MalformedPeerOutcome[] => (line.startsWith('{') ? [JSON.parse(line)] : []))
  return outcomes.filter((outcome) => outcome.name === name)
}

/** Returns the result of a case's first connection, or undefined if there is none yet. */
function findFirstResult(name: string): ExpectedSessionResult | undefined {
  for (const outcome of listOutcomes(name)) {
    if (outcome.type === 'refreshed') return 'kept'
    if (outcome.type === 'notification') return [outcome.code, outcome.subcode]
  }
  return undefined
}

/** Waits for the session with the well-behaved peer and returns the time since which it is up. */
async function waitForGoodSession(): Promise<string> {
  const { upSince } = await pollUntil(findUpSession, () => good.describe(), SLOW_POLLING)
  return upSince
}

async function findUpSession(): Promise<RouterSessionState | undefined> {
  const session = await good.getSession(nodeAddress)
  return session.isUp ? session : undefined
}

/**
 * Backoffs of 0, 1, 2 and 4 s, less 25 % jitter and some slack. A loaded machine lengthens them and may record a
 * connection late.
 */
const MIN_BACKOFFS_MS = [0, 700, 1400, 2900]

await suite("the BGP speaker's handling of a peer that sends malformed messages", () => {
  for (const { name, expected } of MALFORMED_MESSAGE_CASES) {
    test(name, async () => {
      const found = await pollUntil(
        () => Promise.resolve(findFirstResult(name)),
        () => JSON.stringify(listOutcomes(name)),
        SLOW_POLLING,
      )
      assert.deepEqual(found, expected)
    })
  }

  test('received BGP prefixes that lack mandatory path attributes are treated as withdrawn', async () => {
    const withdrawn = new Map<string, number>()
    for (const [index, { name, sent }] of MALFORMED_MESSAGE_CASES.entries()) {
      if (!/prefixes without|^no (?:attributes|ORIGIN)/.test(name)) continue
      const status = await fetchPeerStatus(index)
      assert.deepEqual(
        [status.state, status.received.announced, status.counters.updateErrors],
        ['Established', 0, 1],
        name,
      )
      const restart = isGraceful(sent) ? /^graceful restart \(120 s, ipv4 preserved/ : /^graceful restart \(as helper\)/
      for (const side of [status.capabilities.sent, status.capabilities.received ?? []]) {
        assert.ok(
          side.some((capability) => restart.test(capability)),
          `${name}: ${side.join(', ')}`,
        )
      }
      withdrawn.set(name, status.received.withdrawn)
    }
    assert.deepEqual([...withdrawn.values()], [1, 1, 2, 2, 1], JSON.stringify([...withdrawn]))
  })

  test('the speaker backs off from failing peers and keeps its session with a well-behaved peer', async () => {
    const upSince = await waitForGoodSession()
    const failing = MALFORMED_MESSAGE_CASES.filter(({ expected }) => expected !== 'kept').map(({ name }) => name)
    const listAttempts = () => failing.map((name) => listOutcomes(name).filter(({ type }) => type === 'connected'))
    const hasEnoughAttempts = async () =>
      listAttempts().every(({ length }) => length >= MIN_ATTEMPTS) ? true : undefined
    await pollUntil(hasEnoughAttempts, () => JSON.stringify(listAttempts().map(({ length }) => length)), SLOW_POLLING)
    for (const connected of listAttempts()) {
      const gaps = connected.slice(1).map(({ atMs }, at) => atMs - (connected[at]?.atMs ?? 0))
      const hasBackedOff = MIN_BACKOFFS_MS.every((minMs, at) => (gaps[at] ?? 0) >= minMs)
      assert.ok(hasBackedOff, `connection attempts do not back off: ${gaps.join(', ')} ms`)
    }
    assert.match(speaker.describe(), / is running; /)
    assert.equal(await waitForGoodSession(), upSince)
    assert.deepEqual(
      (await good.listRoutes()).map(({ prefix }) => prefix),
      ['198.51.100.1/32'],
    )
  })
})
