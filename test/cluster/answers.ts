// SPDX-License-Identifier: Apache-2.0
/** Simulates a host on the link that sends ARP requests for Service addresses. */
import assert from 'node:assert/strict'
import { BROADCAST_MAC, decode, encode, gratuitous } from '../../src/l2/arp.ts'
import type { Tap } from '../lab/wire-namespace.ts'

const STATION = '02:00:00:00:00:ff'

/** Converts an IPv4 address to the 32-bit number that ARP uses. */
const numberOf = (address: string) => address.split('.').reduce((all, part) => all * 256 + Number(part), 0)

/** Sends an ARP request for the address and reports whether a reply arrives. */
export async function answers(tap: Tap, address: string): Promise<boolean> {
  const target = numberOf(address)
  const request = { ...gratuitous('request', target, STATION), destination: BROADCAST_MAC, senderIp: 0xc000_02fe }
  tap.take()
  tap.send(encode(request))
  const frames = (await tap.settle()).map((frame) => decode(frame))
  return frames.some((frame) => 'destination' in frame && frame.destination === STATION && frame.senderIp === target)
}

/** Waits up to 10 s until ARP requests for the address get a reply or, if `expected` is false, no longer get one. */
export async function answersSoon(tap: Tap, address: string, expected: boolean): Promise<void> {
  for (const end = performance.now() + 10_000; (await answers(tap, address)) !== expected; ) {
    assert.ok(performance.now() < end, `${address} ${expected ? 'gets no ARP reply' : 'still gets an ARP reply'}`)
  }
}
