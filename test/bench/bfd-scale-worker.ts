// SPDX-License-Identifier: Apache-2.0
/**
 * Runs one speaker with many BFD sessions to one FRR, each in a separate subnet on one of two links. Measures the
 * speaker's CPU time and the intervals at which its packets reach the router. Its argument is a `BfdScaleOptions` and it
 * prints a `BfdScaleResult`, both as JSON.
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
import { fetchSpeakerPeers } from '../framework/interop/bfd-fixture.ts'
import { buildAddressPool, buildBgpPeerManifest, buildNode } from '../framework/interop/bgp-manifest-builders.ts'
import { BfdTestbed, setRealTimePriority } from './bfd-testbed.ts'

export type BfdScaleOptions = Readonly<{ launcher: string; sessions: number; intervalMs: number; seconds: number }>

export type BfdScaleResult = Readonly<{
  /** CPU usage, where 1 is one full core. */
  cores: number
  /**
   * Intervals between received packets of a session in milliseconds, and the number outside the range of RFC 5880
   * §6.8.7.
   */
  intervals: Readonly<{ count: number; shortest: number; mean: number; longest: number; outOfRange: number }>
  downs: number
}>

/** Clock ticks per second in proc(5), which is the same on every Linux that Node.js supports. */
const TICKS_PER_SECOND = 100
/** Matches a line of `tcpdump -tt -i any`: timestamp in seconds, interface, direction and source address. */
const PACKET = /^(\d+\.\d+) \S+ +In +IP (\S+)\.\d+ > /

const { launcher, sessions, intervalMs, seconds }: BfdScaleOptions = JSON.parse(process.argv[2] ?? '')
const testbed = await BfdTestbed.build(['node', 'router'])
const { fixture } = testbed
const sessionAddresses = Array.from({ length: sessions }, (_, index) => ({
  name: `s-${index + 1}`,
  local: `10.7.${index + 1}.1`,
  remote: `10.7.${index + 1}.2`,
}))

/**
 * Two links are needed, because only a limited number of addresses per link is read, and that limit is below the
 * session count.
 */
const LINKS = ['eth0', 'second']

async function addAddresses(
  host: string,
  selectAddress: (session: (typeof sessionAddresses)[number]) => string,
): Promise<void> {
  const lines = sessionAddresses.map(
    (session, index) => `address add ${selectAddress(session)}/30 dev ${LINKS[index % 2]}`,
  )
  await fixture.host(host).run(['ip', '-batch', '-'], ['link set second up', ...lines].join('\n'))
}

await fixture
  .host('node')
  .run(['ip', 'link', 'add', 'second', 'type', 'veth', 'peer', 'name', 'second', 'netns', 'router'])
await Promise.all([
  addAddresses('node', (session) => session.local),
  addAddresses('router', (session) => session.remote),
])
fixture.write('all', [
  buildNode('node', fixture.ipv4('node')),
  buildAddressPool(),
  buildBfdProfile('quick', buildBfdTimers(intervalMs)),
  ...sessionAddresses.map((session) =>
    buildBgpPeerManifest(session.name, {
      myASN: NODE_ASN,
      peerASN: ROUTER_ASN,
      peerAddress: session.remote,
      bfdProfile: 'quick',
    }),
  ),
])
const neighbors = sessionAddresses.map((session) =>
  buildNodeNeighbor(
    { address: session.local, localAddress: session.remote },
    { bfd: buildRouterBfdConfig(intervalMs) },
  ),
)
await setRealTimePriority(await testbed.startRouter('frr', 'router', neighbors))
const speaker = await testbed.startSpeaker('node', { launcher, isRealTime: true })
await testbed.waitForAllSessionsUp('node', sessions)
await sleep(3000) // Wait for startup work to finish.

/** Returns the CPU time that the speaker has used so far, in seconds. */
function readCpuSeconds(): number {
  const stat = readFileSync(`/proc/${speaker.pid}/stat`, 'utf8')
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
  return (Number(fields[11]) + Number(fields[12])) / TICKS_PER_SECOND
}

async function capture(): Promise<string> {
  const filter = ['udp', 'port', '3784']
  const dump = fixture.start('router', 'dump', [
    'tcpdump',
    '-i',
    'any',
    '-Q',
    'in',
    '-n',
    '-tt',
    '-B',
    '8192',
    ...filter,
  ])
  await dump.waitForLog('listening on', 20_000)
  await sleep(seconds * 1000)
  dump.signal('SIGINT')
  await dump.waitForExit()
  return fixture.readLog(dump)
}

function parsePacketIntervals(text: string): readonly number[] {
  const last = new Map<string, number>()
  const intervalsMs: number[] = []
  for (const line of text.split('\n')) {
    const [, at = '', from = ''] = PACKET.exec(line) ?? []
    if (from === '') continue
    const before = last.get(from)
    const atMs = Number(at) * 1000
    if (before !== undefined) intervalsMs.push(atMs - before)
    last.set(from, atMs)
  }
  return intervalsMs
}

const downsBefore = await countDownEvents()
const [beforeS, startedMs] = [readCpuSeconds(), performance.now()]
// On a veth pair the sender also runs the receive path up to the socket, so do not capture packets while measuring CPU
// time.
await sleep(seconds * 1000)
const cores = ((readCpuSeconds() - beforeS) * 1000) / (performance.now() - startedMs)
const text = await capture()
const intervalsMs = parsePacketIntervals(text).toSorted((a, b) => a - b)
const result: BfdScaleResult = {
  cores,
  intervals: {
    count: intervalsMs.length,
    shortest: intervalsMs.at(0) ?? Number.NaN,
    mean: intervalsMs.reduce((sum, ms) => sum + ms, 0) / intervalsMs.length,
    longest: intervalsMs.at(-1) ?? Number.NaN,
    outOfRange: intervalsMs.filter((ms) => ms < 0.75 * intervalMs || ms > intervalMs).length,
  },
  downs: (await countDownEvents()) - downsBefore,
}
await testbed.finish(result)

async function countDownEvents(): Promise<number> {
  const { bfd } = await fetchSpeakerPeers('node')
  return bfd.reduce((sum, { downEvents }) => sum + downEvents, 0)
}
