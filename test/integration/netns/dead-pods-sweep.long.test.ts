// SPDX-License-Identifier: Apache-2.0
/** Tests the sweep of UDP flows in a large conntrack table, and prints how long it and a change of the rules take. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { after, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { AGENT_BINARY, TIMEOUT_MS } from '../../framework/nftables/conn-forwarding-fixture.ts'
import { DeadPodsNode, runOnNode, type TestAddress } from '../../framework/nftables/dead-pods-fixture.ts'

/** Five addresses have this many flows each. Two of them have a dead Pod. */
const FLOWS_PER_ADDRESS = 50_000
const SOURCE_PORTS = 10

const node = await DeadPodsNode.start([AGENT_BINARY])
after(() => node.stop())

/** Reads the size of node-1's conntrack table. It starts no process, so it takes no noticeable time. */
function countFlows(): number {
  const [, firstCpu = ''] = readFileSync(`/proc/${node.agent.process.pid}/net/stat/nf_conntrack`, 'utf8').split('\n')
  return Number.parseInt(firstCpu, 16)
}

/** Opens each flow with another pair of ports. */
async function openFlows({ ip, family }: TestAddress, firstSourcePort: number): Promise<void> {
  for (let index = 0; index < SOURCE_PORTS; index++) {
    const socket = createSocket(family === 'ipv4' ? 'udp4' : 'udp6').bind(firstSourcePort + index)
    await once(socket, 'listening')

    for (let port = 1; port <= FLOWS_PER_ADDRESS / SOURCE_PORTS; port++) {
      await new Promise((resolve) => socket.send('?', port, ip, resolve))
    }
    socket.close()
  }
}

test('a sweep of 250,000 conntrack entries lets the nftables agent write changes meanwhile', async (t) => {
  await runOnNode('sysctl', 'net.netfilter.nf_conntrack_udp_timeout=600')
  const addresses = (['ipv4', 'ipv6', 'ipv4', 'ipv6', 'ipv4'] as const).map((family) => node.takeAddress(t, family))
  for (const [index, address] of addresses.entries()) await openFlows(address, 10_000 + index * SOURCE_PORTS)
  for (const address of addresses.slice(0, 2)) await address.list('replaceable')

  const changed = node.takeAddress(t, 'ipv4')
  const before = countFlows()
  const remaining = before - 2 * FLOWS_PER_ADDRESS
  assert.ok(before >= addresses.length * FLOWS_PER_ADDRESS, `conntrack has only ${before} entries`)

  const changeTimesMs: number[] = []
  const startMs = performance.now()
  assert.ok(node.speaker.resetStaleConnections())
  while (countFlows() > remaining) {
    const changeStartMs = performance.now()
    assert.ok(changeStartMs - startMs < TIMEOUT_MS, `the sweep has missed ${countFlows() - remaining} flows`)

    await changed.list(changeTimesMs.length % 2 === 0 ? 'suspect' : null)
    changeTimesMs.push(performance.now() - changeStartMs)
    await sleep(20)
  }

  const sweepMs = Math.round(performance.now() - startMs)
  const slowestMs = Math.ceil(Math.max(...changeTimesMs))
  t.diagnostic(`the sweep took ${sweepMs} ms, and the slowest of ${changeTimesMs.length} changes ${slowestMs} ms`)
  assert.ok(changeTimesMs.length > 2, 'the changes have waited for the sweep')
})
