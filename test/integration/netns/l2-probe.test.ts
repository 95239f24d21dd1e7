// SPDX-License-Identifier: Apache-2.0
/** Tests two speakers that probe each other's addresses on a real link. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { rankL2Candidates } from '../../../src/plan/l2-election.ts'
import { generateServiceAddresses } from '../../framework/netns/failover-manifests.ts'
import { run } from '../../framework/netns/run-command.ts'
import { addHostAddresses, createL2ProbeFixture, LOG_TIMEOUT_MS, listProbeWarnings } from './l2-probe-fixture.ts'

const nodes = ['node-1', 'node-2']
const listAddressesOwnedBy = (node: string) =>
  generateServiceAddresses(60).filter((ip) => rankL2Candidates({ candidates: nodes, ads: [], ip })[0] === node)

test('ARP/NDP probes distinguish a conflicting host, a switch filter, kube-proxy without strictARP and proxy ARP', async () => {
  const [conflicting = '', unresponsive = '', healthy = '', bound = ''] = listAddressesOwnedBy('node-1')
  const proxied = listAddressesOwnedBy('node-2').slice(0, 4)
  const fixture = await createL2ProbeFixture({
    nodes,
    addresses: [healthy, conflicting, unresponsive, bound, ...proxied],
  })

  await addHostAddresses(fixture, 'visitor', [conflicting])
  await addHostAddresses(fixture, 'node-2', [bound]) // kube-proxy does this in IPVS mode.
  // With local routes, the kernel replies immediately and only for these addresses.
  await fixture
    .host('client')
    .run(['ip', '-batch', '-'], proxied.map((ip) => `route add local ${ip} dev lo`).join('\n'))
  const filter = `chain in { type filter hook ingress device node-1 priority 0; arp saddr ip ${unresponsive} drop; }`
  await run(['nft', '-f', '-'], `table netdev switch { ${filter}; }`)

  await fixture.startAll()
  await fixture.speaker('node-1').waitForLog('"event":"proxyArp"', LOG_TIMEOUT_MS)
  for (const event of ['addressConflict', 'addressUnresponsive', 'duplicateResponder']) {
    await fixture.speaker('node-2').waitForLog(`"event":"${event}"`, LOG_TIMEOUT_MS)
  }

  assert.match(
    listProbeWarnings(fixture, 'node-1').join('\n'),
    new RegExp(`^proxyArp Host ${fixture.getMac('client')} [^\n]+$`),
  )
  assert.deepEqual(
    listProbeWarnings(fixture, 'node-2').map((line) => line.split(/\. (?:To end|Check|If) /)[0]),
    [
      `addressConflict ${conflicting}: Host ${fixture.getMac('visitor')} answers for the address on interface eth0 of node-2`,
      `addressUnresponsive ${unresponsive}: Node node-1 should answer for the address, but node-2 gets no ARP/NDP reply on interface eth0. Node node-1 itself is reachable there`,
      `duplicateResponder ${bound}: Both node-1 and node-2 answer for the address. The kernel of node-2 sends the extra reply`,
    ],
  )

  const learnt = await fixture.host('visitor').run(['ip', '-4', 'neighbor'])
  // node-1 also probes the address if it starts well before node-2. Each neighbor entry must be correct, whichever node
  // caused it.
  const entries = learnt.match(/^\S+ dev eth0 lladdr \S+/gm) ?? []
  const [first, second] = nodes.map((node, at) => `198.18.255.${at + 1} dev eth0 lladdr ${fixture.getMac(node)}`)
  assert.deepEqual(
    entries.filter((entry) => entry !== first),
    [second],
  )
})
