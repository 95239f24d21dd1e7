// SPDX-License-Identifier: Apache-2.0
/** Checks that docs/reference/metrics.md lists exactly the metrics that are registered, with their types and labels. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { AllocationCounters } from '../../src/controller/allocation-counters.ts'
import {
  registerAllocatorMetrics,
  registerHistoryMetrics,
  registerServiceMetrics,
  registerWebhookMetrics,
} from '../../src/controller/metrics.ts'
import { registerK8sClientMetrics } from '../../src/daemon/k8s-client-metrics.ts'
import type { DaemonName } from '../../src/daemon/lifecycle.ts'
import { registerControlPlaneMetrics } from '../../src/features/control-plane/speaker/metrics.ts'
import { registerDataPathMetrics } from '../../src/features/data-path-probe/speaker/setup.ts'
import { registerDeadNodeMetrics } from '../../src/features/dead-nodes/controller/setup.ts'
import { registerFleetMetrics } from '../../src/features/fleet/fleet-controller/metrics.ts'
import { registerForwardingMetrics } from '../../src/features/forwarding/speaker/metrics.ts'
import { registerL2ProbeMetrics } from '../../src/features/l2-probe/speaker/prober-setup.ts'
import { registerPingMetrics } from '../../src/features/ping/speaker/ping-feature.ts'
import { registerDeadPodMetrics } from '../../src/features/retry/speaker/dead-pods-feature.ts'
import { registerReturnPathMetrics } from '../../src/features/return-path/speaker/feature.ts'
import { registerTrafficMetrics } from '../../src/features/traffic/speaker/metrics.ts'
import { systemClock } from '../../src/lib/clock.ts'
import { MetricRegistry } from '../../src/lib/metric-registry.ts'
import { registerProcessMetrics } from '../../src/server/process-metrics.ts'
import { registerPeerMetrics } from '../../src/speaker/bgp/metrics.ts'
import { CheckpointHealth } from '../../src/speaker/checkpoint/checkpoint-health.ts'
import {
  registerMemberlistMetrics,
  registerNftablesAgentMetrics,
  registerSpeakerMetrics,
} from '../../src/speaker/metrics.ts'
import { MoveStats } from '../../src/speaker/move-stats.ts'
import { listRepoFiles, readRepoFile } from '../framework/repo-files.ts'

type MetricRow = Readonly<{ name: string; type: string; labels: string; component: string }>

const ROW = /^\| `(\w+)` \| (\w+) \| ([\w, ]*) ?\| ([\w-]+) \| /gm
const rows: MetricRow[] = [...readRepoFile('docs/reference/metrics.md').matchAll(ROW)].map(
  ([, name = '', type = '', labels = '', component = '']) => ({
    name,
    type,
    labels: labels.trim(),
    component,
  }),
)

const failIfCalled = () => assert.fail('unexpected call: this test does not scrape metrics')

/** Returns the name, type and labels of each metric that a daemon registers. Throws if a name is registered twice. */
function listRegisteredMetrics(daemon: DaemonName | 'control-plane-speaker'): string[] {
  const metrics = new MetricRegistry()
  registerProcessMetrics(metrics, daemon)
  if (daemon === 'control-plane-speaker') {
    registerControlPlaneMetrics(metrics, { readStatus: failIfCalled, readCounters: failIfCalled })
    return describeMetrics(metrics)
  }
  if (daemon === 'fleet') {
    const stats = {
      fleet: { evaluations: new Map() },
      states: { all: new Map() },
      pools: { problems: [] },
      publishers: [],
    }
    registerFleetMetrics(metrics, { isLeader: failIfCalled, ...stats })
    return describeMetrics(metrics)
  }
  const configuration = {
    model: null,
    problems: [],
    listReportedProblems: () => [],
    findLostPeer: () => null,
    updates: 3,
  }
  registerK8sClientMetrics(metrics, { getErrorCount: failIfCalled, configuration })
  if (daemon === 'controller') {
    registerAllocatorMetrics(metrics, {
      getPoolCounters: failIfCalled,
      allocations: new AllocationCounters(systemClock),
    })
    registerServiceMetrics(metrics, { isLeader: failIfCalled, services: { values: failIfCalled, get: failIfCalled } })
    registerHistoryMetrics(metrics, { countRecentNodeLosses: failIfCalled })
    registerWebhookMetrics(metrics, { expiresAtMs: failIfCalled })
    registerDeadNodeMetrics(metrics, failIfCalled)
  } else {
    const stats = {
      getErrorCount: failIfCalled,
      decisions: failIfCalled,
      leaders: failIfCalled,
      members: failIfCalled,
      counters: failIfCalled,
      reportsBgp: failIfCalled,
      findOtherBgpSender: failIfCalled,
      query: failIfCalled,
      isOnLink: failIfCalled,
      findNotAnnouncedReason: failIfCalled,
    }
    const conflicts = { active: failIfCalled, counts: failIfCalled }
    registerSpeakerMetrics(metrics, { node: '', configuration, conflicts, ...stats })
    new MoveStats().register(metrics)
    registerForwardingMetrics(metrics, { read: failIfCalled })
    registerPingMetrics(metrics, failIfCalled)
    registerDeadPodMetrics(metrics, failIfCalled)
    registerNftablesAgentMetrics(metrics, failIfCalled)
    registerReturnPathMetrics(metrics, failIfCalled)
    registerTrafficMetrics(metrics, failIfCalled)
    new CheckpointHealth().registerMetrics(metrics)
    registerL2ProbeMetrics(metrics, { report: failIfCalled })
    registerDataPathMetrics(metrics, failIfCalled)
    registerMemberlistMetrics(metrics, '', { members: failIfCalled, session: { listMissing: failIfCalled } })
    const peers = {
      node: '',
      peers: failIfCalled,
      configured: failIfCalled,
      sent: failIfCalled,
      suppressed: failIfCalled,
      bfd: failIfCalled,
    }
    registerPeerMetrics(metrics, peers)
  }
  return describeMetrics(metrics)
}

function describeMetrics(metrics: MetricRegistry): string[] {
  // The library's metrics have the fields of a descriptor, but its types declare only some of them.
  const standard = metrics.standard.getMetricsAsArray().map((metric) => ({ labelNames: [], ...metric }))
  return [...metrics.listDescriptors(), ...standard].map(
    ({ name, type, labelNames }) => `${name} ${type} {${labelNames.join(', ')}}`,
  )
}

for (const daemon of ['controller', 'speaker', 'fleet', 'control-plane-speaker'] as const) {
  test(`docs/reference/metrics.md lists exactly the metrics that the ${daemon} registers`, () => {
    const isOneOfBoth = daemon === 'controller' || daemon === 'speaker'
    const listed = rows.filter(
      ({ component }) => component === daemon || component === 'all' || (component === 'both' && isOneOfBoth),
    )
    assert.deepEqual(
      listed.map(({ name, type, labels }) => `${name} ${type} {${labels}}`).toSorted(),
      listRegisteredMetrics(daemon).toSorted(),
    )
  })
}

/** Metrics of frr-k8s 0.0.25, without the `frrk8s_` prefix. */
const FRR_K8S_METRICS = `
  bgp_session_up bgp_announced_prefixes_total bgp_received_prefixes_total bgp_opens_sent bgp_opens_received
  bgp_notifications_sent bgp_updates_total bgp_updates_total_received bgp_keepalives_sent bgp_keepalives_received
  bgp_route_refresh_sent bgp_total_sent bgp_total_received
  bfd_session_up bfd_control_packet_input bfd_control_packet_output bfd_echo_packet_input bfd_echo_packet_output
  bfd_session_up_events bfd_session_down_events bfd_zebra_notifications`

test('every frr-k8s metric has a metallb_ equivalent or is documented as having none', () => {
  const listed = new Set(rows.map(({ name }) => name))
  const missing = FRR_K8S_METRICS.trim()
    .split(/\s+/)
    .filter((name) => !listed.has(`metallb_${name}`))
  const documentedAsMissing = [
    ...readRepoFile('docs/reference/metrics.md').matchAll(/^\| `frrk8s_(\w+)` \| nothing: /gm),
  ].map(([, name]) => name)
  assert.deepEqual(missing, documentedAsMissing)
})

test('every metric name in the sources is listed in docs/reference/metrics.md', () => {
  const sources = listRepoFiles().filter((path) => path.startsWith('src/') && !path.endsWith('.test.ts'))
  const named = sources.flatMap((path) => [
    ...readRepoFile(path).matchAll(/'((?:metallb|process|nodejs)_[a-z0-9_]+)'/g),
  ])
  const listed = new Set(rows.map(({ name }) => name))
  assert.ok(named.length >= rows.filter(({ name }) => name.startsWith('metallb_')).length)
  assert.deepEqual(
    named.flatMap(([, name = '']) => (listed.has(name) ? [] : [name])),
    [],
  )
})
