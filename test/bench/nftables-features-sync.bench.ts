// SPDX-License-Identifier: Apache-2.0
/**
 * Checks that the CPU cost of one changed Service, from the watch event to the kernel, does not grow with the number of
 * Services while all features of the nftables agent are on. The Service gets a new address, which changes every table.
 */
import assert from 'node:assert/strict'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { PingFeature } from '../../src/features/ping/speaker/ping-feature.ts'
import { RetryFeature } from '../../src/features/retry/speaker/retry-feature.ts'
import { ReturnPath } from '../../src/features/return-path/speaker/feature.ts'
import { TrafficFeature } from '../../src/features/traffic/speaker/traffic-feature.ts'
import { systemClock as clock } from '../../src/lib/clock.ts'
import type { NftablesAgentClient } from '../../src/nftables-agent/agent-client.ts'
import { SERVICE_TABLES } from '../../src/nftables-agent/agent-protocol.ts'
import { buildPoolObject } from '../framework/builders/model/kube-objects.ts'
import {
  buildLocalService,
  createForwardingFixture,
} from '../framework/builders/speaker/connection-forwarding-fixture.ts'
import { buildArpReply, SimArpProbeSocket } from '../framework/fake/arp-probe-socket.ts'
import { buildLink } from '../framework/fake/link-builder.ts'
import { readCombinedCpuMs } from './cpu-time.ts'
import { startIsolatedAgent } from './isolated-agent.ts'
import { type Measurement, median } from './measurement.ts'

/** The tables for redispatch and for dead Pods exist only after a node has failed. */
const TABLES = SERVICE_TABLES.filter((table) => table !== 'redispatch' && table !== 'deadPods')
const NODES = 30
const ROUNDS = 15
const CHANGES_PER_ROUND = 20
const GATEWAY = '192.168.1.254'
const GATEWAY_LINK = buildLink({ mac: '02:00:00:00:01:01' })

function createSpeaker(agent: NftablesAgentClient) {
  return createForwardingFixture(NODES, agent, {
    createFeatures(node) {
      const context = { ...node, node: 'node-1', agent, clock, excludeInterfaces: [] }
      const returnPath = new ReturnPath({
        ...context,
        probeSources: { isEnabled: true, select: ({ addresses }) => addresses[0]?.address ?? null },
        openSocket: () => new SimArpProbeSocket((frame) => [buildArpReply(GATEWAY_LINK, GATEWAY, frame) ?? []].flat()),
        kernel: { isStrict: () => false, lookUpDefaultRoute: () => null, listPermanentNeighbors: () => new Map() },
      })
      const kubeProxy = { unsupportedReason: null, watch() {}, detectNow: () => Promise.resolve() }
      const retry = new RetryFeature({ agent, kubeProxy, signal: new AbortController().signal })
      return [retry, new PingFeature(context), returnPath, new TrafficFeature(context)]
    },
  })
}

/** Starts a speaker with `count` Services, and its agent in a network namespace of its own. */
async function startNode(count: number, cleanups: (() => Promise<void>)[]) {
  const { client: agent, pid, runNft, stop } = startIsolatedAgent(TABLES)
  const { objects, speaker, finder, otherFeatures } = createSpeaker(agent)
  cleanups.push(async () => {
    await speaker.stop()
    for (const feature of [finder, ...otherFeatures]) feature.close()
    stop()
  })
  objects.apply(buildPoolObject('a', ['10.0.0.0/16'], { gateways: [GATEWAY] }))
  for (let number = 0; number < count; number++) objects.apply(...buildLocalService(number, [2 + (number % 9), NODES]))
  await speaker.start()
  await agent.waitUntilWritten()
  return {
    /** Returns the CPU milliseconds per change. */
    async changeServices(round: number): Promise<number> {
      const before = readCombinedCpuMs(pid)
      for (let number = 0; number < CHANGES_PER_ROUND; number++) {
        const status = { loadBalancer: { ingress: [{ ip: `10.0.${200 + round}.${number}` }] } }
        objects.apply({ ...buildLocalService(number, [])[0], status })
        await nextTurn()
        await speaker.waitUntilIdle()
        await agent.waitUntilWritten()
      }
      return (readCombinedCpuMs(pid) - before) / CHANGES_PER_ROUND
    },
    async assertAllTablesHave(address: string): Promise<void> {
      assert.deepEqual(agent.state, { code: 'writing' })
      const tables = (await runNft('list ruleset')).split(/^table /m)
      assert.equal(tables.filter((table) => table.includes(address)).length, TABLES.length)
    },
  }
}

export async function bench(): Promise<Measurement[]> {
  const cleanups: (() => Promise<void>)[] = []
  try {
    return await compareNodes(await startNode(100, cleanups), await startNode(10_000, cleanups))
  } finally {
    for (const cleanup of cleanups) await cleanup()
  }
}

type RunningNode = Awaited<ReturnType<typeof startNode>>

async function compareNodes(small: RunningNode, large: RunningNode): Promise<Measurement[]> {
  const rounds = []
  for (let round = 0; round < ROUNDS; round++) {
    rounds.push({ smallMs: await small.changeServices(round), largeMs: await large.changeServices(round) })
  }
  await small.assertAllTablesHave(`10.0.${200 + ROUNDS - 1}.${CHANGES_PER_ROUND - 1}`)
  await large.assertAllTablesHave(`10.0.${200 + ROUNDS - 1}.${CHANGES_PER_ROUND - 1}`)
  return [
    {
      name: 'nftables agent, all features: processor time of one changed Service, among 10,000 against among 100',
      value: median(rounds.map(({ smallMs, largeMs }) => largeMs / smallMs)),
      unit: '',
      threshold: 1.5,
      note: `${median(rounds.map(({ largeMs }) => largeMs)).toFixed(2)} ms among 10,000, in the speaker and the agent`,
    },
  ]
}
