// SPDX-License-Identifier: Apache-2.0
/**
 * Tests `metallb controller` and `metallb speaker` as users start them. speaker.test.ts runs this file in a network
 * namespace.
 */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { afterEach, test } from 'node:test'
import { BROADCAST_MAC, decode, encode, gratuitous } from '../../src/l2/arp.ts'
import { decode as decodeNdp } from '../../src/l2/ndp.ts'
import * as objects from '../interop/bgp-objects.ts'
import { enableIpv6, ip, makeWire, sleep, Tap, until } from './wire-namespace.ts'

const ROOT = join(import.meta.dirname, '../..')
const METALLB = join(ROOT, 'bin/metallb')
/** The first address of the pool in examples/basics, 192.168.1.240. */
const VIP = 0xc0a8_01f0
const STATION = '02:00:00:00:00:ff'
const REQUEST = encode({ ...gratuitous('request', VIP, STATION), destination: BROADCAST_MAC, senderIp: 0xc0a8_0109 })

const cleanUps: (() => unknown)[] = []
afterEach(async () => {
  for (const cleanUp of cleanUps.splice(0).toReversed()) await cleanUp()
})

class Program {
  readonly process: ChildProcess
  readonly lines: string[] = []

  /** Starts `metallb` with the arguments. `wrapper` is an optional command prefix to run it with. */
  constructor(args: readonly string[], within: readonly string[] = []) {
    const runDirectory = mkdtempSync(join(tmpdir(), 'metallb-run-'))
    cleanUps.push(() => rmSync(runDirectory, { recursive: true, force: true }))
    const [program, ...rest] = [...within, METALLB, ...args, '--run-dir', runDirectory]
    const child = spawn(program, rest, { stdio: ['ignore', 'pipe', 'inherit'] })
    this.process = child
    createInterface({ input: child.stdout }).on('line', (line) => this.lines.push(line))
    cleanUps.push(() => child.kill('SIGKILL'))
  }

  async says(text: string): Promise<void> {
    await until(() => this.lines.some((line) => line.includes(text)), `'${text}' in the log`, 10_000)
  }
}

/** Starts a controller and the speaker that owns the address, on a veth pair with a tap at the far end. */
async function start() {
  makeWire('near', 'far')
  ip('link', 'set', 'far', 'arp', 'off') // NOARP keeps the speaker from using the tap's end as a node interface.
  cleanUps.push(() => ip('link', 'del', 'near'))
  const directory = mkdtempSync(join(tmpdir(), 'metallb-speaker-'))
  cleanUps.push(() => rmSync(directory, { recursive: true, force: true }))
  cpSync(join(ROOT, 'examples/basics'), directory, { recursive: true })
  const controller = new Program(['controller', '--manifests', directory])
  await until(() => existsSync(join(directory, '.status/services/default.nginx-service.json')), 'the address', 10_000)
  const nodes = ['node-1', 'node-2', 'node-3']
  const speakers = nodes.map((node) => new Program(speakerOf(directory, node)))
  await Promise.all(speakers.map((one) => one.says('"ready"')))
  const owners = speakers.filter((one) => one.lines.some((line) => line.includes('serviceAnnounced')))
  assert.equal(owners.length, 1, 'one node owns the address')
  for (const other of speakers) if (other !== owners[0]) other.process.kill('SIGKILL')
  const tap = new Tap('far')
  cleanUps.push(() => tap.close())
  await tap.ready
  const [speaker] = owners
  assert.ok(speaker)
  return { directory, controller, speaker, tap, node: nodes[speakers.indexOf(speaker)] ?? '' }
}

const speakerOf = (directory: string, node: string) => ['speaker', '--manifests', directory, '--node-name', node]

/** Returns the ARP frames that claim the address: replies and gratuitous ARP. */
const claims = (frames: readonly Uint8Array[]) =>
  frames.map((frame) => decode(frame)).filter((frame) => 'senderIp' in frame && frame.senderIp === VIP)
const answers = (frames: readonly Uint8Array[]) =>
  claims(frames).filter((frame) => 'destination' in frame && frame.destination === STATION)

async function isAnswered(tap: Tap): Promise<boolean> {
  tap.take()
  tap.send(REQUEST)
  return answers(await tap.settle()).length > 0
}

test('the speaker exits within a second of SIGTERM, replying to ARP until then and never afterwards', async () => {
  const { speaker, tap } = await start()
  assert.equal(await isAnswered(tap), true)
  let sent = 0
  const asking = setInterval(() => {
    tap.send(REQUEST)
    sent++
  }, 2)
  cleanUps.push(() => clearInterval(asking))
  await sleep(300)
  const startedMs = performance.now()
  const gone = once(speaker.process, 'exit')
  speaker.process.kill('SIGTERM')
  const [code] = await gone
  const tookMs = performance.now() - startedMs
  assert.equal(code, 0)
  assert.ok(tookMs < 1000, `${tookMs} ms`)
  await sleep(20) // Let the frames in flight arrive.
  assert.ok(answers(tap.take()).length > 50, `too few replies to ${sent} requests`)
  await sleep(300)
  assert.deepEqual(claims(tap.take()), [])
  await speaker.says('"stopping, after SIGTERM"')
})

test('the speaker keeps replying to ARP after the controller is killed', async () => {
  const { controller, speaker, tap } = await start()
  const gone = once(controller.process, 'exit')
  controller.process.kill('SIGKILL')
  await gone
  await sleep(300)
  assert.equal(await isAnswered(tap), true)
  assert.equal(speaker.process.exitCode, null)
})

test('a resumed speaker never claims the address of a Service that was deleted while it was suspended', async () => {
  const { directory, speaker, tap } = await start()
  assert.equal(await isAnswered(tap), true)
  speaker.process.kill('SIGSTOP')
  rmSync(join(directory, 'service.yaml'))
  tap.send(REQUEST)
  await sleep(1500)
  tap.take()
  const asking = setInterval(() => tap.send(REQUEST), 2)
  cleanUps.push(() => clearInterval(asking))
  speaker.process.kill('SIGCONT')
  await speaker.says('did not run for a while')
  await sleep(1500)
  assert.deepEqual(claims(tap.take()), [])
  await speaker.says('serviceWithdrawn')
})

test('a resumed speaker announces an unchanged address again after it has resynced', async () => {
  const { speaker, tap } = await start()
  await tap.settle(1500)
  speaker.process.kill('SIGSTOP')
  await sleep(1500)
  speaker.process.kill('SIGCONT')
  await speaker.says('did not run for a while')
  assert.ok(claims(await tap.expect(2)).length >= 2)
  assert.equal(await isAnswered(tap), true)
})

test("the speaker logs an address conflict with the other host's MAC address and keeps replying", async () => {
  const { speaker, tap } = await start()
  const claim = encode(gratuitous('reply', VIP, STATION))
  const claiming = setInterval(() => tap.send(claim), 400)
  cleanUps.push(() => clearInterval(claiming))
  await speaker.says('"event":"addressConflict"')
  const said = speaker.lines.filter((line) => line.includes('"event":"addressConflict"'))
  assert.match(
    said.join(),
    /^[^,]*,"level":"warn",.*"mac":"02:00:00:00:00:ff",.*"services":\["default\/nginx-service"\]/,
  )
  assert.equal(await isAnswered(tap), true)
})

test('--gratuitous-arp-interval=1 announces IPv4 and IPv6 addresses every second', async () => {
  makeWire('near', 'far')
  enableIpv6('near')
  ip('link', 'set', 'far', 'arp', 'off')
  cleanUps.push(() => ip('link', 'del', 'near'))
  const directory = mkdtempSync(join(tmpdir(), 'metallb-speaker-'))
  cleanUps.push(() => rmSync(directory, { recursive: true, force: true }))
  const [ipv4, ipv6] = ['198.51.100.7', 'fd11::7']
  const layer2 = { ...objects.advertisement('all'), kind: 'L2Advertisement' }
  const items = [objects.node('n', '192.0.2.1'), objects.pool(), layer2, ...objects.service('s', [ipv4, ipv6])]
  writeFileSync(join(directory, 'all.json'), JSON.stringify({ apiVersion: 'v1', kind: 'List', items }))
  const speaker = new Program([...speakerOf(directory, 'n'), '--gratuitous-arp-interval', '1'])
  const tap = new Tap('far')
  cleanUps.push(() => tap.close())
  await Promise.all([tap.ready, speaker.says('"event":"serviceAnnounced"')])
  await sleep(5000) // Wait out the five initial announcement rounds.
  tap.take()
  await sleep(4000)
  const announced = tap.take().map((frame) => (frame[12] === 0x08 ? decode(frame) : decodeNdp(frame)))
  const rounds = [
    announced.filter((frame) => 'operation' in frame && frame.operation === 'reply' && frame.targetIp === 0xc633_6407),
    announced.filter((frame) => 'type' in frame && frame.type === 'advertisement' && frame.target === ipv6),
  ]
  for (const { length } of rounds) assert.ok(length >= 3 && length <= 5, `${length} in 4 s`)
})

test('without CAP_NET_RAW, the speaker logs one warning, becomes ready and announces nothing on layer 2', async () => {
  const { directory, speaker, tap, node } = await start()
  const gone = once(speaker.process, 'exit')
  speaker.process.kill('SIGKILL')
  await gone
  const bare = new Program(speakerOf(directory, node), ['setpriv', '--bounding-set', '-all', '--inh-caps', '-all'])
  await bare.says('"ready"')
  const said = bare.lines.filter((line) => line.includes('CAP_NET_RAW'))
  assert.equal(said.length, 1, said.join('\n'))
  assert.match(
    said.join(),
    /"level":"warn".* announces by BGP alone, .*: this process lacks CAP_NET_RAW; run it as root/,
  )
  assert.deepEqual(
    bare.lines.filter((line) => line.includes('serviceAnnounced')),
    [],
  )
  assert.equal(await isAnswered(tap), false)
})

test('without the native addon, the speaker prints how to build it and exits with status 1', () => {
  const args = ['speaker', '--manifests', join(ROOT, 'examples/basics'), '--node-name', 'node-1']
  const hidden = ['--mount', 'sh', '-c', 'mount -t tmpfs none "$1/build" && shift && exec "$@"', 'sh', ROOT, METALLB]
  const { status, stderr } = spawnSync('unshare', [...hidden, ...args], { encoding: 'utf8' })
  assert.equal(status, 1)
  assert.match(stderr, /^.*the native part is missing at .*: run 'make setup' in the checkout\n$/)
})
