// SPDX-License-Identifier: Apache-2.0
/**
 * Tests connection forwarding with 1,000 established connections on an e2e cluster. CONNECTION_SEEDS is the number of
 * seeds per kube-proxy mode. Each test builds on the state that the previous one left.
 */
import '../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { dirname, join } from 'node:path'
import { before, type TestContext, test } from 'node:test'
import { E2E_TIMEOUT_MS } from '../framework/cluster/e2e-fixture.ts'
import type { BrokenConnection } from '../framework/connections/connections-client.ts'
import {
  type ConnectionForwardingFixture,
  createConnectionForwardingFixture,
  rollOutHelmValue,
  runHelm,
} from '../framework/connections/connections-fixture.ts'
import { RandomDisruptionRunner } from '../framework/connections/random-disruptions.ts'
import { assertRollingUpdates } from '../framework/connections/rolling-updates.ts'
import { mention } from '../framework/mention.ts'
import { pollUntil } from '../framework/netns/poll.ts'
import { run } from '../framework/netns/run-command.ts'
import { assertSharingWithDifferentPods } from './shared-address.ts'

const SEEDS = Number(process.env['CONNECTION_SEEDS'] ?? 1)
const CONNECTIONS = 1000
const PLUGIN = join(import.meta.dirname, '../../bin/kubectl-metallb')

let fixture: ConnectionForwardingFixture
before(async () => {
  fixture = await createConnectionForwardingFixture()
})

type LoadOptions = Readonly<{ ips?: readonly string[]; events?: RandomDisruptionRunner }>

/** Runs `work` under load and returns the connections that broke although their Pod and node stayed alive. */
async function collectBrokenConnections(
  t: TestContext,
  work: () => Promise<unknown>,
  options: LoadOptions = {},
): Promise<readonly BrokenConnection[]> {
  const { ips = [...fixture.ips.lan, ...fixture.ips.routed], events } = options
  await fixture.sendCommand({ type: 'hold', ips, each: CONNECTIONS / ips.length })
  await work()
  const { answered, endedWithPod, broken } = await fixture.sendCommand({ type: 'settle' })
  await fixture.sendCommand({ type: 'hold', ips: [], each: 0 })
  const { died = [], lost = [] } = Object.groupBy(broken, (item) => (events?.diedWithNode(item) ? 'died' : 'lost'))
  t.diagnostic(
    `${t.name}: ${answered} answers, ${lost.length} broken; ${endedWithPod} ended with their Pod, ${died.length} with their node`,
  )
  // A client whose Pod is alive must get a reset instead of timing out.
  return [...lost, ...died.filter(({ reason, node }) => reason === 'silent' && node !== events?.deadNode)]
}

function assertNoneBroken(broken: readonly BrokenConnection[], eventLog: readonly string[] = []): void {
  const kinds = Map.groupBy(broken, ({ requestSentMs, brokenMs, ip, node, sourceAddress, reason }) => {
    // The cause of a timeout is among the events at its start.
    return `${new Date(requestSentMs || brokenMs).toISOString().slice(11, 19)}.999 BROKEN: to ${ip} on ${node}, seen as ${sourceAddress}: ${reason}`
  })
  const lines = [...kinds].map(([kind, all]) => `${kind} (${all.length})`)
  assert.equal(broken.length, 0, [...eventLog, ...lines].toSorted().join('\n'))
}

/** Waits until an nftables table that matches the pattern exists on every node, or on none. */
async function waitForNftTable(pattern: RegExp, { isPresent }: Readonly<{ isPresent: boolean }>): Promise<void> {
  for (const { host } of fixture.nodes) {
    const matches = async () => pattern.test(await host.run(['nft', 'list', 'tables'])) === isPresent || undefined
    await pollUntil(
      matches,
      () => `${host.name} ${isPresent ? 'lacks' : 'still has'} the table ${pattern.source}`,
      E2E_TIMEOUT_MS,
    )
  }
}

/** Waits until the output of `kubectl metallb` matches the pattern, regardless of its exit status. */
async function waitForPluginOutput(pattern: RegExp, ...args: readonly string[]): Promise<void> {
  const { kubectl, kubeconfig } = fixture.server
  const env = ['env', `PATH=${dirname(kubectl)}:${process.env['PATH']}`, `KUBECONFIG=${kubeconfig}`]
  let output = ''
  const matches = async () =>
    pattern.test((output = await run([...env, 'sh', '-c', '"$@" 2>&1; true', 'sh', PLUGIN, ...args]))) || undefined
  await pollUntil(
    matches,
    () => `the output of ${args.join(' ')} does not match ${pattern.source}:\n${output}`,
    E2E_TIMEOUT_MS,
  )
}

const METALLB_TABLE = /metallb/

// This test runs before the random events, in which a dead node misses the end of connections and keeps their conntrack
// entries.
test('drain reports the connections that still pass through the node, and waits for them', async (t) => {
  t.after(() => waitForPluginOutput(/node-1 (undrained|has no annotation)/i, 'undrain', 'node-1'))
  await fixture.sendCommand({ type: 'hold', ips: fixture.ips.routed, each: 50 })
  await waitForPluginOutput(/\b[1-9]\d* open connection.* node-1 will break/i, 'drain', 'node-1')
  await fixture.sendCommand({ type: 'hold', ips: [], each: 0 })
  await waitForPluginOutput(mention('no open connection', 'node-1'), 'drain', 'node-1', '--wait-for-connections', '20s')
})

// kube-proxy is in nftables mode here. In iptables mode, single connections can fail (docs/guides/traffic-policy.md).
test('with connection forwarding, rolling updates refuse and break no connection', async (t) => {
  await assertRollingUpdates(t, fixture, { updates: 2, keepsConnections: true })
})

for (const [index, mode] of (['nftables', 'iptables'] as const).entries()) {
  for (let seed = index * SEEDS + 1; seed <= (index + 1) * SEEDS; seed++) {
    test(`no connection breaks during 30 random events with kube-proxy in ${mode} mode, seed ${seed}`, async (t) => {
      if (seed === SEEDS + 1) await Promise.all(fixture.nodes.map((node) => node.switchProxyMode(mode)))
      await waitForNftTable(/kube-proxy/, { isPresent: mode === 'nftables' })
      const events = new RandomDisruptionRunner(fixture, seed)
      assertNoneBroken(await collectBrokenConnections(t, () => events.run(), { events }), events.eventLog)
    })
  }
}

test('status counts the forwarded connections, and explain describes the forwarding', async () => {
  await waitForPluginOutput(/^CONNECTIONS .*\b3 of 3\b.* [1-9]\d* forwarded/im, 'status')
  await waitForPluginOutput(
    mention('TCP connections survive', 'address moves'),
    'explain',
    'service',
    'default/lan-local',
  )
})

test('no connection breaks when an upgrade replaces all speakers', async (t) => {
  assertNoneBroken(await collectBrokenConnections(t, () => rollOutHelmValue(fixture, 'speaker.logLevel=warn')))
})

// Only BGP is tested, because its routes stay. A Layer 2 address moves while its speaker restarts, and half of the
// nodes have no rules during this rollout.
test('disabling connection forwarding breaks no BGP connection and removes the nftables rules', async (t) => {
  await waitForNftTable(METALLB_TABLE, { isPresent: true })
  assertNoneBroken(
    await collectBrokenConnections(t, () => rollOutHelmValue(fixture, 'speaker.connectionForwarding=false'), {
      ips: fixture.ips.routed,
    }),
  )
  await waitForNftTable(METALLB_TABLE, { isPresent: false })
})

test('30 random disruptions break many established connections if connection forwarding is disabled', async (t) => {
  const events = new RandomDisruptionRunner(fixture, 1, ['speaker'])
  const broken = await collectBrokenConnections(t, () => events.run(), { events })
  assert.ok(
    broken.length > CONNECTIONS / 10,
    'the events move too few connections for the other tests to be meaningful',
  )
})

test('without connection forwarding, a rolling update refuses no connection', async (t) => {
  // Earlier tests left kube-proxy in iptables mode, in which single connections can fail.
  await Promise.all(fixture.nodes.map((node) => node.switchProxyMode('nftables')))
  await waitForNftTable(/kube-proxy/, { isPresent: true })
  await assertRollingUpdates(t, fixture, { updates: 1, keepsConnections: false })
})

test('enabling connection forwarding breaks no BGP connection', async (t) => {
  assertNoneBroken(
    await collectBrokenConnections(t, () => rollOutHelmValue(fixture, 'speaker.connectionForwarding=true'), {
      ips: fixture.ips.routed,
    }),
  )
  await waitForNftTable(METALLB_TABLE, { isPresent: true })
})

test('Local Services with different Pods share an address, follow their Pods, and fail over after a power loss', () =>
  assertSharingWithDifferentPods(fixture))

test('helm uninstall removes the nftables rules', async () => {
  await runHelm(fixture, 'uninstall', 'metallb', '--wait')
  await waitForNftTable(METALLB_TABLE, { isPresent: false })
})
