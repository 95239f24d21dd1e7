// SPDX-License-Identifier: Apache-2.0
/** Searches for a packet that passes a firewall because of our tables. firewall-search/README.md describes the search. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { TCP_FLAGS } from '../../framework/nftables/conn-forwarding-forged-packets.ts'
import { createSeededRandomInt } from '../../framework/seeded-random.ts'
import { Generator } from './firewall-search/generators.ts'
import { Lab, type PacketCounts, type Scenario } from './firewall-search/lab.ts'
import { Oracle, type Violation } from './firewall-search/oracle.ts'
import { formatTestCase, type TestCase } from './firewall-search/packets.ts'
import { formatFirewall } from './firewall-search/rulesets.ts'
import { FAMILIES, NODES } from './firewall-search/topology.ts'

const TEST_CASES_PER_SEED = 1000
const DEFAULT_SEEDS = process.env['METALLB_EMULATED'] ? '1-3' : '1-20'
const [FIRST_SEED = 0, LAST_SEED = FIRST_SEED] = (process.env['SEARCH_SEEDS'] ?? DEFAULT_SEEDS).split('-').map(Number)

const lab = await Lab.start()
after(() => lab.stop())

function formatViolation(seed: number, scenario: Scenario, { description, testCase }: Violation): string {
  const { firewalls, ...settings } = scenario
  const family = testCase[0]?.[0]?.flow.family ?? 'ipv4'
  const formatNode = (node: (typeof NODES)[number]) =>
    `node-${node} has rp_filter=${firewalls[node].reversePathFilter}, and ${formatFirewall(firewalls[node], family)}`

  return [
    `With SEARCH_SEEDS=${seed}, ${description}.`,
    formatTestCase(testCase),
    `scenario: ${JSON.stringify(settings)}`,
    ...NODES.map(formatNode),
  ].join('\n')
}

/** Returns whether a test case has a TCP segment for a connection that is already open. */
function hasLaterSegment(testCase: TestCase): boolean {
  return testCase.flat().some(({ tcpFlags = TCP_FLAGS.syn }) => (tcpFlags & TCP_FLAGS.syn) === 0)
}

test('our tables get no random packet past a firewall, and send no reset to a client that it denies', async (t) => {
  const totals: PacketCounts = {}
  const addToTotals = (counts: PacketCounts) => {
    for (const [name, count] of Object.entries(counts)) totals[name] = (totals[name] ?? 0) + count
  }

  for (let seed = FIRST_SEED; seed <= LAST_SEED; seed++) {
    await t.test(`seed ${seed}`, async () => {
      const generator = new Generator(createSeededRandomInt(seed))
      const scenario = generator.drawScenario()
      const testCases = Array.from({ length: TEST_CASES_PER_SEED }, () => generator.drawTestCase())
      await lab.configure(scenario)

      const oracle = new Oracle(lab, scenario)
      const [violation] = await oracle.findViolations(testCases)
      addToTotals({ packets: testCases.flat(2).length, deliveries: oracle.deliveryCount })
      if (violation) assert.fail(formatViolation(seed, scenario, await oracle.shrink(violation)))

      await lab.provokeResets(testCases.filter(hasLaterSegment))
      for (const node of NODES) {
        const counts = await lab.countPackets(node)
        addToTotals(counts)

        const illegalResets = FAMILIES.map((family) => counts[`illegal_resets ${family}`])
        assert.deepEqual(illegalResets, [0, 0], `With SEARCH_SEEDS=${seed}, node-${node} has sent illegal resets.`)
      }
    })
  }

  // The search proves nothing unless its packets have reached our rules and the receivers.
  t.diagnostic(JSON.stringify(totals))
  const packetNames = FAMILIES.flatMap((family) =>
    ['redispatched', 'forwarded', 'resets'].map((name) => `${name} ${family}`),
  )
  for (const name of ['deliveries', ...packetNames]) {
    assert.ok(totals[name], `the count "${name}" is 0`)
  }
})
