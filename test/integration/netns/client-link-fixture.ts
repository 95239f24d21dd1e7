// SPDX-License-Identifier: Apache-2.0
/**
 * A network in which the clients have a link of their own, which the nodes reach through `lan`. The Service addresses
 * lie in that link's network, and also in the wider network of the nodes' `eth0`.
 */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { PARTITION_SWITCH } from '../../framework/netns/bridge-network.ts'
import { FailoverFixture } from '../../framework/netns/failover-fixture.ts'
import { runIpBatch } from '../../framework/netns/ip-batch.ts'
import { run } from '../../framework/netns/run-command.ts'
import { getSandboxDirectory } from '../../framework/netns/sandbox.ts'

export const SERVICE_IPS = ['198.18.50.100', '2001:db8:1:0:50::100'] as const
export const CLIENT_NETWORKS = ['198.18.50.0/24', '2001:db8:1:0:50::/80'] as const

/** Returns the MAC address of a node's `lan`. */
export function getLanMac(node: string): string {
  return `02:00:00:00:01:0${node.at(-1)}`
}

/** Returns the commands that give an interface the addresses with this host number in the clients' networks. */
export function buildClientAddressCommands(device: string, host: number): string[] {
  return [
    `address add 198.18.50.${host}/24 dev ${device}`,
    `address add 2001:db8:1:0:50::${host}/80 dev ${device} nodad`,
  ]
}

/** Builds the network, in which `lan` has no address yet. The first node announces while it can. */
export async function createClientLinkFixture(
  context: TestContext,
  nodes: readonly string[],
): Promise<FailoverFixture> {
  const directory = getSandboxDirectory() ?? assert.fail('this fixture needs a sandbox')
  const fixture = await FailoverFixture.build({ directory, nodes, addresses: SERVICE_IPS, preferred: nodes[0] ?? '' })
  context.after(() => fixture.tearDown())

  await fixture.partition(['client', 'visitor'])
  await runIpBatch('client', buildClientAddressCommands('eth0', 50))
  await runIpBatch('visitor', buildClientAddressCommands('eth0', 51))

  for (const [at, node] of nodes.entries()) {
    const peer = `peer name lan address ${getLanMac(node)} netns ${node}`
    await run(['ip', '-batch', '-'], `link add lan-${node} up master ${PARTITION_SWITCH} type veth ${peer}`)
    await runIpBatch(node, [
      `address add 198.18.0.${at + 1}/16 dev eth0`,
      `address add 2001:db8:1::${at + 1}/64 dev eth0 nodad`,
      'link set lan up',
    ])
  }
  return fixture
}

/** Sends `count` requests for each Service address, a second apart, and returns the MAC addresses in the replies. */
export function listResponders(count: number, host = 'client'): Promise<string[][]> {
  const [ipv4, ipv6] = SERVICE_IPS
  const scripts = [
    `arping -r -c ${count} -i eth0 ${ipv4}`,
    `for _ in $(seq ${count}); do ndisc6 -m -n -q -r 1 -w 1000 ${ipv6} eth0; done`,
  ]

  return Promise.all(
    scripts.map(async (script) => {
      // Without a reply, arping exits with 1 and ndisc6 with 2.
      const output = await run(['ip', 'netns', 'exec', host, 'sh', '-c', `${script}; [ $? -le 2 ]`])
      return [...new Set(output.toLowerCase().match(/(?:\w\w:){5}\w\w/g))]
    }),
  )
}
