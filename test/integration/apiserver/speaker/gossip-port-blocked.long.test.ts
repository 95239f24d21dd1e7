// SPDX-License-Identifier: Apache-2.0
/**
 * Blocks the memberlist port between node-1 and node-2, and then kills node-3. Checks events, `status` and `doctor`
 * while a client sends ARP requests for the addresses.
 */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { getNestedString } from '../../../../src/lib/unstructured.ts'
import { rankL2Candidates } from '../../../../src/plan/l2-election.ts'
import { applyManifests } from '../../../framework/apiserver/apply-manifests.ts'
import { LAUNCHER } from '../../../framework/apiserver/metallb-process.ts'
import {
  buildEndpointSlice,
  buildMetallbObject,
  buildPool,
  buildService,
} from '../../../framework/apiserver/object-builders.ts'
import { waitForObjects } from '../../../framework/apiserver/wait-for-objects.ts'
import { mention } from '../../../framework/mention.ts'
import { monotonicMs } from '../../../framework/netns/arp-claim-log.ts'
import { ArpProber } from '../../../framework/netns/arp-prober.ts'
import { eventually, pollUntil } from '../../../framework/netns/poll.ts'
import { NODE_NAMES, RoutersFixture } from '../routers/routers-fixture.ts'
import { startSpeakerPod } from '../routers/routers-speaker-pods.ts'

const BLOCKED_NODES = ['node-1', 'node-2'] as const
const IPS = Array.from({ length: 6 }, (_, at) => `10.0.0.${100 + at}`)
const TIMEOUT_MS = 40_000

const fixture = await RoutersFixture.start()
const { cluster } = fixture
const NODE_2_ADDRESS = fixture.host('node-2').config.address
const BLOCK_GOSSIP_RULESET = `table ip wall {
  chain in { type filter hook input priority 0; ip saddr ${NODE_2_ADDRESS} meta l4proto { tcp, udp } th dport 7946 drop; }
  chain out { type filter hook output priority 0; ip daddr ${NODE_2_ADDRESS} meta l4proto { tcp, udp } th dport 7946 drop; }
}`
let prober: ArpProber

before(async () => {
  await fixture.assignAddresses({
    'node-1': '10.0.0.11/24',
    'node-2': '10.0.0.12/24',
    'node-3': '10.0.0.13/24',
    client: '10.0.0.200/24',
  })
  await cluster.kubectl(
    '-n',
    'metallb-system',
    'create',
    'secret',
    'generic',
    'memberlist',
    `--from-literal=secretkey=${'a'.repeat(32)}`,
  )
  await applyManifests(cluster.client, [
    buildPool('lan', `${IPS[0]}-${IPS.at(-1)}`),
    buildMetallbObject('L2Advertisement', 'lan', {}),
  ])
  await applyManifests(
    cluster.client,
    IPS.flatMap((_, at) => [buildService(`web-${at}`), buildEndpointSlice(`web-${at}`, NODE_NAMES)]),
  )
  await Promise.all(NODE_NAMES.map(async (node) => await startSpeakerPod(fixture, node)))
  prober = new ArpProber(fixture.host('client'), IPS, 50_000)
  await prober.waitUntilReady()
  await waitForElectedOwners(NODE_NAMES)
})
after(async () => {
  await prober.stop()
  await fixture.close()
})

/** Returns the addresses for which, since `fromMs`, no node or a node other than the elected one has replied. */
function findMisownedAddresses(nodes: readonly (typeof NODE_NAMES)[number][], fromMs: number): readonly string[] {
  return IPS.filter((ip) => {
    const owner = nodes.find((node) => node === rankL2Candidates({ candidates: nodes, ads: [], ip })[0])
    const macs = [...prober.record.listClaimants(ip, { fromMs, toMs: monotonicMs() })]
    return macs.join() !== (owner && fixture.host(owner).config.mac)
  })
}

async function waitForElectedOwners(nodes: readonly (typeof NODE_NAMES)[number][]): Promise<void> {
  const listMisowned = () => findMisownedAddresses(nodes, monotonicMs() - 500)
  await pollUntil(
    () => listMisowned().length === 0 || undefined,
    () => `${listMisowned().join()} do not have exactly the elected owner`,
    TIMEOUT_MS,
  )
}

/** Waits until both Nodes have a Warning event with this reason whose message matches. */
async function waitForNodeWarnings(reason: string, message: RegExp): Promise<void> {
  await waitForObjects(cluster.client, `/api/v1/events?fieldSelector=reason%3D${reason},type%3DWarning`, {
    holds: (events) => {
      const matching = [...events.values()].filter((event) => message.test(getNestedString(event, 'message')))
      return BLOCKED_NODES.every((node) =>
        matching.some((event) => getNestedString(event, 'involvedObject', 'name') === node),
      )
    },
    what: `both Nodes have the event ${reason}`,
    deadlineMs: TIMEOUT_MS,
  })
}

/** Repeats `metallb COMMAND` until it prints the message below the heading. */
async function waitForCliOutput(command: string, heading: RegExp, message: RegExp): Promise<void> {
  await eventually(
    async () => {
      const { stdout, stderr } = await cluster.run([LAUNCHER, command])
      const failure = `${command} does not print ${message} below ${heading}:\n${stdout}${stderr}`
      assert.match(stdout, heading, failure)
      assert.match(stdout.slice(stdout.search(heading)), message, failure)
    },
    { timeoutMs: TIMEOUT_MS, intervalMs: 1000 },
  )
}

test('events, doctor and status name the nodes and the port when two speakers reach each other only through a third', async (context) => {
  const message = mention('node-1 and node-2', 'through node-3', 'port 7946')
  await fixture.host('node-1').run(['nft', '-f', '-'], BLOCK_GOSSIP_RULESET)
  const closedMs = monotonicMs()
  await waitForNodeWarnings('SpeakerIndirectOnly', message)
  context.diagnostic(`both events after ${Math.round(monotonicMs() - closedMs)} ms`)
  await waitForCliOutput('doctor', mention('! Memberlist'), message)
  await waitForCliOutput('status', /SPEAKERS/, message)
})

test('when only BFD connects two speakers, the blocked gossip port is reported as an error and each address keeps one owner', async (context) => {
  const message = mention('node-1 and node-2', 'only by BFD')
  await fixture.speaker('node-3').kill()
  const diedMs = monotonicMs()
  await waitForNodeWarnings('GossipPortBlocked', message)
  context.diagnostic(`both events after ${Math.round(monotonicMs() - diedMs)} ms`)
  await waitForElectedOwners(BLOCKED_NODES)
  const fromMs = monotonicMs()
  await waitForCliOutput('doctor', mention('✗ Memberlist'), message)
  await waitForCliOutput('status', /SPEAKERS/, message)
  // A speaker logs this when its memberlist would have declared the other speaker dead.
  for (const node of BLOCKED_NODES) await fixture.speaker(node).waitForLog(({ event }) => event === 'gossipPortBlocked')
  await sleep(4000) // Wait longer than one BFD mesh response remains valid.
  assert.deepEqual(findMisownedAddresses(BLOCKED_NODES, fromMs), [])
})

test('the last speaker takes over all addresses when its peer dies while the gossip port is blocked', async () => {
  await fixture.speaker('node-2').kill()
  await waitForElectedOwners(['node-1'])
})
