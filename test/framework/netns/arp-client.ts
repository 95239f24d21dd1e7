// SPDX-License-Identifier: Apache-2.0
/** Simulates a host on the link that sends ARP requests for Service addresses. */
import assert from 'node:assert/strict'
import { BROADCAST_MAC, buildGratuitousArp, decodeArpFrame, encodeArpFrame } from '../../../src/l2/arp.ts'
import type { EthernetTap } from './network-namespace.ts'
import { eventually } from './poll.ts'

const CLIENT_MAC = '02:00:00:00:00:ff'

/** Converts an IPv4 address to the 32-bit number that ARP uses. */
const ipv4ToNumber = (address: string) => address.split('.').reduce((all, part) => all * 256 + Number(part), 0)

/** Sends an ARP request for the address and reports whether a reply arrives. */
export async function getsArpReply(tap: EthernetTap, address: string): Promise<boolean> {
  const target = ipv4ToNumber(address)
  const request = {
    ...buildGratuitousArp('request', target, CLIENT_MAC),
    destination: BROADCAST_MAC,
    senderIp: 0xc000_02fe,
  }
  tap.drainFrames()
  tap.send(encodeArpFrame(request))
  const frames = (await tap.drainWhenIdle()).map((frame) => decodeArpFrame(frame))
  return frames.some((frame) => 'destination' in frame && frame.destination === CLIENT_MAC && frame.senderIp === target)
}

/** Waits up to 10 s until ARP requests for the address get a reply or, if `expected` is false, no longer get one. */
export async function waitForArpReplyState(tap: EthernetTap, address: string, expected: boolean): Promise<void> {
  await eventually(
    async () =>
      assert.equal(
        await getsArpReply(tap, address),
        expected,
        `${address} ${expected ? 'gets no' : 'still gets an'} ARP reply`,
      ),
    10_000,
  )
}
