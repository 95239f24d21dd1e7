// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildLink } from '../../test/framework/fake/link-builder.ts'
import { OperationalError } from '../lib/errors.ts'
import { createLog } from '../lib/log.ts'
import type { Link } from '../net/links.ts'
import type { NeighborProtocol } from '../net/neighbor-fast-path.ts'
import { AddressProbe, encodeProbe } from './address-probe.ts'
import { buildGratuitousArp, decodeArpFrame as decodeArp, encodeArpFrame as encodeArp } from './arp.ts'
import { buildUnsolicitedAdvertisement, decodeNdpFrame as decodeNdp, encodeNdpFrame as encodeNdp } from './ndp.ts'
import { selectProbeSource } from './probe-sender-address.ts'

const LOCAL_MAC = '02:00:00:00:00:01'
const REMOTE_MAC = '02:00:00:00:00:02'
const LINK = buildLink({ mac: LOCAL_MAC, linkLocal: 'fe80::1', addresses: [{ address: '10.0.0.1', prefixBits: 24 }] })

/**
 * Creates an AddressProbe on the given links. Also returns the frames that it sent, the queue of frames that it will
 * receive, and the list of its open sockets.
 */
function createFixture(links: readonly Link[], failingLink = '') {
  const [sent, opened]: [Uint8Array[], string[]] = [[], []]
  const incoming: Record<NeighborProtocol, Uint8Array[]> = { arp: [], ndp: [] }
  const probe = new AddressProbe({
    links,
    selectSource: (link, target) =>
      selectProbeSource(link, target, { nodeAddress: null, isServiceAddress: () => false }),
    openSocket(protocol, { name }) {
      if (name === failingLink) throw new OperationalError({ code: 'linkDown' }, 'it is down')
      opened.push(`${protocol} ${name}`)
      return {
        send: (frame) => void sent.push(frame),
        receive: () => incoming[protocol].shift() ?? null,
        close: () => void opened.pop(),
      }
    },
    log: createLog('none'),
  })
  return { probe, sent, incoming, opened }
}

test("broadcast and unicast ARP probes come from the link's address, never from 0.0.0.0", () => {
  const { probe, sent } = createFixture([LINK])
  probe.sendProbe('10.0.0.9')
  const unicast = encodeProbe(LINK, '10.0.0.1', { ip: '10.0.0.9', to: REMOTE_MAC })
  const request = {
    operation: 'request',
    source: LOCAL_MAC,
    senderMac: LOCAL_MAC,
    senderIp: 0x0a00_0001,
    targetIp: 0x0a00_0009,
  }
  const to = { ...request, targetMac: '00:00:00:00:00:00' }
  assert.deepEqual([...sent, unicast].map(decodeArp), [
    { ...to, destination: 'ff:ff:ff:ff:ff:ff' },
    { ...to, destination: REMOTE_MAC },
  ])
})

test('neighbor solicitations go to the solicited-node group or to a given MAC address', () => {
  const { probe, sent } = createFixture([LINK])
  probe.sendProbe('2001:db8::9')
  const unicast = encodeProbe(LINK, 'fe80::1', { ip: '2001:db8::9', to: REMOTE_MAC })
  const request = {
    type: 'solicitation',
    source: LOCAL_MAC,
    sourceIp: 'fe80::1',
    target: '2001:db8::9',
    linkLayer: LOCAL_MAC,
  }
  const to = { ...request, destinationIp: 'ff02::1:ff00:9' }
  assert.deepEqual([...sent, unicast].map(decodeNdp), [
    { ...to, destination: '33:33:ff:00:00:09' },
    { ...to, destination: REMOTE_MAC },
  ])
})

test('AddressProbe sends nothing and opens no socket on a link without a permanent address', () => {
  const { probe, sent, opened } = createFixture([
    { ...LINK, linkLocal: null, addresses: [{ address: '10.0.0.1', prefixBits: 32 }] },
  ])
  const results = ['10.0.0.9', '2001:db8::9'].map((ip) => probe.sendProbe(ip))
  assert.deepEqual({ results, sent, opened }, { results: [false, false], sent: [], opened: [] })
})

test('AddressProbe returns ARP replies and neighbor advertisements and ignores other frames', () => {
  const { probe, incoming } = createFixture([LINK])
  probe.sendProbe('10.0.0.9')
  probe.sendProbe('2001:db8::9')

  const request = {
    ...buildUnsolicitedAdvertisement('2001:db8::9', REMOTE_MAC, 'fe80::2'),
    type: 'solicitation',
  } as const
  incoming.arp.push(encodeArp(buildGratuitousArp('request', 1, REMOTE_MAC)), new Uint8Array(60))
  incoming.arp.push(encodeArp(buildGratuitousArp('reply', 0x0a00_0009, REMOTE_MAC)))
  incoming.ndp.push(
    encodeNdp(request),
    new Uint8Array(90),
    encodeNdp(buildUnsolicitedAdvertisement('2001:db8::9', REMOTE_MAC, 'fe80::2')),
  )

  assert.deepEqual(
    [...probe.readReplies()],
    [
      { ip: '10.0.0.9', mac: REMOTE_MAC },
      { ip: '2001:db8::9', mac: REMOTE_MAC },
    ],
  )
})

test('AddressProbe opens sockets lazily, and skips links that have no address or fail to open', () => {
  const links = [
    LINK,
    { ...LINK, index: 11, name: 'pod', addresses: [] },
    { ...LINK, index: 12, name: 'down' },
    { ...LINK, index: 13, name: 'eth1' },
  ]
  const { probe, sent, opened } = createFixture(links, 'down')
  assert.deepEqual(opened, [])
  probe.sendProbe('10.0.0.9')
  probe.sendProbe('10.0.0.8')
  assert.deepEqual([opened, sent.length], [['arp eth0', 'arp eth1'], 4])
  probe.close()
  assert.deepEqual([opened, [...probe.readReplies()]], [[], []])
})
