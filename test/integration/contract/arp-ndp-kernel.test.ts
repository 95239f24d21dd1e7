// SPDX-License-Identifier: Apache-2.0
/** Runs the ARP, NDP and link contract tests on Linux. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { startLinkMonitor } from '../../../src/os/link-monitor.ts'
import { startNeighborFastPath } from '../../../src/os/neighbor-fast-path.ts'
import {
  createVethPairWithoutIpv6,
  EthernetTap,
  enableIpv6,
  runIp,
  sleep,
} from '../../framework/netns/network-namespace.ts'
import { waitUntil } from '../../framework/netns/poll.ts'
import { defineArpAndLinkTests, type LinkFixture } from './arp-and-links-suite.ts'
import { defineNdpTests } from './ndp-suite.ts'

async function createLinkFixture(prepare: () => void): Promise<LinkFixture> {
  createVethPairWithoutIpv6('near', 'far')
  createVethPairWithoutIpv6('other', 'beyond')
  prepare()
  const tap = new EthernetTap('far')
  await tap.ready
  const links = startLinkMonitor()
  const fastPath = startNeighborFastPath({ pauseMs: 2000 }) // Even a loaded machine does not delay a thread for this long.
  const getLink = (name: string) => {
    const found = links.list().find((link) => link.name === name)
    assert.ok(found, `no link ${name}`)
    return found
  }
  return {
    fastPath,
    links,
    near: () => getLink('near'),
    other: () => getLink('other'),
    inject: (frame) => tap.send(frame),
    received: () => tap.drainWhenIdle(),
    advance: sleep,
    setLinkUp: async (up) => {
      runIp('link', 'set', 'near', up ? 'up' : 'down')
      await waitUntil(() => getLink('near').up === up, `near ${up ? 'up' : 'down'}`)
    },
    changeAddress: async (action, cidr) => {
      const before = JSON.stringify(getLink('near').addresses)
      runIp('address', action, cidr, 'dev', 'near')
      await waitUntil(() => JSON.stringify(getLink('near').addresses) !== before, `${action} ${cidr}`)
    },
    setBridgeMembership: async (isMember) => {
      if (isMember) {
        runIp('link', 'add', 'bridge', 'type', 'bridge')
        runIp('link', 'set', 'near', 'master', 'bridge')
      } else runIp('link', 'del', 'bridge')
      await waitUntil(() => getLink('near').hasMaster === isMember, `${isMember ? '' : 'no '}member of a bridge`)
      return isMember ? getLink('bridge').index : null
    },
    close: async () => {
      fastPath.close()
      links.close()
      await tap.close()
      runIp('link', 'del', 'near')
      runIp('link', 'del', 'other')
    },
  }
}

defineArpAndLinkTests('kernel', () => createLinkFixture(() => undefined))
defineNdpTests('kernel', async () => {
  const fixture = await createLinkFixture(() => enableIpv6('near'))
  await waitUntil(() => fixture.near().linkLocal !== null, 'a link-local address')
  return fixture
})
