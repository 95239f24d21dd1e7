// SPDX-License-Identifier: Apache-2.0
/** Tests with real packets how two speakers serve the clients on a card that has no address. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runIpBatch } from '../../framework/netns/ip-batch.ts'
import { eventually } from '../../framework/netns/poll.ts'
import {
  CLIENT_NETWORKS,
  createClientLinkFixture,
  getLanMac,
  listResponders,
  SERVICE_IPS,
} from './client-link-fixture.ts'

const [IPV4, IPV6] = SERVICE_IPS

test("the announcer serves the clients on a card without an address, although the pool is in another card's subnet", async (context) => {
  const fixture = await createClientLinkFixture(context, ['node-1', 'node-2'])
  const [client, visitor] = [fixture.host('client'), fixture.host('visitor')]
  const [announcerMac, visitorMac] = [getLanMac('node-1'), fixture.getMac('visitor')]

  // Capture gratuitous ARP, and neighbor advertisements to a multicast group.
  const announcements = '(arp and arp[14:4] = arp[24:4]) or (ip6 multicast and icmp6 and ip6[40] = 136)'
  const tcpdump = ['tcpdump', '-Z', 'root', '-lne', '--immediate-mode', '-i', 'eth0', announcements]
  const capture = fixture.startProcess('client', 'announcements', tcpdump)
  await capture.waitForLog('listening on')
  await fixture.startAll()

  await context.test('only the announcer answers, and only repeated requests', async () => {
    await eventually(async () => assert.deepEqual(await listResponders(2), [[announcerMac], [announcerMac]]))

    assert.deepEqual(await listResponders(1, 'visitor'), [[], []])
  })

  await context.test("a client's kernel resolves the addresses", async () => {
    await eventually(async () => {
      await Promise.all(SERVICE_IPS.map((ip) => client.run(['sh', '-c', `ping -c 1 -W 1.2 ${ip} || true`])))
      for (const ip of SERVICE_IPS) assert.match(await client.run(['ip', 'neighbor', 'show', ip]), RegExp(announcerMac))
    })
  })

  await context.test('a host passes duplicate address detection, and then has the addresses to itself', async () => {
    await visitor.run(['sysctl', '-w', 'net.ipv6.conf.eth0.accept_dad=1', 'net.ipv6.conf.eth0.dad_transmits=2'])
    await runIpBatch('visitor', [`address add ${IPV6}/80 dev eth0`])
    assert.equal(await visitor.run(['sh', '-c', `arping -r -0 -c 3 -i eth0 ${IPV4} || true`]), '')
    await runIpBatch('visitor', [`address add ${IPV4}/24 dev eth0`])
    await eventually(async () => assert.equal(await visitor.run(['ip', '-6', 'address', 'show', 'tentative']), ''))

    assert.deepEqual(await listResponders(3), [[visitorMac], [visitorMac]])
  })

  await context.test('the addresses are announced only when the card gets on-link routes', async () => {
    assert.doesNotMatch(capture.log, /02:00:00:00:01:0/)

    await runIpBatch('visitor', [`address del ${IPV4}/24 dev eth0`, `address del ${IPV6}/80 dev eth0`])
    await runIpBatch(
      'node-1',
      CLIENT_NETWORKS.map((network) => `route add ${network} dev lan`),
    )

    await capture.waitForLog(`who-has ${IPV4}`)
    await capture.waitForLog(`tgt is ${IPV6}`)
    assert.deepEqual(await listResponders(1), [[announcerMac], [announcerMac]])
  })
})
