// SPDX-License-Identifier: Apache-2.0
/**
 * Tests ARP/NDP probes over a veth pair, against the neighbor fast path and against the kernel. address-probe.test.ts
 * runs this file in a network namespace.
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { type Answer, Asker } from '../../src/l2/asker.ts'
import { type ProbeSourceSelector, selectProbeSource } from '../../src/l2/probe-source.ts'
import { createLog } from '../../src/lib/log.ts'
import { openAnswerPort } from '../../src/os/answer-port.ts'
import { openLinks } from '../../src/os/links.ts'
import { openNeighborReflex } from '../../src/os/neighbor-reflex.ts'
import { enableIpv6, ip, macOf, makeWire, sleep, until } from '../lab/wire-namespace.ts'

const selectSource: ProbeSourceSelector = (link, target) =>
  selectProbeSource(link, target, { nodeAddress: null, isServiceAddress: () => false })

test('ARP and NDP probes receive replies from the fast path for Service addresses and from the kernel for interface addresses', async () => {
  makeWire('near', 'far')
  for (const name of ['near', 'far']) enableIpv6(name)
  ip('address', 'add', '10.0.0.1/24', 'dev', 'near')
  ip('address', 'add', '10.0.0.2/24', 'dev', 'far')
  // Both ends share one kernel, which by default ignores a request whose source is a local address.
  writeFileSync('/proc/sys/net/ipv4/conf/far/accept_local', '1')
  const links = openLinks()
  const linkOf = (name: string) => links.list().find((link) => link.name === name && link.linkLocal !== null)
  await until(() => linkOf('near') !== undefined && linkOf('far') !== undefined, 'link-local addresses')
  const [near, far] = [linkOf('near'), linkOf('far')]
  assert.ok(near && far)
  const reflex = openNeighborReflex({ pauseMs: 0 })
  for (const protocol of ['arp', 'ndp'] as const) reflex.attach(protocol, far)
  const claimed = ['10.9.9.9', '2001:db8::9']
  reflex.update(claimed.map((address) => ({ ip: address, reach: 'all' })))
  const asker = new Asker({ links: [near], selectSource, openPort: openAnswerPort, log: createLog('none') })
  const asked = ['10.0.0.2', ...claimed, '10.9.9.8', '2001:db8::8']
  const ask = async (to: string | null): Promise<Answer[]> => {
    for (const address of asked) asker.ask({ ip: address, to })
    await sleep(200)
    return [...asker.answers()]
  }
  const expected = ['10.0.0.2', ...claimed].map((address) => ({ ip: address, mac: macOf('far') }))
  assert.deepEqual((await ask(null)).toSorted(byAddress), expected)
  assert.deepEqual((await ask(macOf('far'))).toSorted(byAddress), expected, 'unicast probes get the same replies')
  ip('link', 'set', 'near', 'down')
  assert.deepEqual(await ask(null), [], 'probes on a link that is down are dropped without an error')
  asker.close()
  reflex.close()
  links.close()
})

function byAddress(a: Answer, b: Answer): number {
  return a.ip < b.ip ? -1 : 1
}
