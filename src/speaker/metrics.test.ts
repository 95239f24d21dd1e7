// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { registerForwardingMetrics } from '../features/forwarding/speaker/metrics.ts'
import { registerL2ProbeMetrics } from '../features/l2-probe/speaker/prober-setup.ts'
import { systemClock } from '../lib/clock.ts'
import { MetricRegistry } from '../lib/metric-registry.ts'
import { type DaemonAdminEndpoint, streamJsonObject } from '../server/admin-endpoints.ts'
import { RecentLogBuffer } from '../server/recent-log-buffer.ts'
import { prepareRunDirectory } from '../server/run-directory.ts'
import { createSpeakerEndpoints } from './admin-endpoints.ts'
import type { BgpPeerStats } from './bgp/peer-stats.ts'
import { buildMembersResponse } from './membership/members-response.ts'
import { registerMemberlistMetrics, registerNftablesAgentMetrics, registerSpeakerMetrics } from './metrics.ts'
import type { SpeakerStateView } from './read-only-state-view.ts'

const ARP_DROPS = { operation: 1, destination: 0, notAnnounced: 0, notOnInterface: 0, malformed: 0, suspended: 2 }

const CONFLICT = {
  ip: '192.0.2.1',
  mac: '02:00:00:00:00:ff',
  interface: 'eth0',
  since: '2026-01-01T00:00:00.000Z',
  lastSeen: '2026-01-01T00:00:09.000Z',
  frames: 4,
}

const VIEW: SpeakerStateView = {
  node: 'iris1',
  getErrorCount: () => 0,
  configuration: { model: null, problems: [], listReportedProblems: () => [], findLostPeer: () => null, updates: 3 },
  decisions: (protocol) =>
    protocol === 'bgp'
      ? new Map([['default/web', { fingerprint: '', ips: ['192.0.2.1'], skipReason: {} }]])
      : new Map([
          ['default/web', { fingerprint: '', ips: ['192.0.2.1', '2001:db8::1'], skipReason: {} }],
          [
            'default/api',
            { fingerprint: '', ips: [], skipReason: { reason: 'notOwner', message: 'node iris2 answers' } },
          ],
        ]),
  leaders: () => [],
  reportsBgp: () => false,
  findOtherBgpSender: () => null,
  query: () => null,
  isOnLink: () => false,
  findNotAnnouncedReason: () => null,
  members: () => new Set(['iris2', 'iris1']),
  conflicts: { active: () => [CONFLICT], counts: () => [['192.0.2.1', 4]] },
  counters: () => ({
    addresses: [{ ip: '192.0.2.1', sinceMs: 1_700_000_000_500, requests: 7, replies: 5, gratuitous: 10 }],
    drops: { arp: ARP_DROPS, ndp: { ...ARP_DROPS, suspended: 0, hopLimit: 3, checksum: 0, option: 0, source: 0 } },
  }),
}

test('registerSpeakerMetrics exports the announced addresses and the ARP/NDP counters', async () => {
  const metrics = new MetricRegistry()
  registerSpeakerMetrics(metrics, VIEW)
  assert.deepEqual((await metrics.render()).match(/^metallb_(speaker|layer2_[crgs]).*/gm), [
    'metallb_layer2_conflicts_total{ip="192.0.2.1"} 4',
    'metallb_layer2_gratuitous_sent{ip="192.0.2.1"} 10',
    'metallb_layer2_requests_received{ip="192.0.2.1"} 7',
    'metallb_layer2_responses_sent{ip="192.0.2.1"} 5',
    'metallb_layer2_start_time_seconds{ip="192.0.2.1"} 1700000000.5',
    'metallb_speaker_announced{service="default/web",protocol="layer2",node="iris1",ip="192.0.2.1"} 1',
    'metallb_speaker_announced{service="default/web",protocol="layer2",node="iris1",ip="2001:db8::1"} 1',
    'metallb_speaker_announced{service="default/web",protocol="bgp",node="iris1",ip="192.0.2.1"} 1',
    'metallb_speaker_info{node="iris1"} 1',
  ])
  assert.match(await metrics.render(), /^metallb_layer2_dropped_total\{protocol="arp",reason="suspended"\} 2$/m)
  assert.match(await metrics.render(), /^metallb_layer2_dropped_total\{protocol="ndp",reason="hopLimit"\} 3$/m)
})

test('metallb_speaker_announced omits an address that the node has yielded on Layer 2', async () => {
  const metrics = new MetricRegistry()
  registerSpeakerMetrics(metrics, VIEW, { isYielded: (ip) => ip === '192.0.2.1' })

  assert.deepEqual((await metrics.render()).match(/^metallb_speaker_announced.*/gm), [
    'metallb_speaker_announced{service="default/web",protocol="layer2",node="iris1",ip="2001:db8::1"} 1',
    'metallb_speaker_announced{service="default/web",protocol="bgp",node="iris1",ip="192.0.2.1"} 1',
  ])
})

test('the memberlist metrics count live and missing speakers, and report a BFD-only member as missing', async () => {
  const member = { address: '192.0.2.1', port: 7946, meta: new Uint8Array(), incarnation: 1, sinceMs: 0 }
  const states = { iris1: 'alive', iris2: 'suspect', iris3: 'dead', iris4: 'left' } as const
  const members = Object.entries(states).map(([name, state]) => ({ ...member, name, state }))
  const metrics = new MetricRegistry()
  registerMemberlistMetrics(metrics, 'iris1', { members: () => members, session: { listMissing: () => ['192.0.2.3'] } })
  assert.match(await metrics.render(), /^metallb_speaker_memberlist_members\{node="iris1"\} 2$/m)
  assert.match(await metrics.render(), /^metallb_speaker_memberlist_missing_members\{node="iris1"\} 1$/m)
  Object.assign(members[1] ?? {}, { reachableVia: { way: 'bfd' } })
  assert.match(await metrics.render(), /^metallb_speaker_memberlist_members\{node="iris1"\} 1$/m)
  assert.match(await metrics.render(), /^metallb_speaker_memberlist_missing_members\{node="iris1"\} 2$/m)
})

const NO_PEERS: BgpPeerStats = {
  node: 'iris1',
  peers: () => [],
  configured: () => undefined,
  sent: () => [],
  suppressed: () => [],
  bfd: () => [],
}

const history = new RecentLogBuffer({
  component: 'speaker',
  directory: prepareRunDirectory('/proc/metallb'),
  clock: systemClock,
})
const endpoints = createSpeakerEndpoints({
  view: VIEW,
  history,
  members: () => buildMembersResponse(VIEW, null),
  peers: NO_PEERS,
})
const RESPONSES: Readonly<{ name: DaemonAdminEndpoint; expected: object }>[] = [
  {
    name: 'plan',
    expected: {
      node: 'iris1',
      services: [
        { service: 'default/web', protocol: 'layer2', announce: true, ips: ['192.0.2.1', '2001:db8::1'] },
        {
          service: 'default/api',
          protocol: 'layer2',
          announce: false,
          reason: 'notOwner',
          message: 'node iris2 answers',
        },
        { service: 'default/web', protocol: 'bgp', announce: true, ips: ['192.0.2.1'] },
      ],
    },
  },
  {
    name: 'members',
    expected: {
      memberlistEnabled: false,
      settings: null,
      members: ['iris1', 'iris2'].map((name) => ({
        name,
        address: '',
        port: 0,
        state: '-',
        incarnation: 0,
        speaker: '',
        bfd: '',
      })),
      leaders: [],
    },
  },
  { name: 'peers', expected: { node: 'iris1', peers: [], bfd: [], routes: [], suppressedRoutes: [] } },
]
for (const { name, expected } of RESPONSES) {
  test(`the speaker's admin API returns the expected JSON for the ${name} endpoint`, () => {
    assert.deepEqual(JSON.parse([...streamJsonObject(endpoints[name]())].join('')), expected)
  })
}

test("the speaker's admin API returns the version, addresses and conflicts for the state endpoint", () => {
  const { version, ...state } = JSON.parse([...streamJsonObject(endpoints.state())].join(''))
  assert.match(version, /^\d/)
  assert.deepEqual(state, {
    program: 'speaker',
    node: 'iris1',
    configured: false,
    problems: [],
    addresses: [{ ip: '192.0.2.1', sinceMs: 1_700_000_000_500, requests: 7, replies: 5, gratuitous: 10 }],
    conflicts: [CONFLICT],
  })
})

test('the metrics of ARP/NDP probes export the address counts by result and one series per failed address', async () => {
  const metrics = new MetricRegistry()
  const failures = new Map([['192.0.2.1', { code: 'addressUnresponsive', message: '' } as const]])
  const progress = { ok: 3, failed: 1, pending: 2, unverified: 0 }
  registerL2ProbeMetrics(metrics, { report: () => ({ progress, failures, checked: new Map(), proxyArpMessage: '' }) })
  assert.deepEqual((await metrics.render()).match(/^metallb_layer2.*/gm)?.toSorted(), [
    'metallb_layer2_probe_failed{ip="192.0.2.1",code="addressUnresponsive"} 1',
    'metallb_layer2_probed_addresses{result="failed"} 1',
    'metallb_layer2_probed_addresses{result="ok"} 3',
    'metallb_layer2_probed_addresses{result="pending"} 2',
    'metallb_layer2_probed_addresses{result="unverified"} 0',
  ])
})

test('the connection forwarding metrics export the forwarded connections, packets by result and agent status', async () => {
  const metrics = new MetricRegistry()
  const counters = { found: 12, passed: 90, limited: 5, blocked: 1 }
  let error: string | null = null
  registerForwardingMetrics(metrics, {
    read: () => ({ isForwardingEnabled: true, disabledReason: null, limitation: null, agentError: error, counters }),
  })
  registerNftablesAgentMetrics(metrics, () => error)
  assert.deepEqual((await metrics.render()).match(/^metallb_(forward|nftables).*/gm)?.toSorted(), [
    'metallb_forwarded_connections_total 12',
    'metallb_forwarding_packets_total{result="blocked"} 1',
    'metallb_forwarding_packets_total{result="limited"} 5',
    'metallb_forwarding_packets_total{result="passed"} 90',
    'metallb_nftables_agent_up 1',
  ])
  error = 'it does not answer'
  assert.match(await metrics.render(), /^metallb_nftables_agent_up 0$/m)
})
