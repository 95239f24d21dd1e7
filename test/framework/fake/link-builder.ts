// SPDX-License-Identifier: Apache-2.0
import type { Link } from '../../../src/net/links.ts'

/** Builds an Ethernet interface `eth0` that is up, has a carrier and has no IP addresses, with `overrides` applied. */
export function buildLink(overrides: Partial<Link> = {}): Link {
  return {
    index: 2,
    name: 'eth0',
    mac: '02:00:00:00:00:01',
    up: true,
    carrier: true,
    broadcast: true,
    noArp: false,
    mtu: 1500,
    multicast: true,
    hasMaster: false,
    master: null,
    linkLocal: null,
    addresses: [],
    ...overrides,
  }
}
