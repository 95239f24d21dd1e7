// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the check of a peer whose BFD session has expired, with a memberlist on each IP family. Two nodes have no
 * majority, so their gateway is the only witness. The host `visitor` is that gateway.
 */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { DETECTOR_GRACE_MS } from '../../../src/speaker/membership/config.ts'
import { monotonicMs } from '../../framework/netns/arp-claim-log.ts'
import { FAST_DETECTOR_FLAG, type FailoverFixture } from '../../framework/netns/failover-fixture.ts'
import { renderFailoverManifests } from '../../framework/netns/failover-manifests.ts'
import { sleep } from '../../framework/netns/network-namespace.ts'
import { pollUntil } from '../../framework/netns/poll.ts'
import { createFailoverFixture, startArpProber } from './failover-setup.ts'

const NODES = ['node-1', 'node-2']
const SERVICE_IPV4 = '198.18.0.1'
const SERVICE_IPV6 = '2001:db8:1::1'
const FAMILIES = [
  { family: 'IPv4', prefix: '192.168.1.', prefixBits: 24, gateway: '192.168.1.1' },
  { family: 'IPv6', prefix: 'fd00::', prefixBits: 64, gateway: 'fe80::1' },
]
/** Longer than BFD's detection time, and shorter than the memberlist's. */
const FAULT_MS = 1500
const CARRIER_LOSS_MS = 2000
const MAX_DEFAULT_FAILOVER_MS = DETECTOR_GRACE_MS + 2000
const TIMEOUT_MS = 20_000

function countLogLines(fixture: FailoverFixture, node: string, text: string): number {
  return fixture.speaker(node).log.split(text).length - 1
}

/** Runs an action, and waits until the BFD session has come up once more on both nodes. */
async function waitForNewSession(fixture: FailoverFixture, action: () => Promise<void>): Promise<void> {
  const countSessions = () => NODES.map((node) => countLogLines(fixture, node, '"speakerBfdUp"'))
  const before = countSessions()
  await action()
  await pollUntil(
    () => countSessions().every((count, at) => count > (before[at] ?? 0)) || undefined,
    () => `the BFD session did not come up. ${fixture.speaker('node-1').describe()}`,
    TIMEOUT_MS,
  )
}

/**
 * Waits for the end of duplicate address detection, which takes a random time. A node cannot answer NDP before that, so
 * the quicker node would announce the IPv6 address for a moment.
 */
async function waitForLinkLocalAddress(fixture: FailoverFixture, node: string): Promise<void> {
  const command = ['ip', '-6', 'address', 'show', 'dev', 'eth0', 'scope', 'link', '-tentative']

  await pollUntil(
    async () => (await fixture.host(node).run(command)).includes('fe80::') || undefined,
    () => `${node} has no link-local address`,
    TIMEOUT_MS,
  )
}

async function startPair(
  { prefix, prefixBits, gateway }: (typeof FAMILIES)[number],
  flags: readonly string[] = [],
): Promise<FailoverFixture> {
  const fixture = await createFailoverFixture({ nodes: NODES })
  const nodes = NODES.map((name, at) => ({ name, address: `${prefix}${11 + at}` }))
  writeFileSync(
    join(fixture.manifests, 'objects.json'),
    renderFailoverManifests({ nodes, addresses: [SERVICE_IPV4, SERVICE_IPV6], preferred: 'node-1' }),
  )
  for (const { name, address } of [...nodes, { name: 'visitor', address: gateway }]) {
    await fixture.host(name).run(['ip', 'address', 'replace', `${address}/${prefixBits}`, 'dev', 'eth0', 'nodad'])
  }
  for (const node of NODES) await waitForLinkLocalAddress(fixture, node)
  for (const { name, address } of nodes) {
    await fixture.host(name).run(['ip', 'route', 'add', 'default', 'via', gateway, 'dev', 'eth0'])
    await fixture.start(name, { address, flags: ['--log-level=debug', ...flags] })
  }
  for (const node of NODES) await fixture.speaker(node).waitForLog('"speakerBfdUp"', TIMEOUT_MS)
  return fixture
}

for (const network of FAMILIES) {
  test(`the peer check of two speakers on ${network.family} tells a stall and a firewall from a cut link and a killed speaker`, async () => {
    const fixture = await startPair(network, [FAST_DETECTOR_FLAG])
    const prober = await startArpProber(fixture, [SERVICE_IPV4])
    const owner = fixture.getMac('node-1')
    await prober.waitForSoleOwner(owner)
    const countVerdicts = () => NODES.map((node) => countLogLines(fixture, node, '"speakerLost"'))

    // A stalled speaker accepts connections, and keeps its addresses.
    await waitForNewSession(fixture, async () => {
      fixture.speaker('node-1').signal('SIGSTOP')
      await sleep(FAULT_MS)
      fixture.speaker('node-1').signal('SIGCONT')
    })
    assert.deepEqual(countVerdicts(), [0, 0])

    // A node behind a firewall replies to ARP or NDP, and keeps its addresses.
    await waitForNewSession(fixture, async () => {
      const drop = 'meta l4proto { tcp, udp } th dport { 7946, 7947 } drop'
      await fixture
        .host('node-2')
        .run([
          'nft',
          `table inet t { chain c { type filter hook input priority 0; ${drop}; }; chain d { type filter hook output priority 0; ${drop}; }; }`,
        ])
      await sleep(FAULT_MS)
      await fixture.host('node-2').run(['nft', 'delete table inet t'])
    })
    assert.deepEqual(countVerdicts(), [0, 0])

    // Only the node that still reaches the gateway declares the other dead.
    await waitForNewSession(fixture, async () => {
      await fixture.partition(['node-1'])
      await Promise.all([prober.waitForTakeover(owner, monotonicMs()), sleep(FAULT_MS)])
      await fixture.heal(['node-1'])
    })
    assert.deepEqual([countVerdicts(), countLogLines(fixture, 'node-2', '"silentWithWitness"')], [[0, 1], 1])
    await prober.waitForSoleOwner(owner)

    // A killed speaker refuses connections, which needs no witness.
    await fixture.setLinkState('visitor', 'down')
    fixture.speaker('node-1').signal('SIGKILL')
    await prober.waitForSoleOwner(fixture.getMac('node-2'))
    assert.equal(countLogLines(fixture, 'node-2', '"connectionRefused"'), 1)
  })

  test(`by default, two speakers on ${network.family} move no address in a short outage, and those of a dead node after the grace period`, async () => {
    const fixture = await startPair(network)
    const prober = await startArpProber(fixture, [SERVICE_IPV4])
    const owner = fixture.getMac('node-1')
    await prober.waitForSoleOwner(owner)
    const solicit = async () =>
      (await fixture.host('client').run(['ndisc6', '-q', '-1', '-n', SERVICE_IPV6, 'eth0'])).trim().toLowerCase()
    const countTakeovers = () => countLogLines(fixture, 'node-2', '"serviceAnnounced"')
    const [fromMs, takeoversBefore] = [monotonicMs(), countTakeovers()]

    await waitForNewSession(fixture, async () => {
      await fixture.partition(['node-1'])
      await sleep(FAULT_MS)
      await fixture.heal(['node-1'])
      await sleep(DETECTOR_GRACE_MS) // A verdict that was only postponed would come in this time.
    })
    await waitForNewSession(fixture, async () => {
      await fixture.setLinkState('node-1', 'down')
      await sleep(CARRIER_LOSS_MS)
      await fixture.setLinkState('node-1', 'up')
      await sleep(DETECTOR_GRACE_MS)
    })
    assert.deepEqual([...prober.record.listClaimants(SERVICE_IPV4, { fromMs, toMs: monotonicMs() })], [owner])
    assert.deepEqual([await solicit(), countTakeovers()], [owner, takeoversBefore])

    const diedMs = monotonicMs()
    await fixture.setLinkState('node-1', 'down')
    fixture.speaker('node-1').signal('SIGKILL')
    const elapsedMs = (await prober.waitForTakeover(owner, diedMs)) - diedMs
    assert.ok(elapsedMs >= DETECTOR_GRACE_MS && elapsedMs <= MAX_DEFAULT_FAILOVER_MS, `${elapsedMs} ms`)
    assert.equal(await solicit(), fixture.getMac('node-2'))
  })
}
