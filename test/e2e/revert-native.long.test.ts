// SPDX-License-Identifier: Apache-2.0
/** Tests `revert-to-metallb` to native BGP mode, with kubelets and two routers. The tests build on each other. */
import '../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { before, test } from 'node:test'
import { CHART_DIRECTORY, ensureHelmBinary } from '../../tools/render-chart.ts'
import { runKubectl } from '../framework/cluster/e2e-fixture.ts'
import { pollUntil } from '../framework/netns/poll.ts'
import {
  applyObjects,
  applyUpstreamSpeakerObjects,
  BGP_SERVICE,
  countNextHops,
  createMigrationFixture,
  createUpstreamChart,
  MIGRATION_CONFIG,
  type MigrationFixture,
  runAsAdmin,
  runHelm,
  waitForNextHops,
} from './take-over-fixture.ts'

const HELM = ensureHelmBinary()

let fixture: MigrationFixture
before(async () => {
  fixture = await createMigrationFixture()
  await applyUpstreamSpeakerObjects(fixture)
  await runHelm(fixture, HELM, 'install', 'metallb', CHART_DIRECTORY, '--wait', '--timeout', '180s')
  await configureNeighbor(1, (neighbor) => `${neighbor} shutdown`)
  await applyObjects(fixture, [...MIGRATION_CONFIG, BGP_SERVICE])
  await pollUntil(
    async () => (await countEstablishedStates()) === 5 || undefined,
    () => 'expected all sessions to be established, except one of node-2',
    60_000,
  )
})

/** Changes the FRR router's settings for the node with this index. */
async function configureNeighbor(index: number, format: (neighbor: string) => string): Promise<void> {
  const line = format(`neighbor ${fixture.nodes[index]?.host.config.address}`)
  await fixture.routers[0]?.runCommand(`configure terminal\nrouter bgp 64501\n${line}`)
}

async function countEstablishedStates(selector = 'metallb.io/node'): Promise<number> {
  const query = ['bgpsessionstates.metallb.io', '-A', '-l', selector, '-o', 'jsonpath={.items[*].status.bgpStatus}']
  return (await runKubectl(fixture, 'get', ...query)).match(/Established/g)?.length ?? 0
}

/** Runs the command without a terminal. Rejects with its stderr unless it exits with 0. */
async function revert({ logLevel = 'info', timeout = '150s' } = {}): Promise<string> {
  const args = ['metallb', createUpstreamChart(fixture, '0.16.1'), '--yes', '--timeout', timeout]
  const values = join(fixture.directory, 'old-values.yaml')
  writeFileSync(values, JSON.stringify({ native: true, speaker: { logLevel } }))
  return await runAsAdmin(fixture, HELM, ['kubectl', 'metallb', 'revert-to-metallb', ...args, '-f', values])
}

test('revert-to-metallb stops after the first node if the log level hides its sessions, and again on a rerun', async () => {
  const stopped = /no evidence that node node-1 announces.*still runs on node-2 and node-3/s
  await assert.rejects(revert({ logLevel: 'warn' }), stopped)
  await assert.rejects(revert({ logLevel: 'warn' }), stopped)
})

test('revert-to-metallb stops after the first node if a router refuses its session, which leaves two next hops', async () => {
  await configureNeighbor(1, (neighbor) => `no ${neighbor} shutdown`)
  await waitForNextHops(fixture, 3)
  await configureNeighbor(0, (neighbor) => `${neighbor} shutdown`)
  const stopped = /timed out .* node node-1: 1 of 2 BGP sessions.*still runs on node-2 and node-3/s
  await assert.rejects(revert({ timeout: '60s' }), stopped)
  assert.deepEqual(await Promise.all(fixture.routers.map(countNextHops)), [2, 3])
})

test('revert-to-metallb verifies every session, even one with a stale BGPSessionState, and exits with 0', async () => {
  assert.equal(await countEstablishedStates('metallb.io/node=node-2'), 1)
  await configureNeighbor(0, (neighbor) => `no ${neighbor} shutdown`)
  const startMs = performance.now()
  const output = await revert()
  assert.equal(output.match(/^node-\d: .*2 of 2 BGP sessions/gm)?.length, 3, output)
  await waitForNextHops(fixture, 3)
  const changes = fixture.routeMonitors.flatMap((monitor) => monitor.changes).filter(({ atMs }) => atMs >= startMs)
  assert.equal(Math.min(...changes.map(({ count }) => count)), 2)
})
