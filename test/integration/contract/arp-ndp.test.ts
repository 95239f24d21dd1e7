// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import type { Link } from '../../../src/net/links.ts'
import { SimClock } from '../../framework/fake/clock.ts'
import { buildLink } from '../../framework/fake/link-builder.ts'
import { SimNeighborFastPath } from '../../framework/fake/neighbor-fast-path.ts'
import { SimLinks } from '../../framework/fake/network-links.ts'
import { defineArpAndLinkTests, type LinkFixture } from './arp-and-links-suite.ts'
import { defineNdpTests } from './ndp-suite.ts'

const link = (index: number, up = true, linkLocal: string | null = null): Link =>
  buildLink({ index, name: `near${index}`, mac: `02:00:00:00:00:0${index}`, up, carrier: up, linkLocal })
const BRIDGE_INDEX = 9

async function createFixture(linkLocal: string | null): Promise<LinkFixture> {
  const links = new SimLinks([link(1, true, linkLocal), link(2)])
  const clock = new SimClock()
  const fastPath = new SimNeighborFastPath(clock)
  const getLink = (index: number) => {
    const found = links.list().find((entry) => entry.index === index)
    assert.ok(found)
    return found
  }
  const change = (fields: Partial<Link>) => links.replace([{ ...getLink(1), ...fields }, link(2)])
  return {
    fastPath,
    links,
    near: () => getLink(1),
    other: () => getLink(2),
    inject: (frame) => fastPath.receive(1, frame),
    received: async () => fastPath.sent.splice(0).map(({ frame }) => frame),
    advance: (ms) => clock.advance(ms),
    setLinkUp: async (up) => change({ up, carrier: up }),
    changeAddress: async (action, cidr) => {
      const [address = '', bits] = cidr.split('/')
      const others = getLink(1).addresses.filter((entry) => entry.address !== address)
      change({ addresses: action === 'del' ? others : [...others, { address, prefixBits: Number(bits) }] })
    },
    setBridgeMembership: async (isMember) => {
      const master = isMember ? BRIDGE_INDEX : null
      change({ hasMaster: isMember, master })
      return master
    },
    close: async () => links.close(),
  }
}

defineArpAndLinkTests('simulated', () => createFixture(null))
defineNdpTests('simulated', () => createFixture('fe80::1'))
