// SPDX-License-Identifier: Apache-2.0
/**
 * Tests what becomes of the open flows to a node's Pod, with kube-proxy and in both IP families. As on Talos, the nodes
 * have neither connection forwarding nor redispatch, and so get the grace period.
 */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { FlowRecord } from '../../../framework/load-balancing/client-process.ts'
import { createBalancingCluster } from '../../../framework/load-balancing/cluster.ts'
import { runIn } from '../../../framework/load-balancing/network.ts'
import { POLLING } from '../../../framework/load-balancing/node.ts'
import { Workload } from '../../../framework/load-balancing/workload.ts'
import { waitUntil } from '../../../framework/netns/poll.ts'
import { ORDINARY, readMetric } from './redispatch-fixture.ts'

/** With a probability below 1e-7, a Pod gets none of these. */
const FLOWS_PER_TARGET = 40
const GAP_MS = 8000

test('the open flows to the Pod of a failing node', async (parent) => {
  const cluster = await createBalancingCluster('dead-pods', { nodeCount: 3, featureFlags: [] })
  const workload = await Workload.deploy(parent, cluster, { ...ORDINARY, pools: ['lan'] })
  const { client, targets } = workload.services[0] ?? assert.fail()
  const announcer = await workload.findAnnouncer()
  const victim = cluster.nodes.find((node) => node !== announcer) ?? assert.fail()

  // Redispatch leaves packets with this TTL alone.
  await runIn(client.host, 'sysctl net.ipv4.ip_default_ttl=32 net.ipv6.conf.eth0.hop_limit=32')

  const allTargets = targets.flatMap((target) => [target, { ...target, protocol: 'UDP' as const }])
  const isForVictim = ({ pod = '' }: FlowRecord) => victim.pods.includes(pod)
  const countMembers = () => readMetric(announcer, 'metallb_speaker_memberlist_members')
  const countResets = () => readMetric(announcer, 'metallb_dead_pod_resets_total')

  /** Returns the long flows that a Pod has answered. Each has ended, or has had a reply since the fault. */
  async function runFlowsThrough(fault: () => Promise<void>): Promise<readonly FlowRecord[]> {
    await waitUntil(async () => (await countMembers()) === 3, 'all members', POLLING)
    await client.call('start', allTargets, FLOWS_PER_TARGET)
    await client.call('confirm')

    await fault()
    return (await client.call('stop')).filter(({ isLong, pod }) => isLong && pod !== undefined)
  }

  await parent.test('pass no new rule before the first outage', async () => {
    await victim.replaceSpeakerPod()

    assert.doesNotMatch(await runIn(announcer.name, 'nft list tables'), /metallb_dead_pods/)
  })

  await parent.test('survive a gap of 8 s', async () => {
    const flows = await runFlowsThrough(async () => {
      victim.setConnected(false)
      await sleep(GAP_MS)
      victim.setConnected(true)
    })

    assert.ok(flows.some(isForVictim))
    assert.deepEqual(
      flows.filter(({ error }) => error !== undefined),
      [],
    )
  })

  await parent.test('end after a power loss, while all other flows stay', async () => {
    const flows = await runFlowsThrough(() => victim.powerOff())

    for (const { ip, protocol } of allTargets) {
      const lost = flows.filter((flow) => flow.ip === ip && flow.protocol === protocol && isForVictim(flow))
      const ended = lost.filter(({ error = '' }) => (protocol === 'TCP' ? /ECONNRESET/ : /^moved to/).test(error))
      assert.ok(lost.length > 0)
      assert.deepEqual(ended, lost)
    }

    const broken = flows.filter((flow) => flow.error !== undefined && !isForVictim(flow))
    assert.deepEqual(broken, [])

    const resetCount = flows.filter((flow) => flow.protocol === 'TCP' && isForVictim(flow)).length
    await waitUntil(async () => (await countResets()) >= resetCount, `${resetCount} counted resets`, POLLING)
  })
})
