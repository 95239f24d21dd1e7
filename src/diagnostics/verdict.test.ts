// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildNodeRow } from '../../test/framework/builders/diagnostics/cluster-snapshot.ts'
import type { Finding } from '../findings/finding.ts'
import { computeExitStatus } from './exit-status.ts'
import type { ServiceState, ServiceStatusRow } from './status-response.ts'
import { formatVerdict, type VerdictInput } from './verdict.ts'

function buildRow(state: ServiceState, ...nodes: readonly string[]): ServiceStatusRow {
  const announcers = nodes.map((node) => ({ node, protocol: 'layer2' }) as const)
  return { service: 'shop/web', state, addresses: [], pool: 'lan', code: null, message: '', since: null, announcers }
}

const WEB = buildRow('Announced', 'node-1')
const NODE_1 = buildNodeRow('node-1')
const HEALTHY: VerdictInput = { findings: [], unchecked: [], nodes: [NODE_1], services: [WEB, WEB, WEB] }

const ERROR: Finding = { code: 'noEndpoints', severity: 'error', message: '', fix: '' }
const WARNING: Finding = { ...ERROR, code: 'obsoleteKind', severity: 'warning' }
const NO_LEADER: Finding = { ...ERROR, code: 'noLeader' }
const ROLLOUT: Finding = { ...ERROR, code: 'transitionInProgress', severity: 'note' }
const SILENT: Finding = {
  ...ERROR,
  code: 'speakerUnreachable',
  group: 'nodes',
  concerns: ['Node node-3', 'Node node-1'],
}
const POWER_CUT = { nodes: [NODE_1, buildNodeRow('node-3', { unresponsive: true })], findings: [SILENT] }

const CASES: readonly (readonly [name: string, changes: Partial<VerdictInput>, expected: string])[] = [
  ['a healthy cluster', {}, 'No problems found; all 3 Services are announced.'],
  ['one Service', { services: [WEB] }, 'No problems found; the only Service is announced.'],
  ['two Services', { services: [WEB, WEB] }, 'No problems found; both Services are announced.'],
  ['no Services', { services: [] }, 'No problems found; there are no Services to announce.'],
  ['only warnings', { findings: [WARNING, WARNING] }, 'Found 2 warnings; all 3 Services are announced.'],
  [
    'an acknowledged warning',
    { findings: [{ ...WARNING, acknowledgedBy: 'IPAddressPool lan' }] },
    'No problems found; all 3 Services are announced.',
  ],
  [
    'a Service without Pods',
    { findings: [WARNING, ERROR], services: [WEB, WEB, buildRow('NotAnnounced')] },
    'Found 1 error and 1 warning; 2 of 3 Services are announced.',
  ],
  [
    'a Service without an address',
    { findings: [ERROR], services: [buildRow('Pending')] },
    'Found 1 error; the only Service is not announced.',
  ],
  [
    'a Service of which only one address is announced',
    { findings: [ERROR], services: [WEB, { ...WEB, state: 'NotAnnounced', unannouncedAddress: '2001:db8::1' }] },
    'Found 1 error; 1 of 2 Services is announced and 1 is partly announced.',
  ],
  [
    'Services that are meant to have no announcer',
    { services: [WEB, buildRow('ScaledToZero'), buildRow('Standby'), buildRow('Standby')] },
    'No problems found; 1 of 4 Services is announced, 1 is scaled to zero and 2 are served by other clusters.',
  ],
  [
    'a Service that no speaker has reported yet',
    { services: [buildRow('Assigned')] },
    'No problems found; the only Service is not confirmed yet.',
  ],
  [
    'a rollout that has stopped an announcing speaker',
    {
      findings: [ROLLOUT],
      nodes: [NODE_1, buildNodeRow('node-3', { pod: 'ContainerCreating', maintenance: 'restarting' })],
      services: [WEB, buildRow('Announced', 'node-3')],
    },
    'No problems found, but a change is in progress; 1 of 2 Services is announced and 1 is not confirmed yet.',
  ],
  ['a dead node whose addresses have moved', POWER_CUT, 'node-3 does not answer; all 3 Services are announced.'],
  [
    'a dead node whose addresses have not moved yet',
    { ...POWER_CUT, services: [WEB, WEB, buildRow('NotAnnounced')] },
    'node-3 does not answer; 2 of 3 Services are announced.',
  ],
  [
    'a dead node whose Pods fail the probes',
    { ...POWER_CUT, services: [WEB, WEB, buildRow('Unreachable', 'node-1')] },
    'node-3 does not answer; all 3 Services are announced, but 1 of them has a problem.',
  ],
  [
    'a dead node beside other problems',
    { ...POWER_CUT, findings: [SILENT, NO_LEADER, WARNING] },
    'node-3 does not answer, and there are 2 other problems; all 3 Services are announced.',
  ],
  [
    'lost nodes that have left their reports behind',
    {
      findings: [{ ...ERROR, code: 'nodeLost', concerns: ['Node node-1', 'Node node-3'] }],
      nodes: ['node-1', 'node-3'].map((name) => buildNodeRow(name, { ready: false })),
    },
    'node-1 and node-3 do not report to Kubernetes; all 3 Services are not confirmed yet.',
  ],
  [
    'a node that is drained and switched off',
    { nodes: [NODE_1, buildNodeRow('node-3', { ready: false, maintenance: 'down' })] },
    'No problems found; all 3 Services are announced.',
  ],
  [
    'a missing leader',
    { findings: [NO_LEADER], unchecked: ['no leader'], unreadable: { Leader: 'no leader' } },
    'No controller is the leader, and some checks could not run; all 3 Services are announced.',
  ],
  [
    'unreadable Events',
    { unchecked: ['forbidden'], unreadable: { Event: 'forbidden' } },
    'Some checks could not run; all 3 Services are announced.',
  ],
  [
    "an empty list of Services without the controller's report",
    { services: [], unchecked: ['no report'], unreadable: { LoadBalancerClasses: 'no report' } },
    'Some checks could not run; it is unknown whether the Services are announced.',
  ],
  ...['ServiceL2Status', 'ServiceBGPStatus', 'Node', 'Pod', 'ConfigurationState', 'SpeakerState'].map(
    (input) =>
      [
        `the unreadable input ${input}`,
        { unchecked: ['forbidden'], unreadable: { [input]: 'forbidden' } },
        'Some checks could not run; it is unknown whether the Services are announced.',
      ] as const,
  ),
]

for (const [name, changes, expected] of CASES) {
  test(`formatVerdict describes ${name}, and agrees with the exit status`, () => {
    const status = { ...HEALTHY, ...changes }
    const verdict = formatVerdict(status)

    assert.equal(verdict, expected)
    assert.equal(verdict.startsWith('No problems found'), computeExitStatus(status.findings, status.unchecked) === 0)
  })
}
