// SPDX-License-Identifier: Apache-2.0
/** Describes failures of a cluster, and checks that `status`, `doctor` and `explain` agree on them. */

import assert from 'node:assert/strict'
import { renderDoctorReport } from '../../../../src/cli/doctor.ts'
import { loadErrorCodeDocs } from '../../../../src/cli/explain/error-code-docs.ts'
import { renderExplanation } from '../../../../src/cli/explain/render.ts'
import { renderClusterStatus } from '../../../../src/cli/status/render.ts'
import { explain } from '../../../../src/cluster-state/responses/explain.ts'
import {
  buildDoctorResponse,
  buildStatusResponse,
} from '../../../../src/cluster-state/responses/status-and-doctor-responses.ts'
import { ServiceCache } from '../../../../src/cluster-state/service-cache.ts'
import type { StatusSources } from '../../../../src/cluster-state/status-sources.ts'
import { type ClusterFacts } from '../../../../src/diagnostics/cluster-facts.ts'
import {
  type BgpSessionStatusRow,
  isServiceUnhealthy,
  type ServiceStatusRow,
} from '../../../../src/diagnostics/status-response.ts'
import { type Finding, layOutFinding, needsAttention } from '../../../../src/findings/finding.ts'
import type { KubeObject } from '../../../../src/lib/kube-object.ts'
import { parseConfigurationState } from '../../../../src/model/configuration-state.ts'
import { buildNoSessionStatus } from '../../../../src/plan/not-announced-reason.ts'
import {
  buildBgpAdvertisement,
  buildCoreObject,
  buildL2Advertisement,
  buildNodeObject,
  buildPeerObject,
  buildPoolObject,
} from '../model/kube-objects.ts'
import { INSTALLED_FACTS } from './cluster-snapshot.ts'
import { buildStatusSources, startController } from './controller.ts'
import { buildSpeakerFacts } from './standings.ts'

const LAYOUT = { width: 80, paint: (_: unknown, text: string) => text }
const NODES = ['node-1', 'node-2', 'node-3']
const ERRORS = loadErrorCodeDocs()

function buildService(
  name: string,
  { ip = '', annotations = {}, spec = {}, silence: notAnnounced = [] as readonly string[] } = {},
): KubeObject {
  const [reason, message] = notAnnounced
  const conditions = reason ? [{ type: 'metallb.io/Announced', status: 'False', reason, message }] : []
  const status = { loadBalancer: { ingress: ip === '' ? [] : [{ ip }] }, conditions }
  const sections = { spec: { type: 'LoadBalancer', ports: [{ port: 80 }], ...spec }, status }
  return buildCoreObject('Service', name, sections, { namespace: 'shop', annotations })
}

const HEALTHY = [
  ...NODES.map((name, at) =>
    buildNodeObject(name, {}, { addresses: [{ type: 'InternalIP', address: `10.0.0.${at + 1}` }] }),
  ),
  buildPoolObject('lan', ['192.0.2.1-192.0.2.30']),
  buildL2Advertisement('lan', { ipAddressPools: ['lan'] }),
  buildPeerObject('tor', { myASN: 64_500, peerASN: 64_501, peerAddress: '10.0.0.254' }),
  buildBgpAdvertisement('tor', { ipAddressPools: ['lan'] }),
  buildService('web', { ip: '192.0.2.1' }),
]

/** An injected failure: the objects to apply, and the additional state that the API server reports. */
type FailureScenario = Readonly<{
  objects?: readonly KubeObject[]
  /** Nodes whose BGP session is down. */
  down?: readonly string[]
  /** State of the speaker Pod, by node name. */
  pods?: Readonly<Record<string, string>>
  /** Services that have an address conflict Event for 192.0.2.1. */
  conflicts?: readonly string[]
  /** Condition messages reported by node-1 and node-2, by code. */
  conditions?: Readonly<Record<string, string>>
  kubeProxy?: string
}>

const UNREACHABLE_MESSAGE = 'no speaker answers on node-3; check that it runs'
const SESSION_ERROR = 'the router does not answer'
const requestPool = (name: string) => ({ annotations: { 'metallb.io/address-pool': name } })
const buildServiceWithoutSession = (name: string, ip: string) => {
  const { reason, message } = buildNoSessionStatus({ key: `shop/${name}` }, [
    { node: 'node-2', peer: 'tor', reason: SESSION_ERROR },
  ])
  return buildService(name, { ip, silence: [reason, message] })
}
const buildUnadvertisedService = (name: string, ip: string) => {
  return buildService(name, {
    ip,
    silence: ['noMatchingAdvertisement', `nothing is for shop/${name} and its pool dark`],
  })
}

/** Test cases: name, injected failure, and the expected findings as `code: headline`. */
export const SCENARIOS: readonly Readonly<{ name: string; scenario: FailureScenario; expected: readonly string[] }>[] =
  [
    { name: 'the cluster is healthy', scenario: {}, expected: [] },
    {
      name: 'two Services are not announced because BGP sessions are down',
      scenario: {
        down: ['node-1', 'node-2'],
        objects: [buildServiceWithoutSession('a', '192.0.2.2'), buildServiceWithoutSession('b', '192.0.2.3')],
      },
      expected: ['noSession: 2 Nodes (node-1, node-2), BGPPeer tor, 2 Services (shop/a, shop/b)'],
    },
    {
      name: 'a node is powered off while its BGP session is still reported as Established',
      scenario: { objects: [buildNodeObject('node-3', {}, { conditions: [{ type: 'Ready', status: 'Unknown' }] })] },
      expected: ['nodeLost: Node node-3, BGPPeer tor'],
    },
    {
      name: 'the speaker image is missing on a node',
      scenario: {
        pods: { 'node-3': 'ImagePullBackOff' },
        conditions: { speakerUnreachable: UNREACHABLE_MESSAGE },
        objects: [
          buildService('c', {
            ip: '192.0.2.4',
            silence: ['noSpeakerOnEligibleNodes', 'no speaker runs on node-3, where shop/c should be announced'],
          }),
        ],
      },
      expected: ['speakerMissing: Node node-3, BGPPeer tor, Service shop/c'],
    },
    {
      name: 'a node is powered off but still Ready in Kubernetes',
      scenario: { conditions: { speakerUnreachable: UNREACHABLE_MESSAGE } },
      expected: ['speakerUnreachable: Node node-3, BGPPeer tor'],
    },
    {
      name: "a Service uses a node's address",
      scenario: {
        objects: [
          buildPoolObject('nodes', ['10.0.0.1/32', '10.0.0.99/32'], { autoAssign: false }),
          buildL2Advertisement('nodes', { ipAddressPools: ['nodes'] }),
          buildService('i', { ip: '10.0.0.1' }),
        ],
      },
      expected: ['poolOverlapsNode: IPAddressPool nodes', 'addressUsedByInfrastructure: Service shop/i'],
    },
    {
      name: "an external host uses a Service's address",
      scenario: { conflicts: ['shop/web'] },
      expected: ['addressConflict: Service shop/web'],
    },
    {
      name: 'a deleted Service had an address conflict',
      scenario: { conflicts: ['shop/gone'], conditions: { addressConflict: '192.0.2.29: an external host claims it' } },
      expected: [],
    },
    {
      name: 'two Services request a pool that does not exist',
      scenario: { objects: ['d', 'e'].map((name) => buildService(name, requestPool('lam'))) },
      expected: ['unknownPool: 2 Services (shop/d, shop/e)'],
    },
    {
      name: 'a pool has no advertisement',
      scenario: {
        objects: [
          buildPoolObject('dark', ['198.51.100.1-198.51.100.9'], { autoAssign: false }),
          buildUnadvertisedService('f', '198.51.100.1'),
          buildUnadvertisedService('g', '198.51.100.2'),
        ],
      },
      expected: ['unadvertisedPool: IPAddressPool dark, 2 Services (shop/f, shop/g)'],
    },
    {
      name: 'a Service lists a pool address in externalIPs',
      scenario: { objects: [buildService('h', { ip: '192.0.2.5', spec: { externalIPs: ['192.0.2.20'] } })] },
      expected: ['externalIPIgnored: Service shop/h'],
    },
    {
      name: 'two speakers report the same problem',
      scenario: { conditions: { speakerIndirectOnly: 'node-1 and node-2 reach each other only through node-3' } },
      expected: ['speakerIndirectOnly: 2 Nodes (node-1, node-2)'],
    },
    {
      name: 'kube-proxy runs in IPVS mode without strictARP',
      scenario: { kubeProxy: 'mode: ipvs\nipvs:\n  strictARP: false\n' },
      expected: ['strictArpOff: '],
    },
    {
      name: 'a node is deliberately excluded from load balancing',
      scenario: {
        objects: [buildNodeObject('node-4', { 'node.kubernetes.io/exclude-from-external-load-balancers': '' })],
      },
      expected: [],
    },
  ]

function buildFacts(scenarios: readonly FailureScenario[]): ClusterFacts {
  const stalled = new Map(scenarios.flatMap(({ pods = {} }) => Object.entries(pods)))
  const sessions = NODES.map((name): BgpSessionStatusRow => {
    const isDown = scenarios.some(({ down }) => down?.includes(name))
    const state = isDown
      ? { state: 'Active' as const, message: SESSION_ERROR }
      : { state: 'Established' as const, message: '' }
    return { node: name, peer: 'tor', router: '10.0.0.254', vrf: '', bfd: 'N/A', ...state }
  })
  const message = 'host 02:00:00:00:00:01 claims the address 192.0.2.1 as well'
  const conditions = scenarios
    .flatMap((one) => Object.entries(one.conditions ?? {}))
    .map(([code, text]) => ({ type: `metallb.io/${code}`, status: 'True', message: text }))
  const findings = [
    { code: 'speakerUnreachable', message: UNREACHABLE_MESSAGE, peerNodes: ['node-3'], cause: 'NoResponse' },
  ]
  const kubeProxy = { value: scenarios.map((one) => one.kubeProxy ?? '').join('') }
  const running = NODES.filter((name) => !stalled.has(name))
  return {
    ...INSTALLED_FACTS,
    ...buildSpeakerFacts(running),
    notRunningSpeakers: stalled,
    sessions: sessions,
    conflicts: scenarios
      .flatMap(({ conflicts = [] }) => conflicts)
      .map((key) => ({ service: key, address: '192.0.2.1', message, since: null, lastSeen: null })),
    states: NODES.slice(0, 2).map((name) =>
      parseConfigurationState({
        metadata: { name: `speaker-${name}` },
        status: { conditions, findings },
      }),
    ),
    kubeProxy,
  }
}

/** Builds the row of a Service as `get svc/NAME` does, which knows no other Service. */
async function buildRowAlone(sources: StatusSources, key: string): Promise<ServiceStatusRow | undefined> {
  const services = new ServiceCache({ classes: [], fillDefaults: true })
  services.onEvent({ type: 'applied', object: sources.view.services.get(key)?.object ?? assert.fail(key) })

  const status = await buildStatusResponse({ ...sources, view: { ...sources.view, services } })
  return status.services[0]
}

/**
 * Runs `status`, `doctor`, and `explain` for every object, asserts that their findings agree, and returns the findings.
 */
export async function assertCommandsAgree(scenarios: readonly FailureScenario[]): Promise<readonly Finding[]> {
  const controller = await startController([...HEALTHY, ...scenarios.flatMap(({ objects = [] }) => objects)])
  const sources = {
    ...(await buildStatusSources(controller)),
    cluster: buildFacts(scenarios),
    leader: () => 'controller-7c9f6d5b4-x2x8k',
    history: { findEntries: () => [{ service: 'shop/c', msg: 'no speaker runs (noSpeakerOnEligibleNodes)' }] },
  }
  const [status, doctor] = [await buildStatusResponse(sources), await buildDoctorResponse(sources)]
  const subjects = [
    ...status.services.flatMap(({ service: name, addresses }) => [
      ['service', name, `Service ${name}`],
      ...addresses.map((ip) => ['address', ip, `Service ${name}`]),
    ]),
    ...status.nodes.map(({ name }) => ['node', name, `Node ${name}`]),
    ...status.pools.map(({ name }) => ['pool', name, `IPAddressPool ${name}`]),
    ['peer', 'tor', 'BGPPeer tor'],
  ]
  const explanations = await Promise.all(
    subjects.map(([kind = '', name = '']) => explain(sources, { kind, name, nowMs: 0 })),
  )
  for (const row of status.services) assert.deepEqual(await buildRowAlone(sources, row.service), row)
  await controller.stop()

  const printed = [renderClusterStatus(status, LAYOUT), renderDoctorReport(doctor, LAYOUT)]
  for (const { text, status: exit } of printed) {
    assert.equal(exit, status.findings.some(needsAttention) ? 1 : status.unchecked.length > 0 ? 2 : 0)
    const flatText = text.replaceAll(/\s+/g, ' ')
    for (const finding of status.findings) {
      const { heading, details } = layOutFinding(finding)
      const [, following = '', ...repeated] = flatText.split(`${heading} (${finding.code})`)
      assert.ok(following !== '' && repeated.length === 0, `expected "${heading}" exactly once in\n${text}`)
      assert.ok(following.includes(details.join(' ')), `expected all of "${finding.message}" in\n${text}`)
    }
  }
  assert.doesNotMatch(doctor.checks.find(({ subject }) => subject === 'Announcements')?.summary ?? '', /^[1-9]/)
  for (const row of status.services.filter(isServiceUnhealthy)) {
    const codes = status.findings.flatMap(({ code, concerns }) =>
      concerns?.includes(`Service ${row.service}`) ? code : [],
    )
    assert.ok(
      codes.some((code) => code === row.code),
      `get and the UI show ${row.code} for ${codes.join()}`,
    )
    assert.equal(explanations.find(({ name }) => name === row.service)?.code, row.code)
  }
  for (const [at, explanation] of explanations.entries()) {
    const related = status.findings.filter(({ concerns }) => concerns?.some((one) => one === subjects[at]?.[2]))
    assert.ok(
      related.length === 0 || explanation.isUnhealthy,
      `expected explain to report a problem for ${explanation.name}`,
    )
    const text = renderExplanation(explanation, ERRORS.get(explanation.code ?? '') ?? [], LAYOUT)
    const reported = new Set(explanation.findings.map((one) => JSON.stringify(one)))
    assert.ok(reported.isSupersetOf(new Set(related.map((one) => JSON.stringify(one)))), explanation.name)
    assert.ok(reported.isSubsetOf(new Set(status.findings.map((one) => JSON.stringify(one)))), explanation.name)
    assert.equal(explanation.isUnhealthy, reported.size > 0)
    for (const { code } of related) assert.ok(text.includes(code), `expected code ${code} in\n${text}`)
    if (explanation.symptom) assert.ok(!text.includes(explanation.symptom), `expected one code in\n${text}`)
    printed.push({ text, status: 0 })
  }
  assert.deepEqual(
    printed.flatMap(({ text }) => text.split('\n')).filter(({ length }) => length > 80),
    [],
  )
  for (const { text } of printed) {
    assert.doesNotMatch(text, /(?:: run\s+|Run: )kubectl/, 'a suggested command must be on a separate line')
  }
  return status.findings
}
