// SPDX-License-Identifier: Apache-2.0
/** Tests L2 probes when two nodes announce one address on a real link. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { rankL2Candidates } from '../../../src/plan/l2-election.ts'
import { generateServiceAddresses } from '../../framework/netns/failover-manifests.ts'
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
  assert.deepEqual(listProbeWarnings(fixture, 'node-1'), [
    'duplicateResponder 198.18.0.1: Both node-1 and node-2 answer for the address. The speaker on node-2 is in a separate memberlist with a different key. Restart the speakers that have the old key.',
  ])
})

test('with the gossip port blocked between two speakers, the ARP/NDP probe report names the port to open', async () => {
  const fixture = await createL2ProbeFixture({ nodes, addresses: ['198.18.0.1'] })
  await fixture.startAll()
  const rule = 'meta l4proto { tcp, udp } th dport { 7946, 7947 } drop'
  const firewall = `table inet cut { chain in { type filter hook input priority 0; ${rule}; }; }`
  for (const node of nodes) await fixture.host(node).run(['nft', '-f', '-'], firewall)
  await fixture
    .speaker('node-2')
    .waitForLog(
      'node-1 answer for the address. The speaker on node-1 is in a separate memberlist. Open port 7946',
      LOG_TIMEOUT_MS,
    )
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
  await fixture.speaker(proberNode).waitForLog(`${unresponsive}: Node node-3 should answer`, LOG_TIMEOUT_MS)
  await fixture
    .speaker('node-2')
    .waitForLog(`${duplicated}: Both node-1 and node-3 answer for the address. MetalLB's speaker`, LOG_TIMEOUT_MS)
  await fixture.speaker('node-2').waitForLog(`${fixture.getMac('visitor')}) answered for ${ipv6}`, LOG_TIMEOUT_MS)

  const others = nodes
    .flatMap((node) => listProbeWarnings(fixture, node))
    .filter((line) => line.includes(` ${agreed}:`) || line.includes(ipv6))
  assert.deepEqual(others, [])
})

test('NDP probes report an IPv6 address conflict', async () => {
  const ip = '2001:db8:1::10'
  const fixture = await createL2ProbeFixture({ nodes, addresses: [ip] })
  await addHostAddresses(fixture, 'visitor', [ip])
  await fixture.startAll()
  const [, prober = ''] = rankL2Candidates({ candidates: nodes, ads: [], ip })
  await fixture.speaker(prober).waitForLog(`${ip}: Host ${fixture.getMac('visitor')} answers`, LOG_TIMEOUT_MS)
})
