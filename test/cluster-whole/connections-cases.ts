// SPDX-License-Identifier: Apache-2.0
/**
 * Tests connection forwarding with 1,000 established connections on an e2e cluster. The argument is the number of seeds
 * per kube-proxy mode. Each test builds on the state that the previous one left.
 */
import assert from 'node:assert/strict'
import { dirname, join } from 'node:path'
import { before, type TestContext, test } from 'node:test'
import { run } from '../../lab/command.ts'
import { until } from '../../lab/wait.ts'
import { PATIENCE_MS } from '../../lab/whole-cluster/scene.ts'
import type { BrokenConnection } from './connections-client.ts'
import { RandomEvents } from './connections-events.ts'
import { type ConnectionScene, helm, openConnectionScene, rollOut } from './connections-scene.ts'
import { assertRollingUpdates } from './rolling-updates.ts'

const SEEDS = Number(process.argv[2])
const CONNECTIONS = 1000
const PLUGIN = join(import.meta.dirname, '../../bin/kubectl-metallb')

let scene: ConnectionScene
before(async () => {
  scene = await openConnectionScene()
})

type Trial = Readonly<{ ips?: readonly string[]; events?: RandomEvents }>

/** Runs `work` under load and returns the connections that broke although their Pod and node stayed alive. */
async function brokenBy(
  t: TestContext,
  work: () => Promise<unknown>,
  trial: Trial = {},
): Promise<readonly BrokenConnection[]> {
  const { ips = [...scene.ips.lan, ...scene.ips.routed], events } = trial
  await scene.order({ type: 'hold', ips, each: CONNECTIONS / ips.length })
  await work()
  const { answered, endedWithPod, broken } = await scene.order({ type: 'settle' })
  await scene.order({ type: 'hold', ips: [], each: 0 })
  const { died = [], lost = [] } = Object.groupBy(broken, (one) => (events?.diedWithNode(one) ? 'died' : 'lost'))
  t.diagnostic(
    `${t.name}: ${answered} answers, ${lost.length} broken; ${endedWithPod} ended with their Pod, ${died.length} with their node`,
  )
  // A client whose Pod is alive must get a reset instead of timing out.
  return [...lost, ...died.filter(({ why, node }) => why === 'silent' && node !== events?.deadNode)]
}

function assertNone(broken: readonly BrokenConnection[], story: readonly string[] = []): void {
  const kinds = Map.groupBy(broken, ({ brokenMs, ip, node, seen, why }) => {
    return `${new Date(brokenMs).toISOString().slice(11, 19)}.999 BROKEN: to ${ip} on ${node}, seen as ${seen}: ${why}`
  })
  const lines = [...kinds].map(([kind, all]) => `${kind} (${all.length})`)
  assert.equal(broken.length, 0, [...story, ...lines].toSorted().join('\n'))
}

/** Waits until an nftables table that matches the pattern exists on every node, or on none. */
async function rules(pattern: RegExp, { areThere }: Readonly<{ areThere: boolean }>): Promise<void> {
  for (const { host } of scene.nodes) {
    const isSo = async () => pattern.test(await host.run(['nft', 'list', 'tables'])) === areThere || undefined
    await until(isSo, () => `${host.name} ${areThere ? 'lacks' : 'still has'} the table ${pattern.source}`, PATIENCE_MS)
  }
}

/** Waits until the output of `kubectl metallb` matches the pattern, regardless of its exit status. */
async function pluginSays(pattern: RegExp, ...args: readonly string[]): Promise<void> {
  const { kubectl, kubeconfig } = scene.server
  const env = ['env', `PATH=${dirname(kubectl)}:${process.env['PATH']}`, `KUBECONFIG=${kubeconfig}`]
  let said = ''
  const says = async () =>
    pattern.test((said = await run([...env, 'sh', '-c', '"$@" 2>&1; true', 'sh', PLUGIN, ...args]))) || undefined
  await until(says, () => `the output of ${args.join(' ')} does not match ${pattern.source}:\n${said}`, PATIENCE_MS)
}

const OURS = /metallb/

// This test runs before the random events, in which a dead node misses the end of connections and keeps their conntrack
// entries.
test('drain reports the connections that still pass through the node, and waits for them', async (t) => {
  t.after(() => pluginSays(/announces again/, 'undrain', 'node-1'))
  await scene.order({ type: 'hold', ips: scene.ips.routed, each: 50 })
  await pluginSays(/still pass through node-1, .*: [1-9]\d*$/m, 'drain', 'node-1')
  await scene.order({ type: 'hold', ips: [], each: 0 })
  await pluginSays(/^no open connection passes through node-1$/m, 'drain', 'node-1', '--wait-for-connections', '20')
})

// kube-proxy is in nftables mode here. In iptables mode, single connections can fail (docs/guides/rolling-updates.md).
test('with connection forwarding, rolling updates refuse and break no connection', async (t) => {
  await assertRollingUpdates(t, scene, { updates: 2, keepsConnections: true })
})

for (const [index, mode] of (['nftables', 'iptables'] as const).entries()) {
  for (let seed = index * SEEDS + 1; seed <= (index + 1) * SEEDS; seed++) {
    test(`no connection breaks during 30 random events with kube-proxy in ${mode} mode, seed ${seed}`, async (t) => {
      if (seed === SEEDS + 1) await Promise.all(scene.nodes.map((node) => node.switchProxy(mode)))
      await rules(/kube-proxy/, { areThere: mode === 'nftables' })
      const events = new RandomEvents(scene, seed)
      assertNone(await brokenBy(t, () => events.play(), { events }), events.story)
    })
  }
}

test('status counts the forwarded connections, and explain describes the forwarding', async () => {
  await pluginSays(/^CONNECTIONS +kept on 3 of 3 nodes, [1-9]\d* found on another node$/m, 'status')
  await pluginSays(/kept for TCP: a node asks the former owners/, 'explain', 'service', 'default/lan-local')
})

test('no connection breaks when an upgrade replaces all speakers', async (t) => {
  assertNone(await brokenBy(t, () => rollOut(scene, 'speaker.logLevel=warn')))
})

// Only BGP is tested, because its routes stay. A Layer 2 address moves while its speaker restarts, and half of the
// nodes have no rules during this rollout.
test('disabling connection forwarding breaks no BGP connection and removes the nftables rules', async (t) => {
  await rules(OURS, { areThere: true })
  assertNone(await brokenBy(t, () => rollOut(scene, 'speaker.connections=off'), { ips: scene.ips.routed }))
  await rules(OURS, { areThere: false })
})

test('30 random events break many connections without connection forwarding', async (t) => {
  const events = new RandomEvents(scene, 1, ['speaker'])
  const broken = await brokenBy(t, () => events.play(), { events })
  assert.ok(
    broken.length > CONNECTIONS / 10,
    'the events move too few connections for the other tests to be meaningful',
  )
})

test('without connection forwarding, a rolling update refuses no connection', async (t) => {
  await assertRollingUpdates(t, scene, { updates: 1, keepsConnections: false })
})

test('enabling connection forwarding breaks no BGP connection', async (t) => {
  assertNone(await brokenBy(t, () => rollOut(scene, 'speaker.connections=find'), { ips: scene.ips.routed }))
  await rules(OURS, { areThere: true })
})

test('helm uninstall removes the nftables rules', async () => {
  await helm(scene, 'uninstall', 'metallb', '--wait')
  await rules(OURS, { areThere: false })
})
