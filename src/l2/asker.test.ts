// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildLink } from '../../test/sim/link-builder.ts'
import { Fault } from '../lib/fault.ts'
import { createLog } from '../lib/log.ts'
import type { NeighborProtocol } from '../lib/neighbors.ts'
import type { Link } from '../lib/net.ts'
import { decode as decodeArp, encode as encodeArp, gratuitous } from './arp.ts'
import { Asker } from './asker.ts'
import { decode as decodeNdp, encode as encodeNdp, unsolicited } from './ndp.ts'
import { selectProbeSource } from './probe-source.ts'

const MINE = '02:00:00:00:00:01'
const THEIRS = '02:00:00:00:00:02'
const LINK = buildLink({ mac: MINE, linkLocal: 'fe80::1', addresses: [{ address: '10.0.0.1', prefixBits: 24 }] })

/**
 * Creates an AddressProbe on the given links. Also returns the frames that it sent, the queue of frames that it will
 * receive, and the list of its open sockets.
 */
function rig(links: readonly Link[], cannotOpen = '') {
  const [sent, opened]: [Uint8Array[], string[]] = [[], []]
  const coming: Record<NeighborProtocol, Uint8Array[]> = { arp: [], ndp: [] }
  const asker = new Asker({
    links,
    selectSource: (link, target) =>
      selectProbeSource(link, target, { nodeAddress: null, isServiceAddress: () => false }),
    openPort(protocol, { name }) {
      if (name === cannotOpen) throw new Fault({ code: 'linkDown' }, 'it is down')
      opened.push(`${protocol} ${name}`)
      return {
        send: (frame) => void sent.push(frame),
        receive: () => coming[protocol].shift() ?? null,
        close: () => void opened.pop(),
      }
    },
    log: createLog('none'),
  })
  return { asker, sent, coming, opened }
}

test("AddressProbe sends broadcast and unicast ARP probes from the link's address, never from 0.0.0.0", () => {
  const { asker, sent } = rig([LINK])
  asker.ask({ ip: '10.0.0.9', to: null })
  asker.ask({ ip: '10.0.0.9', to: THEIRS })
  const question = { operation: 'request', source: MINE, senderMac: MINE, senderIp: 0x0a00_0001, targetIp: 0x0a00_0009 }
  const to = { ...question, targetMac: '00:00:00:00:00:00' }
  assert.deepEqual(sent.map(decodeArp), [
    { ...to, destination: 'ff:ff:ff:ff:ff:ff' },
    { ...to, destination: THEIRS },
  ])
})

test('AddressProbe sends neighbour solicitations to the solicited-node group or to a given MAC address', () => {
  const { asker, sent } = rig([LINK])
  asker.ask({ ip: '2001:db8::9', to: null })
  asker.ask({ ip: '2001:db8::9', to: THEIRS })
  const question = { type: 'solicitation', source: MINE, sourceIp: 'fe80::1', target: '2001:db8::9', linkLayer: MINE }
  const to = { ...question, destinationIp: 'ff02::1:ff00:9' }
  assert.deepEqual(sent.map(decodeNdp), [
    { ...to, destination: '33:33:ff:00:00:09' },
    { ...to, destination: THEIRS },
  ])
})

test('AddressProbe sends nothing and opens no socket on a link without a permanent address', () => {
  const { asker, sent, opened } = rig([
    { ...LINK, linkLocal: null, addresses: [{ address: '10.0.0.1', prefixBits: 32 }] },
  ])
  const results = ['10.0.0.9', '2001:db8::9'].map((ip) => asker.ask({ ip, to: null }))
  assert.deepEqual({ results, sent, opened }, { results: [false, false], sent: [], opened: [] })
})

test('AddressProbe returns ARP replies and neighbour advertisements and ignores other frames', () => {
  const { asker, coming } = rig([LINK])
  asker.ask({ ip: '10.0.0.9', to: null })
  asker.ask({ ip: '2001:db8::9', to: null })
  const question = { ...unsolicited('2001:db8::9', THEIRS, 'fe80::2'), type: 'solicitation' } as const
  coming.arp.push(encodeArp(gratuitous('request', 1, THEIRS)), new Uint8Array(60))
  coming.arp.push(encodeArp(gratuitous('reply', 0x0a00_0009, THEIRS)))
  coming.ndp.push(encodeNdp(question), new Uint8Array(90), encodeNdp(unsolicited('2001:db8::9', THEIRS, 'fe80::2')))
  assert.deepEqual(
    [...asker.answers()],
    [
      { ip: '10.0.0.9', mac: THEIRS },
      { ip: '2001:db8::9', mac: THEIRS },
    ],
  )
})

test('AddressProbe opens sockets lazily, and skips links that have no address or fail to open', () => {
  const links = [LINK, { ...LINK, name: 'pod', addresses: [] }, { ...LINK, name: 'down' }, { ...LINK, name: 'eth1' }]
  const { asker, sent, opened } = rig(links, 'down')
  assert.deepEqual(opened, [])
  asker.ask({ ip: '10.0.0.9', to: null })
  asker.ask({ ip: '10.0.0.8', to: null })
  assert.deepEqual([opened, sent.length], [['arp eth0', 'arp eth1'], 4])
  asker.close()
  assert.deepEqual([opened, [...asker.answers()]], [[], []])
})
