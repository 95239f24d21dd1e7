// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import {
  buildClusterState,
  buildReadyEndpoint,
  buildService,
} from '../../../../test/framework/builders/plan/cluster-state-fixture.ts'
import { SimClock } from '../../../../test/framework/fake/clock.ts'
import type { TableEntry } from '../../../nftables-agent/agent-protocol.ts'
import { RetryFeature } from './retry-feature.ts'

const service = buildService({ ports: [{ protocol: 'TCP', port: 80 }] })
const WEB = { service, uid: '', endpoints: ['a', 'b', 'c'].map((node) => buildReadyEndpoint(node)) }

/** Runs the feature for one Service, and stands in for the agent and the detector of kube-proxy. */
class RetryFixture {
  unsupportedReason: string | null = null
  onDataPlaneChange = () => {}
  entries: readonly TableEntry[] = []
  readonly clock = new SimClock()
  readonly deaths = new Map<string, number>()
  readonly feature: RetryFeature = new RetryFeature({
    agent: { setEntries: (_table, _owner, entries) => (this.entries = entries) },
    services: { keys: () => [service.key], get: () => WEB },
    kubeProxy: this,
    deaths: this.deaths,
    clock: this.clock,
    signal: new AbortController().signal,
  })

  async watch(onChange: () => void): Promise<void> {
    this.onDataPlaneChange = onChange
  }

  /** Ends a reconciliation, and returns the number of entries after the background work. */
  async reconcile(): Promise<number> {
    this.feature.onAllPlanned(buildClusterState({}))
    await nextTurn()
    await nextTurn()
    return this.entries.length
  }

  kill(node: string): void {
    this.deaths.set(node, this.clock.wallMs())
  }
}

test('RetryFeature starts after the addresses have moved, and ends when the member returns', async () => {
  const fixture = new RetryFixture()
  assert.equal(await fixture.reconcile(), 0)
  fixture.kill('b')
  fixture.feature.onServicePlanned(WEB)
  assert.equal(fixture.entries.length, 0)
  assert.equal(await fixture.reconcile(), 1)
  fixture.deaths.delete('b')
  assert.equal(await fixture.reconcile(), 0)
})

test('RetryFeature frees its entries 90 s after the last of two deaths', async () => {
  const fixture = new RetryFixture()
  for (const node of ['b', 'c']) {
    fixture.kill(node)
    await fixture.reconcile()
    await fixture.clock.advance(89_000)
    assert.equal(await fixture.reconcile(), 1)
  }
  await fixture.clock.advance(1000)
  assert.equal(await fixture.reconcile(), 0)
})

test('RetryFeature writes nothing until kube-proxy is detected', async () => {
  const fixture = new RetryFixture()
  fixture.unsupportedReason = 'kube-proxy has not answered'
  fixture.kill('b')
  assert.equal(await fixture.reconcile(), 0)
  fixture.unsupportedReason = null
  fixture.onDataPlaneChange()
  assert.equal(await fixture.reconcile(), 1)
})

test('RetryFeature goes on when the dead Pod becomes not ready, because kube-proxy learns that later', async () => {
  const fixture = new RetryFixture()
  fixture.kill('b')
  await fixture.reconcile()
  const endpoints = [buildReadyEndpoint('a'), { ...buildReadyEndpoint('b'), canServe: false }]
  fixture.feature.onServicePlanned({ ...WEB, endpoints })
  assert.equal(fixture.entries.length, 1)
})
