// SPDX-License-Identifier: Apache-2.0
/** Tests L2 probes when two nodes announce one address on a real link. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { rankL2Candidates } from '../../../src/plan/l2-election.ts'
import { mention } from '../../framework/mention.ts'
import type { FailoverFixture } from '../../framework/netns/failover-fixture.ts'
import { generateServiceAddresses } from '../../framework/netns/failover-manifests.ts'
import { pollUntil } from '../../framework/netns/poll.ts'
import { run } from '../../framework/netns/run-command.ts'
import { createSecretDirectory } from './failover-setup.ts'
import { addHostAddresses, createL2ProbeFixture, LOG_TIMEOUT_MS, listProbeWarnings } from './l2-probe-fixture.ts'
import { SERF_COMPATIBLE_LAUNCHER, SerfMemberProcess } from './serf-member.ts'

const nodes = ['node-1', 'node-2']

test("with different gossip keys, ARP/NDP probes attribute a conflict to the other speaker's node instead of an external host", async () => {
  const fixture = await createL2ProbeFixture({ nodes, addresses: ['198.18.0.1'] })
  await Promise.all(
    nodes.map((node) => fixture.start(node, { secret: createSecretDirectory(`the secret of ${node}`) })),
  )
  for (const node of nodes) await fixture.speaker(node).waitForLog('"event":"duplicateResponder"', LOG_TIMEOUT_MS)

  const [warning = '', ...others] = listProbeWarnings(fixture, 'node-1')
  assert.match(warning, mention('duplicateResponder', '198.18.0.1', 'node-1 and node-2', 'on node-2', 'different key'))
  assert.deepEqual(others, [])
})

/** Starts two speakers, and then blocks the ports of their memberlist and their BFD session. */
async function startSeparatedSpeakers(): Promise<FailoverFixture> {
  const fixture = await createL2ProbeFixture({ nodes, addresses: ['198.18.0.1'] })
  await fixture.startAll()

  const rule = 'meta l4proto { tcp, udp } th dport { 7946, 7947 } drop'
  const firewall = `table inet cut { chain in { type filter hook input priority 0; ${rule}; }; }`
  for (const node of nodes) await fixture.host(node).run(['nft', '-f', '-'], firewall)
  return fixture
}

test('with the gossip port and the roll call blocked between two speakers, the ARP/NDP probe report names the port to open', async (t) => {
  // A node's own firewall does not stop the roll call, so the switch must drop it.
  const filter = 'table bridge cut { chain forward { type filter hook forward priority 0; udp dport 7948 drop; }; }'
  await run(['nft', '-f', '-'], filter)
  t.after(() => run(['nft', 'delete table bridge cut']))

  const fixture = await startSeparatedSpeakers()

  const report = mention('Both', 'speaker on node-1', 'separate memberlist', 'open port 7946', 'duplicateResponder')
  await fixture.speaker('node-2').waitForLog(report, LOG_TIMEOUT_MS)
})

test('a speaker that has yielded an address in the roll call does not report that it answers too', async () => {
  const fixture = await startSeparatedSpeakers()

  const listWarnings = () => nodes.flatMap((node) => listProbeWarnings(fixture, node))
  const warning = await pollUntil(
    () => listWarnings().find((line) => line.startsWith('duplicateResponder')),
    () => `no speaker names the node that answers: ${listWarnings().join('\n')}`,
    LOG_TIMEOUT_MS,
  )
  assert.match(warning, mention('198.18.0.1', 'in place of'))
})

test('ARP/NDP probes report a MetalLB speaker that disagrees on ownership, and only note an unknown host beside it', async () => {
  const all = ['node-1', 'node-2', 'node-3']
  const findOwner = (ip: string) => rankL2Candidates({ candidates: all, ads: [], ip })[0]
  const [agreed = '', unresponsive = ''] = generateServiceAddresses(60).filter((ip) => findOwner(ip) === 'node-3')
  const duplicated = generateServiceAddresses(60).find((ip) => findOwner(ip) === 'node-1') ?? ''
  const ipv6 =
    generateServiceAddresses(10)
      .map((_, at) => `2001:db8:1::1${at}`)
      .find((ip) => findOwner(ip) === 'node-1') ?? ''

  const fixture = await createL2ProbeFixture({
    addresses: [agreed, unresponsive, duplicated, ipv6],
    launcher: SERF_COMPATIBLE_LAUNCHER,
  })

  // serf stands in for the memberlist of MetalLB's speaker, and the kernel stands in for its responder.
  await new SerfMemberProcess(fixture, 'node-3').program.waitForLog('Serf agent running')
  await addHostAddresses(fixture, 'node-3', [agreed, duplicated])
  await addHostAddresses(fixture, 'visitor', [ipv6])
  await Promise.all(nodes.map((node) => fixture.start(node)))

  const proberNode = rankL2Candidates({ candidates: nodes, ads: [], ip: unresponsive })[0] ?? ''
  const missingReply = mention(unresponsive, 'node-3 should answer', 'addressUnresponsive')
  const duplicateReply = mention(duplicated, 'node-1 and node-3', "MetalLB's speaker", 'duplicateResponder')
  const unknownHost = mention(fixture.getMac('visitor'), ipv6, 'unidentifiedResponder')
  await fixture.speaker(proberNode).waitForLog(missingReply, LOG_TIMEOUT_MS)
  await fixture.speaker('node-2').waitForLog(duplicateReply, LOG_TIMEOUT_MS)
  await fixture.speaker('node-2').waitForLog(unknownHost, LOG_TIMEOUT_MS)

  const others = nodes
    .flatMap((node) => listProbeWarnings(fixture, node))
    .filter((line) => mention(agreed).test(line) || line.includes(ipv6))
  assert.deepEqual(others, [])
})

test('NDP probes report an IPv6 address conflict', async () => {
  const ip = '2001:db8:1::10'
  const fixture = await createL2ProbeFixture({ nodes, addresses: [ip] })
  await addHostAddresses(fixture, 'visitor', [ip])
  await fixture.startAll()
  const [, prober = ''] = rankL2Candidates({ candidates: nodes, ads: [], ip })
  const conflict = mention(ip, `host ${fixture.getMac('visitor')}`, 'addressConflict')
  await fixture.speaker(prober).waitForLog(conflict, LOG_TIMEOUT_MS)
})
