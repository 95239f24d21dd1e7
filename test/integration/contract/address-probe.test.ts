// SPDX-License-Identifier: Apache-2.0
/** Tests ARP/NDP probes over a veth pair, against the neighbor fast path and against the kernel. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { AddressProbe, encodeProbe, type ProbeReply } from '../../../src/l2/address-probe.ts'
import { type ProbeSourceSelector, selectProbeSource } from '../../../src/l2/probe-sender-address.ts'
import { createLog } from '../../../src/lib/log.ts'
import { getNeighborProtocol } from '../../../src/net/neighbor-fast-path.ts'
import { startLinkMonitor } from '../../../src/os/link-monitor.ts'
import { startNeighborFastPath } from '../../../src/os/neighbor-fast-path.ts'
import { openArpNdpProbeSocket } from '../../../src/os/packet-sockets.ts'
import {
  createVethPairWithoutIpv6,
  enableIpv6,
  readInterfaceMac,
  runIp,
  sleep,
} from '../../framework/netns/network-namespace.ts'
import { waitUntil } from '../../framework/netns/poll.ts'

const selectSource: ProbeSourceSelector = (link, target) =>
  selectProbeSource(link, target, { nodeAddress: null, isServiceAddress: () => false })

test('ARP and NDP probes get replies from the native responder for Service addresses and from the kernel for interface addresses', async () => {
  createVethPairWithoutIpv6('near', 'far')
  for (const name of ['near', 'far']) enableIpv6(name)
  runIp('address', 'add', '10.0.0.1/24', 'dev', 'near')
  runIp('address', 'add', '10.0.0.2/24', 'dev', 'far')
  // Both ends share one kernel, which by default ignores a request whose source is a local address.
  writeFileSync('/proc/sys/net/ipv4/conf/far/accept_local', '1')

  const links = startLinkMonitor()
  const findLink = (name: string) => links.list().find((link) => link.name === name && link.linkLocal !== null)
  await waitUntil(() => findLink('near') !== undefined && findLink('far') !== undefined, 'link-local addresses')
  const [near, far] = [findLink('near'), findLink('far')]
  assert.ok(near && far)

  const fastPath = startNeighborFastPath({ pauseMs: 0 })
  for (const protocol of ['arp', 'ndp'] as const) fastPath.attach(protocol, far)
  const claimed = ['10.9.9.9', '2001:db8::9']
  fastPath.update(claimed.map((address) => ({ ip: address, links: 'all' })))

  const probe = new AddressProbe({
    links: [near],
    selectSource,
    openSocket: openArpNdpProbeSocket,
    log: createLog('none'),
  })
  const targets = ['10.0.0.2', ...claimed, '10.9.9.8', '2001:db8::8']
  const probeAll = async (to: string | null): Promise<ProbeReply[]> => {
    for (const ip of targets) {
      if (to === null) {
        probe.sendProbe(ip)
        continue
      }
      const frame = encodeProbe(near, selectSource(near, ip) ?? assert.fail(ip), { ip, to })
      probe.listen(getNeighborProtocol(ip), near)?.send(frame)
    }
    await sleep(200)
    return [...probe.readReplies()]
  }

  const expected = ['10.0.0.2', ...claimed].map((address) => ({ ip: address, mac: readInterfaceMac('far') }))
  assert.deepEqual((await probeAll(null)).toSorted(compareByAddress), expected)
  assert.deepEqual(
    (await probeAll(readInterfaceMac('far'))).toSorted(compareByAddress),
    expected,
    'unicast probes get the same replies',
  )

  runIp('link', 'set', 'near', 'down')
  assert.deepEqual(await probeAll(null), [], 'probes on a link that is down are dropped without an error')

  probe.close()
  fastPath.close()
  links.close()
})

function compareByAddress(a: ProbeReply, b: ProbeReply): number {
  return a.ip < b.ip ? -1 : 1
}
