// SPDX-License-Identifier: Apache-2.0
/**
 * Tests ARP, NDP, BFD and a failover with three speakers, a client and BIRD. arm64.test.ts bundles this file next to the
 * arm64 speaker and runs it as root on an emulated machine. The cases continue from each other.
 *
 * Emulation is many times slower than hardware, so both kinds of BFD run at an interval of 1 s instead of 100 ms (between
 * speakers) and 300 ms (with routers). These cases check behaviour, and say nothing about the speed of a failover.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, writeFileSync } from 'node:fs'
import { machine, tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { rankL2Candidates } from '../../src/plan/l2-election.ts'
import { buildBgpAdvertisement, buildBgpPeerManifest } from '../framework/interop/bgp-manifest-builders.ts'
import { FailoverFixture } from '../framework/netns/failover-fixture.ts'
import { eventually } from '../framework/netns/poll.ts'
import { BirdRouter } from '../framework/routers/bird.ts'

const IPV4 = '198.18.0.1'
const IPV6 = '2001:db8:1::1'
const OWNER = 'node-1'
const BFD_INTERVAL_MS = 1000
const ROUTER_ASN = 65_000
const SPEAKER_ASN = 65_001
const START_TIMEOUT_MS = 300_000
/** Far below the BGP hold time, so that only BFD can explain a withdrawn route. */
const TIMEOUT_MS = 90_000
const HOLD_TIME_S = 600

let fixture: FailoverFixture
let router: BirdRouter

before(async () => {
  assert.deepEqual([machine(), process.arch], ['aarch64', 'arm64'])
  const directory = mkdtempSync(join(tmpdir(), 'arm64-'))
  // Without its own probes, the memberlist cannot detect a failure, which leaves that to the BFD failure detector.
  const launcher = ['env', 'MEMBERLIST_PROBE_INTERVAL=0', `METALLB_NODE=${process.execPath}`]
  launcher.push(join(import.meta.dirname, 'metallb'))
  fixture = await FailoverFixture.build({ directory, launcher, addresses: [IPV4, IPV6], preferred: OWNER })
  await runOnClient('ip address add 198.18.0.200/24 dev eth0')
  await runOnClient('ip address add 2001:db8:1::200/64 dev eth0 nodad')
  await startRouter(directory)
  const secret = mkdtempSync(join(directory, 'secret-'))
  writeFileSync(join(secret, 'secretkey'), 'the key of the memberlist and of BFD between speakers')
  const flags = [`--l2-bfd-interval=${BFD_INTERVAL_MS}ms`, '--log-level=debug']
  for (const node of fixture.nodes) {
    await fixture.launch(node, { secret, flags }).waitForLog('"msg":"ready"', START_TIMEOUT_MS)
  }
})

after(async () => {
  await router.stop('SIGKILL')
  await fixture.tearDown()
})

test('only the elected speaker replies to ARP requests', async () => {
  await waitForValue(listArpResponders, [fixture.getMac(OWNER)])
})

test('only the elected speaker replies to neighbor solicitations', async () => {
  await waitForValue(listNdpResponders, [fixture.getMac(OWNER)])
})

test('each speaker has a BFD session with BIRD, and advertises the IPv4 address by BGP', async () => {
  await waitForValue(listBfdNeighbors, fixture.nodes.map(getAddress))
  await waitForValue(listNextHops, fixture.nodes.map(getAddress))
})

test('each speaker has an authenticated BFD session with both other speakers', async () => {
  for (const node of fixture.nodes) {
    await waitForValue(() => listLoggedNodes(node, 'speakerBfdUp'), listOtherNodes(node))
  }
})

test('when a node freezes, its addresses fail over, and BFD removes its route', async () => {
  for (const ip of [IPV4, IPV6]) {
    await runOnClient(`ip neighbor replace ${ip} lladdr ${fixture.getMac(OWNER)} dev eth0 nud stale`)
  }
  const survivors = listOtherNodes(OWNER)
  const listLostNodes = () => [...new Set(survivors.flatMap((node) => listLoggedNodes(node, 'speakerLost')))]
  assert.deepEqual(listLostNodes(), [])
  // A node whose kernel still answers would keep its addresses. No TCP connection closes, so BGP itself notices nothing.
  fixture.speaker(OWNER).signal('SIGSTOP')
  await fixture.partition([OWNER])
  const getSuccessorMac = (ip: string) =>
    fixture.getMac(rankL2Candidates({ candidates: survivors, ads: [], ip })[0] ?? '')
  // The client sends nothing meanwhile, so only gratuitous ARP and unsolicited advertisements can update its cache.
  for (const ip of [IPV4, IPV6]) await waitForValue(() => readNeighborCache(ip), [getSuccessorMac(ip)])
  await waitForValue(listArpResponders, [getSuccessorMac(IPV4)])
  await waitForValue(listNdpResponders, [getSuccessorMac(IPV6)])
  await waitForValue(listBfdNeighbors, survivors.map(getAddress))
  await waitForValue(listNextHops, survivors.map(getAddress))
})

test('a speaker that resumes takes its addresses back, and advertises its route again', async () => {
  await fixture.heal([OWNER])
  fixture.speaker(OWNER).signal('SIGCONT')
  await waitForValue(listArpResponders, [fixture.getMac(OWNER)])
  await waitForValue(listNdpResponders, [fixture.getMac(OWNER)])
  await waitForValue(listBfdNeighbors, fixture.nodes.map(getAddress))
  await waitForValue(listNextHops, fixture.nodes.map(getAddress))
})

/** Starts BIRD on the fixture's second client host, and writes the manifests with which the speakers peer with it. */
async function startRouter(directory: string): Promise<void> {
  const localAddress = getAddress('visitor')
  const profile = {
    apiVersion: 'metallb.io/v1beta1',
    kind: 'BFDProfile',
    metadata: { name: 'slow', namespace: 'metallb-system' },
    spec: { receiveInterval: BFD_INTERVAL_MS, transmitInterval: BFD_INTERVAL_MS },
  }
  const peer = { myASN: SPEAKER_ASN, peerASN: ROUTER_ASN, peerAddress: localAddress, holdTime: `${HOLD_TIME_S}s` }
  const items = [profile, buildBgpPeerManifest('bird', { ...peer, bfdProfile: 'slow' }), buildBgpAdvertisement('all')]
  writeFileSync(join(fixture.manifests, 'bgp.json'), JSON.stringify({ apiVersion: 'v1', kind: 'List', items }))
  router = new BirdRouter({ host: fixture.host('visitor'), directory, name: 'router' })
  const neighbors = fixture.nodes.map((node) => ({
    address: getAddress(node),
    localAddress,
    remoteAs: SPEAKER_ASN,
    families: ['ipv4'] as const,
    holdS: HOLD_TIME_S,
    isPassive: true,
    bfd: { intervalMs: BFD_INTERVAL_MS, multiplier: 3 },
  }))
  await router.start({ asn: ROUTER_ASN, routerId: localAddress, neighbors })
}

/** Waits until `read` returns the expected list. It polls once a second, because each process start is expensive here. */
async function waitForValue(read: () => string[] | Promise<string[]>, expected: readonly string[]): Promise<void> {
  await eventually(
    async () => {
      const actual = await read()
      const logs = fixture.nodes.map((node) => fixture.speaker(node).describe())
      assert.deepEqual(
        actual,
        expected,
        `expected [${expected.join()}], but found [${actual.join()}]\n${logs.join('\n')}`,
      )
    },
    { timeoutMs: TIMEOUT_MS, intervalMs: 1000 },
  )
}

/** Returns the output of a shell command on the client. */
async function runOnClient(line: string): Promise<string> {
  return await fixture.host('client').run(['sh', '-c', line])
}

/** Returns the distinct first groups of all matches, sorted. */
function extractAll(text: string, pattern: RegExp): string[] {
  return [...new Set([...text.matchAll(pattern)].map(([, value = '']) => value.toLowerCase()))].toSorted()
}

function getAddress(host: string): string {
  return fixture.host(host).config.address
}

function listOtherNodes(node: string): string[] {
  return fixture.nodes.filter((other) => other !== node)
}

/** Sends only broadcast requests, so that a second responder would show. arping fails if there is no reply. */
async function listArpResponders(): Promise<string[]> {
  return extractAll(await runOnClient(`arping -b -c 2 -I eth0 ${IPV4} || true`), /reply from \S+ \[(\S+)\]/g)
}

async function listNdpResponders(): Promise<string[]> {
  const output = await runOnClient(`ndisc6 --multiple --numeric --retry 1 ${IPV6} eth0 || true`)
  return extractAll(output, /Target link-layer address: (\S+)/g)
}

async function readNeighborCache(ip: string): Promise<string[]> {
  return extractAll(await runOnClient(`ip neighbor show ${ip}`), /lladdr (\S+)/g)
}

/** Returns the addresses with which BIRD has a BFD session in the state Up. */
async function listBfdNeighbors(): Promise<string[]> {
  return extractAll(await router.runCommand('show bfd sessions'), /^(\S+) +\S+ +Up /gm)
}

async function listNextHops(): Promise<string[]> {
  const routes = (await router.listRoutes()).filter(({ prefix }) => prefix === `${IPV4}/32`)
  return routes.flatMap(({ nextHops }) => nextHops).toSorted()
}

/** Returns the other nodes about which a speaker has logged an event. */
function listLoggedNodes(speaker: string, event: string): string[] {
  const lines = fixture.speaker(speaker).log.split('\n')
  return extractAll(lines.filter((line) => line.includes(`"event":"${event}"`)).join('\n'), /"node":"([^"]+)"/g)
}
