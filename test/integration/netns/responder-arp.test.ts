// SPDX-License-Identifier: Apache-2.0
/** Tests ARP with the responder in a separate process on a veth pair. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import {
  type ArpFrame,
  BROADCAST_MAC,
  buildGratuitousArp,
  decodeArpFrame,
  encodeArpFrame,
} from '../../../src/l2/arp.ts'
import {
  buildUnshareCommand,
  createVethPairWithoutIpv6,
  type EthernetTap,
  readInterfaceMac,
  runIp,
  sleep,
  suspendProcess,
} from '../../framework/netns/network-namespace.ts'
import { waitUntil } from '../../framework/netns/poll.ts'
import { cleanUps, createTemporaryVethPair, RESPONDER_COMMAND, startResponder, startTap } from './responder-fixture.ts'

const VIP = '198.51.100.1'
const VIP_NUMBER = 0xc633_6401
const HOST_MAC = '02:00:00:00:00:ff'
/** Returns setpriv flags that leave root with only the named capabilities. Reading its own files needs none. */
const buildCapabilityFlags = (capabilities: string) => ['--bounding-set', capabilities, '--inh-caps', capabilities]

const REQUEST: ArpFrame = {
  destination: BROADCAST_MAC,
  source: HOST_MAC,
  operation: 'request',
  senderMac: HOST_MAC,
  senderIp: 0xc633_6409,
  targetMac: '00:00:00:00:00:00',
  targetIp: VIP_NUMBER,
}

const filterReplies = (frames: readonly Uint8Array[], mac = HOST_MAC) =>
  frames.map((frame) => decodeArpFrame(frame)).filter((f) => !('malformed' in f) && f.destination === mac)

async function waitForArpReply(tap: EthernetTap): Promise<void> {
  tap.drainFrames()
  tap.send(encodeArpFrame(REQUEST))
  await tap.drainWhen((frames) => filterReplies(frames).length > 0, 'an ARP reply')
}

async function getsArpReply(tap: EthernetTap): Promise<boolean> {
  tap.drainFrames()
  tap.send(encodeArpFrame(REQUEST))
  return filterReplies(await tap.drainWhenIdle()).length > 0
}

test("a Linux client resolves the responder's address by ARP", async () => {
  const [executable, args] = buildUnshareCommand(['sleep', '60'])
  const client = spawn(executable, args, { stdio: 'ignore' })
  cleanUps.push(() => client.kill('SIGKILL'))
  createTemporaryVethPair('near', 'far')
  const readPid = () => readFileSync(`/proc/${client.pid}/task/${client.pid}/children`, 'utf8').trim()
  await waitUntil(() => readPid() !== '', 'the client')
  runIp('link', 'set', 'far', 'netns', readPid())
  const runInClient = (...command: string[]) =>
    execFileSync('nsenter', ['-n', '-t', readPid(), ...command], { encoding: 'utf8' })
  runInClient('ip', 'address', 'add', '198.51.100.9/24', 'dev', 'far')
  runInClient('ip', 'link', 'set', 'far', 'up')
  await startResponder([VIP])
  const datagram = `const s = require('node:dgram').createSocket('udp4'); s.send('x', 9, '${VIP}', () => s.close())`
  runInClient(process.execPath, '-e', datagram) // Sending it makes the kernel resolve the address.
  const mac = readInterfaceMac('near')
  await waitUntil(() => runInClient('ip', 'neigh', 'show', VIP).includes(`lladdr ${mac}`), 'the neighbor entry')
})

test('the responder sends five rounds of gratuitous ARP request and reply, 1.1 s apart', async () => {
  createTemporaryVethPair('near', 'far')
  const tap = await startTap('far')
  const startedMs = performance.now()
  await startResponder([VIP])
  const frames = await tap.waitForFrames(10)
  const elapsedMs = performance.now() - startedMs
  const mac = readInterfaceMac('near')
  const round = (['request', 'reply'] as const).map((operation) => buildGratuitousArp(operation, VIP_NUMBER, mac))
  assert.deepEqual(
    frames.map((frame) => decodeArpFrame(frame)),
    [...round, ...round, ...round, ...round, ...round],
  )
  assert.ok(elapsedMs >= 4400, `${elapsedMs} ms`)
  assert.deepEqual(await tap.drainWhenIdle(1500), [])
})

test('the ARP responder withdraws its address on SIGTERM before it exits', async () => {
  createTemporaryVethPair('near', 'far')
  const tap = await startTap('far')
  const responder = await startResponder([VIP])
  await waitForArpReply(tap)
  await responder.terminate()
  assert.equal(await getsArpReply(tap), false)
  assert.match(responder.lines.at(-1) ?? '', /withdrawn/)
})

test('after each of several long SIGSTOPs, the ARP responder answers the queued requests without a confirmation', async () => {
  createTemporaryVethPair('near', 'far')
  const tap = await startTap('far')
  const responder = await startResponder([VIP])
  await waitForArpReply(tap)
  for (let pause = 0; pause < 3; pause++) {
    await suspendProcess(responder.process.pid ?? 0)
    await tap.drainWhenIdle()
    tap.send(encodeArpFrame(REQUEST))
    await sleep(500)
    responder.process.kill('SIGCONT')
    await tap.drainWhen((seen) => filterReplies(seen).length > 0, 'the reply to the queued request')
  }
  await waitForArpReply(tap)
  assert.equal(responder.lines.filter((line) => line.includes('"msg":"suspended"')).length, 1)
})

test('after a long SIGSTOP in which another host took over, the ARP responder discards queued requests and sends nothing until the speaker confirms its addresses', async () => {
  createTemporaryVethPair('near', 'far')
  const tap = await startTap('far')
  const responder = await startResponder([VIP])
  await waitForArpReply(tap)
  await suspendProcess(responder.process.pid ?? 0)
  await tap.drainWhenIdle()
  tap.send(encodeArpFrame(REQUEST))
  tap.send(encodeArpFrame(buildGratuitousArp('request', VIP_NUMBER, '02:00:00:00:00:fe')))
  await sleep(1000)
  responder.process.kill('SIGCONT')
  const line = await responder.waitForLog('suspended')
  assert.ok(JSON.parse(line).details.pausedMs >= 400, line)
  assert.deepEqual(await tap.drainWhenIdle(1500), [], 'neither a reply nor a gratuitous ARP is sent')
  assert.equal(await getsArpReply(tap), false)
  responder.process.kill('SIGUSR1')
  assert.equal((await tap.waitForFrames(2)).length, 2, 'the address is announced again')
  await waitForArpReply(tap)
})

test('the ARP responder keeps replying after a process pause that is shorter than the limit', async () => {
  createTemporaryVethPair('near', 'far')
  const tap = await startTap('far')
  const responder = await startResponder([VIP])
  responder.process.kill('SIGSTOP')
  await sleep(100)
  responder.process.kill('SIGCONT')
  await waitForArpReply(tap)
})

test('the ARP responder announces and replies on a named interface that appears later', async () => {
  createTemporaryVethPair('near', 'far')
  const responder = await startResponder([VIP, 'late'])
  await responder.waitForLog('no interface can answer ARP for 198.51.100.1')
  createVethPairWithoutIpv6('late', 'later')
  cleanUps.push(() => runIp('link', 'del', 'late'))
  const tap = await startTap('later')
  assert.ok((await tap.waitForFrames(2)).length >= 2)
  await waitForArpReply(tap)
  const near = await startTap('far')
  assert.equal(await getsArpReply(near), false)
})

test('the responder announces again when an interface goes down and up', async () => {
  createTemporaryVethPair('near', 'far')
  await startResponder([VIP])
  runIp('link', 'set', 'near', 'down')
  await sleep(200)
  const tap = await startTap('far')
  runIp('link', 'set', 'near', 'up')
  assert.ok((await tap.waitForFrames(2)).length >= 2)
  await waitForArpReply(tap)
})

test('the responder ignores an ARP request that is tagged for an unconfigured VLAN', async () => {
  createTemporaryVethPair('near', 'far')
  const tap = await startTap('far')
  const responder = await startResponder([VIP])
  const plain = encodeArpFrame(REQUEST)
  tap.send(Uint8Array.of(...plain.subarray(0, 12), 0x81, 0x00, 0x00, 0x05, ...plain.subarray(12)))
  // Frames are handled in order, so the reply to another host's request shows that the tagged one has been seen.
  const otherMac = '02:00:00:00:00:fe'
  tap.send(encodeArpFrame({ ...REQUEST, source: otherMac, senderMac: otherMac }))
  const frames = await tap.drainWhen((seen) => filterReplies(seen, otherMac).length > 0, 'the reply to the other host')
  assert.deepEqual(filterReplies(frames), [])
  responder.process.kill('SIGUSR2')
  const { details } = JSON.parse(await responder.waitForLog('"counters"'))
  assert.equal(details.counters.drops.arp.malformed, 1, 'the kernel strips the tag before the responder sees the frame')
})

test('the ARP responder needs only CAP_NET_RAW', async () => {
  createTemporaryVethPair('near', 'far')
  const tap = await startTap('far')
  const responder = await startResponder([VIP], ['setpriv', ...buildCapabilityFlags('-all,+net_raw')])
  const status = readFileSync(`/proc/${responder.process.pid}/status`, 'utf8')
  assert.match(status, /^CapEff:\t0000000000002000$/m)
  await waitForArpReply(tap)
})

test('without CAP_NET_RAW, the responder exits with a one-line explanation', () => {
  const { status, stderr } = spawnSync('setpriv', [...buildCapabilityFlags('-all'), ...RESPONDER_COMMAND, VIP], {
    encoding: 'utf8',
  })
  assert.equal(status, 1)
  assert.match(stderr, /^cannot open a packet socket: this process lacks CAP_NET_RAW; run it as root, .*\n$/)
})

test('the ARP responder replies even if the kernel has no memory for socket filters', async () => {
  createTemporaryVethPair('near', 'far')
  execFileSync('sysctl', ['-qw', 'net.core.optmem_max=50'])
  cleanUps.push(() => execFileSync('sysctl', ['-qw', 'net.core.optmem_max=131072']))
  const tap = await startTap('far')
  await startResponder([VIP])
  await waitForArpReply(tap)
})
