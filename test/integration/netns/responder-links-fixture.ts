// SPDX-License-Identifier: Apache-2.0
/** Fixture for the responder's link tests: a veth pair with the responder at one end and a tap at the other. */
import assert from 'node:assert/strict'
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { afterEach } from 'node:test'
import { type ArpFrame, BROADCAST_MAC, decodeArpFrame, encodeArpFrame } from '../../../src/l2/arp.ts'
import {
  buildUnshareCommand,
  createVethPairWithoutIpv6,
  EthernetTap,
  runIp,
} from '../../framework/netns/network-namespace.ts'
import { eventually, waitUntil } from '../../framework/netns/poll.ts'

export const VIP = '198.51.100.1'
const VIP_NUMBER = 0xc633_6401
const HOST_MAC = '02:00:00:00:00:ff'
const RESPONDER_SCRIPT = join(import.meta.dirname, 'responder-process.ts')

const cleanUps: (() => unknown)[] = []
afterEach(async () => {
  for (const cleanUp of cleanUps.splice(0).toReversed()) await cleanUp()
})

/** Registers a cleanup to run after the test. Cleanups run in reverse order. */
export function deferCleanup(cleanUp: () => unknown): void {
  cleanUps.push(cleanUp)
}

/** Creates the veth pair `near` and `far` and returns a tap on `far`, which the responder excludes. */
export async function createTappedLink(): Promise<EthernetTap> {
  createVethPairWithoutIpv6('near', 'far')
  deferCleanup(() => runIp('link', 'del', 'far'))
  return await openTap('far')
}

/** Opens a tap on an interface that is up. It is closed after the test. */
export async function openTap(name: string): Promise<EthernetTap> {
  const tap = new EthernetTap(name)
  deferCleanup(() => tap.close())
  await tap.ready
  return tap
}

/** Starts a responder process that claims `VIP` on the named interfaces, or on all if none is named. */
export async function spawnResponder(...interfaces: readonly string[]): Promise<{ lines: string[] }> {
  const child = spawn(process.execPath, [RESPONDER_SCRIPT, VIP, ...interfaces], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  deferCleanup(() => child.kill('SIGKILL'))
  const lines: string[] = []
  createInterface({ input: child.stdout }).on('line', (line) => lines.push(line))
  await waitUntil(() => lines.some((line) => line.includes('"ready"')), 'the responder')
  return { lines }
}

/** Brings an interface up with IPv6 disabled, so that the kernel sends no packets of its own. */
export function bringUpWithoutIpv6(name: string): void {
  execFileSync('sysctl', ['-qw', `net.ipv6.conf.${name}.disable_ipv6=1`])
  runIp('link', 'set', name, 'up')
}

const decodeArpFrames = (frames: readonly Uint8Array[]): ArpFrame[] =>
  frames.map((frame) => decodeArpFrame(frame)).filter((frame): frame is ArpFrame => !('malformed' in frame))

/** Sends an ARP request for `VIP` and returns the MAC addresses that reply. */
export async function queryArpResponders(tap: EthernetTap): Promise<string[]> {
  tap.drainFrames()
  const request: ArpFrame = {
    destination: BROADCAST_MAC,
    source: HOST_MAC,
    operation: 'request',
    senderMac: HOST_MAC,
    senderIp: 0xc633_6409,
    targetMac: '00:00:00:00:00:00',
    targetIp: VIP_NUMBER,
  }
  tap.send(encodeArpFrame(request))
  const received = decodeArpFrames(await tap.drainWhenIdle())
  return received.filter(({ destination }) => destination === HOST_MAC).map(({ senderMac }) => senderMac)
}

/** Waits until exactly these MAC addresses reply to ARP requests for `VIP`. */
export async function waitForArpResponders(tap: EthernetTap, ...macs: readonly string[]): Promise<void> {
  await eventually(async () => assert.deepEqual((await queryArpResponders(tap)).toSorted(), macs.toSorted()))
}

/**
 * Waits until a gratuitous ARP request and reply have both arrived from the MAC address. Returns false after
 * `timeoutMs`.
 */
export async function waitForGratuitousArp(tap: EthernetTap, mac: string, timeoutMs = 5000): Promise<boolean> {
  const kinds = new Set<string>()
  for (const deadline = performance.now() + timeoutMs; performance.now() < deadline;) {
    for (const frame of decodeArpFrames(await tap.drainWhenIdle(20))) {
      const isGratuitous = frame.destination === BROADCAST_MAC && frame.senderIp === frame.targetIp
      if (isGratuitous && frame.senderMac === mac && frame.senderIp === VIP_NUMBER) kinds.add(frame.operation)
    }
    if (kinds.size === 2) return true
  }
  return false
}

/** Creates a network namespace that lasts until the end of the test. Returns the PID of the process that holds it. */
export async function createTemporaryNamespace(): Promise<string> {
  const [executable, args] = buildUnshareCommand(['sleep', '60'])
  const client: ChildProcess = spawn(executable, args, { stdio: 'ignore' })
  deferCleanup(() => client.kill('SIGKILL'))
  const readPid = () => readFileSync(`/proc/${client.pid}/task/${client.pid}/children`, 'utf8').trim()
  await waitUntil(() => readPid() !== '', 'the other namespace')
  return readPid()
}
