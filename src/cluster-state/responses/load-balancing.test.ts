// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { INSTALLED_FACTS } from '../../../test/framework/builders/diagnostics/cluster-snapshot.ts'
import { buildStatusSources, startController } from '../../../test/framework/builders/diagnostics/controller.ts'
import {
  buildCoreObject,
  buildL2Advertisement,
  buildNodeObject,
  buildPoolObject,
} from '../../../test/framework/builders/model/kube-objects.ts'
import { buildReadyEndpoint } from '../../../test/framework/builders/plan/cluster-state-fixture.ts'
import { parseConfigurationState } from '../../model/configuration-state.ts'
import { explain } from './explain.ts'
import { buildStatusResponse } from './status-and-doctor-responses.ts'

const [SERVICE, NOW_MS] = ['shop/web', 1_000_000]
const ALONE = { forwardedConnections: 0 }
const report = (fields: object) => ({ ...ALONE, loadBalancing: [{ service: SERVICE, ...fields }] })
const own = (buckets: number) => report({ ipv4: buckets, ipv6: buckets })
const fail = (code: string, message: string) => ({
  conditions: [{ type: `metallb.io/${code}`, status: 'True', message }],
})

/** Builds a dual-stack Service with one Pod on its announcer n1, and three on n2. `statuses` are those of their speakers. */
async function buildSources(context: TestContext, statuses: readonly object[], externalTrafficPolicy = 'Local') {
  const spec = {
    type: 'LoadBalancer',
    ports: [{ port: 80 }],
    externalTrafficPolicy,
    ipFamilyPolicy: 'RequireDualStack',
    clusterIPs: ['10.96.0.9', 'fd00::9'],
  }
  const controller = await startController([
    buildPoolObject('lan', ['192.0.2.16/28', '2001:db8::10/124'], { loadBalancing: 'DirectServerReturn' }),
    buildL2Advertisement('lan'),
    buildNodeObject('n1'),
    buildNodeObject('n2'),
    buildCoreObject('Service', 'web', { spec }, { namespace: 'shop' }),
  ])
  context.after(() => controller.stop())
  const states = statuses.map((status, at) =>
    parseConfigurationState({ metadata: { name: `speaker-n${at + 1}` }, status }),
  )
  const pods = ['n1', 'n2', 'n2', 'n2'].map((node) => buildReadyEndpoint(node))
  const announcers = new Map([[SERVICE, [{ node: 'n1', protocol: 'layer2' as const, via: [] }]]])
  return {
    ...(await buildStatusSources(controller, announcers)),
    cluster: { ...INSTALLED_FACTS, states, endpoints: [...pods, ...pods] },
    nowMs: NOW_MS,
  }
}

const CASES = [
  {
    name: 'both nodes balance',
    statuses: [own(64), own(192)],
    expected: /^balanced with direct .*\nn1 1 ready Pod, 25%\nn2 3 ready Pods, 75%$/,
  },
  {
    name: 'a node is drained',
    statuses: [own(256), own(0)],
    expected: /100%\nn2 3 ready Pods, 0% \(the node is drained/,
  },
  {
    name: 'the nodes share no subnet',
    statuses: [ALONE, ALONE],
    expected: /^not balanced.*\nn1 1 ready Pod\nn2 3 ready Pods$/,
  },
  { name: 'a report is invalid', statuses: [own(257), own(192)], expected: /^not balanced[^%]*$/ },
  { name: 'the policy is Cluster', statuses: [{}, {}], policy: 'Cluster', expected: /^left to kube-proxy.*$/ },
  {
    name: 'forwarding is off',
    statuses: [{}, {}],
    expected: /^not balanced.*\nn1 .*speaker\.connectionForwarding=true/,
    severity: 'warning',
  },
  {
    name: 'the announcer has reached its quota',
    statuses: [report({ obstacle: 'Quota' }), own(192)],
    expected: /^not balanced.*\nn1 .*at most 256 addresses[^%]*$/,
    severity: 'warning',
  },
  {
    name: 'rp_filter blocks IPv4',
    statuses: [report({ ipv4: 256, ipv6: 64 }), report({ ipv4: 0, ipv6: 192, obstacle: 'ReversePathFilter' })],
    expected: /n2 3 ready Pods, 0% of IPv4, 75% of IPv6\. .*rp_filter=2/,
    severity: 'warning',
  },
  {
    name: 'a node has IPVS',
    statuses: [ALONE, fail('forwardingDisabled', 'IPVS')],
    expected: /n2 3 ready Pods\. IPVS$/,
    severity: 'note',
  },
  {
    name: 'the mode auto declines on a node',
    statuses: [{ ...ALONE, autoForwarding: {} }, { autoForwarding: { offReason: 'IPVS' } }],
    expected: /n2 3 ready Pods\. Connection forwarding is off: IPVS\.$/,
    severity: 'warning',
  },
  {
    name: 'a node has no agent',
    statuses: [ALONE, fail('nftablesAgentMissing', 'no agent')],
    expected: /n2 3 ready Pods\. no agent$/,
    severity: 'note',
  },
]
for (const { name, statuses, policy, expected, severity } of CASES) {
  test(`explain describes load balancing, and status has ${severity ? `one ${severity}` : 'no finding'}, if ${name}`, async (context) => {
    const sources = await buildSources(context, statuses, policy)
    const { steps } = await explain(sources, { kind: 'service', name: SERVICE, nowMs: NOW_MS })
    const facts = steps.find(({ title }) => title === 'Load balancing')?.facts ?? []
    assert.match(facts.map(({ subject, text }) => `${subject} ${text}`.trim()).join('\n'), expected)
    const { findings } = await buildStatusResponse(sources)
    assert.deepEqual(
      findings.flatMap((one) => (one.code === 'notBalanced' ? one.severity : [])),
      severity ? [severity] : [],
    )
  })
}

for (const [balanced, other] of Object.entries({ ipv4: 'IPv6', ipv6: 'IPv4' })) {
  test(`status names ${other} if only the other IP family is balanced`, async (context) => {
    const statuses = [64, 192].map((buckets) => report({ [balanced]: buckets, obstacle: 'NoInternalIP' }))
    const { findings } = await buildStatusResponse(await buildSources(context, statuses))
    assert.match(
      findings.find(({ code }) => code === 'notBalanced')?.message ?? '',
      RegExp(`^The node does not balance the ${other} traffic `),
    )
  })
}

function buildProbes(node: string, outcome: string) {
  const time = new Date(NOW_MS).toISOString()
  const results = ['192.0.2.16', '2001:db8::10'].map((address) => ({
    service: SERVICE,
    address,
    port: 80,
    protocol: 'layer2',
    node,
    outcome,
    probeTime: time,
  }))
  return { dataPath: { updateTime: time, results } }
}

const PROBE_CASES = [
  { name: 'counts a working node', buckets: 192, outcome: 'ok', expected: { ok: 4, pending: 0, blamed: [] } },
  { name: 'waits for an unprobed node', buckets: 192, expected: { ok: 2, pending: 2, blamed: [] } },
  {
    name: 'blames a failing node',
    buckets: 192,
    outcome: 'timeout',
    expected: { ok: 2, pending: 0, blamed: ['Node n2'] },
  },
  {
    name: 'ignores a node without a share',
    buckets: 0,
    outcome: 'timeout',
    expected: { ok: 2, pending: 0, blamed: [] },
  },
]
for (const { name, buckets, outcome, expected } of PROBE_CASES) {
  test(`the data path check of a balanced Service ${name}`, async (context) => {
    const statuses = [
      { ...own(256 - buckets), ...(outcome && buildProbes('n2', outcome)) },
      { ...own(buckets), ...buildProbes('n1', 'ok') },
    ]
    const { dataPath, findings } = await buildStatusResponse(await buildSources(context, statuses))
    const blamed = findings.filter(({ code }) => code === 'dataPathFailed').map(({ concerns }) => concerns?.[0])
    assert.deepEqual({ ok: dataPath?.ok, pending: dataPath?.pending, blamed }, expected)
  })
}

const DECLINED = { autoForwarding: { offReason: 'IPVS' } }
const AUTO_CASES = [
  { name: 'declines on all nodes', statuses: [DECLINED, DECLINED], expected: /^n1 and n2: .* is off: IPVS\.$/ },
  {
    name: 'declines on one node',
    statuses: [{ ...ALONE, autoForwarding: {} }, DECLINED],
    expected: /;n2: .* is off: IPVS/,
  },
  {
    name: 'has not reached one node',
    statuses: [{ ...ALONE, autoForwarding: {} }, {}],
    expected: /can break if they reach n2/,
  },
]
for (const { name, statuses, expected } of AUTO_CASES) {
  test(`explain says so, and status has no finding, if the forwarding mode auto ${name}`, async (context) => {
    const sources = await buildSources(context, statuses, 'Cluster')
    const { steps } = await explain(sources, { kind: 'service', name: SERVICE, nowMs: NOW_MS })
    const facts = steps.find(({ title }) => title === 'Open connections')?.facts ?? []
    assert.match(facts.map(({ subject, text }) => `${subject}: ${text}`).join(';'), expected)
    const { findings } = await buildStatusResponse(sources)
    assert.deepEqual(
      findings.filter(({ code }) => /forwarding|Balanced|nftables/.test(code)),
      [],
    )
  })
}
