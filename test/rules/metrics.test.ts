// SPDX-License-Identifier: Apache-2.0
/** Checks that docs/metrics.md lists exactly the metrics that are registered, with their types and labels. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { systemClock } from '../../src/lib/clock.ts'
import { Metrics } from '../../src/lib/metrics.ts'
import { Allocations } from '../../src/programs/controller/allocations.ts'
import {
  registerAllocatorMetrics,
  registerServiceMetrics,
  registerWebhookMetrics,
} from '../../src/programs/controller/metrics.ts'
import { registerClientMetrics } from '../../src/programs/daemon/client-metrics.ts'
import type { DaemonName } from '../../src/programs/daemon/daemon.ts'
import { registerFleetMetrics } from '../../src/programs/fleet/metrics.ts'
import { registerProcessMetrics } from '../../src/programs/listeners/process-metrics.ts'
import {
  registerConnectionMetrics,
  registerLookMetrics,
  registerRingMetrics,
  registerSpeakerMetrics,
} from '../../src/programs/speaker/metrics.ts'
import { CheckpointHealth } from '../../src/programs/speaker/restart/checkpoint-health.ts'
import { registerPeerMetrics } from '../../src/programs/speaker/routers/bgp-metrics.ts'
import { files, read } from './tree.ts'

type Row = Readonly<{ name: string; type: string; labels: string; of: string }>

const ROW = /^\| `(\w+)` \| (\w+) \| ([\w, ]*) ?\| (\w+) \| /gm
const rows: Row[] = [...read('docs/metrics.md').matchAll(ROW)].map(
  ([, name = '', type = '', labels = '', of = '']) => ({
    name,
    type,
    labels: labels.trim(),
    of,
  }),
)

const unasked = () => assert.fail('unexpected call: this test does not scrape metrics')

/** Returns the name, type and labels of each metric that a daemon registers. Throws if a name is registered twice. */
function registered(daemon: DaemonName): string[] {
  const metrics = new Metrics()
  registerProcessMetrics(metrics, daemon, systemClock)
  if (daemon === 'fleet') {
    const readings = {
      fleet: { outcomes: new Map() },
      states: { all: new Map() },
      pools: { problems: [] },
      publishers: [],
    }
    registerFleetMetrics(metrics, { leads: unasked, ...readings })
    return namesOf(metrics)
  }
  const configuration = { model: null, problems: [], problemsOf: () => [], updates: 3 }
  registerClientMetrics(metrics, { errors: unasked, configuration })
  if (daemon === 'controller') {
    registerAllocatorMetrics(metrics, { counters: unasked, allocations: new Allocations(systemClock) })
    registerServiceMetrics(metrics, { leads: unasked, services: { values: unasked, get: unasked } })
    registerWebhookMetrics(metrics, { expiresAtMs: unasked })
  } else {
    const readings = {
      errors: unasked,
      decisions: unasked,
      leaders: unasked,
      members: unasked,
      counters: unasked,
      reportsBgp: unasked,
      otherSender: unasked,
      duties: unasked,
      whySilent: unasked,
    }
    const conflicts = { active: unasked, counts: unasked }
    registerSpeakerMetrics(metrics, { node: '', configuration, conflicts, ...readings })
    registerConnectionMetrics(metrics, { read: unasked })
    new CheckpointHealth().registerMetrics(metrics)
    registerLookMetrics(metrics, { report: unasked })
    registerRingMetrics(metrics, '', { members: unasked, absent: unasked })
    const peers = { node: '', peers: unasked, configured: unasked, sent: unasked, held: unasked, bfd: unasked }
    registerPeerMetrics(metrics, peers)
  }
  return namesOf(metrics)
}

function namesOf(metrics: Metrics): string[] {
  return metrics.described().map(({ name, type, labelNames }) => `${name} ${type} {${labelNames.join(', ')}}`)
}

for (const daemon of ['controller', 'speaker', 'fleet'] as const) {
  test(`docs/metrics.md lists exactly the metrics that the ${daemon} registers`, () => {
    const listed = rows.filter(({ of }) => of === daemon || of === 'all' || (of === 'both' && daemon !== 'fleet'))
    assert.deepEqual(
      listed.map(({ name, type, labels }) => `${name} ${type} {${labels}}`).toSorted(),
      registered(daemon).toSorted(),
    )
  })
}

/** Metrics of frr-k8s 0.0.25, without the `frrk8s_` prefix. */
const FRR_K8S = `
  bgp_session_up bgp_announced_prefixes_total bgp_received_prefixes_total bgp_opens_sent bgp_opens_received
  bgp_notifications_sent bgp_updates_total bgp_updates_total_received bgp_keepalives_sent bgp_keepalives_received
  bgp_route_refresh_sent bgp_total_sent bgp_total_received
  bfd_session_up bfd_control_packet_input bfd_control_packet_output bfd_echo_packet_input bfd_echo_packet_output
  bfd_session_up_events bfd_session_down_events bfd_zebra_notifications`

test('every frr-k8s metric has a metallb_ equivalent or is documented as having none', () => {
  const listed = new Set(rows.map(({ name }) => name))
  const missing = FRR_K8S.trim()
    .split(/\s+/)
    .filter((name) => !listed.has(`metallb_${name}`))
  const said = [...read('docs/metrics.md').matchAll(/^\| `frrk8s_(\w+)` \| nothing: /gm)].map(([, name]) => name)
  assert.deepEqual(missing, said)
})

test('every metric name in the sources is listed in docs/metrics.md', () => {
  const sources = files().filter((path) => path.startsWith('src/') && !path.endsWith('.test.ts'))
  const named = sources.flatMap((path) => [...read(path).matchAll(/'((?:metallb|process|nodejs)_[a-z0-9_]+)'/g)])
  const listed = new Set(rows.map(({ name }) => name))
  assert.ok(named.length >= listed.size)
  assert.deepEqual(
    named.flatMap(([, name = '']) => (listed.has(name) ? [] : [name])),
    [],
  )
})
