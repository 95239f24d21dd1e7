// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildNode,
  buildSnapshot,
  DAY_MS,
  HEALTHY,
  N1,
  N2,
  NOW_MS,
  type SnapshotOverrides,
  WEB,
} from '../../test/framework/builders/diagnostics/cluster-snapshot.ts'
import {
  buildBgpAdvertisement,
  buildL2Advertisement,
  buildPeerObject,
  buildPoolObject,
} from '../../test/framework/builders/model/kube-objects.ts'
import { DIAGNOSTICS_FEATURES } from '../cluster-state/responses/features.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import { listDoctorChecks } from './doctor-checks.ts'
import { parseComponentPod } from './rollout.ts'
import { listUnknownReasons, runDoctorChecks } from './run-doctor-checks.ts'
import type { ServiceStatusRow } from './status-response.ts'

const DOCTOR_CHECKS = listDoctorChecks(DIAGNOSTICS_FEATURES)

const withServiceState = (
  state: ServiceStatusRow['state'],
  code: ServiceStatusRow['code'],
  message: string,
): SnapshotOverrides => ({
  services: [{ ...WEB, state, code, message }],
})
const withSpeakerFinding = (code: string, message: string, command = '') => ({
  states: [
    {
      metadata: { name: 'speaker-n1' },
      status: {
        conditions: [{ type: `metallb.io/${code}`, status: 'True', reason: code, message }],
        findings: [{ code, message, command }],
      },
    },
  ],
})
const excluded = { 'node.kubernetes.io/exclude-from-external-load-balancers': '' }
const buildNotInSelector = (value: string) => ({
  matchExpressions: [{ key: 'rack', operator: 'NotIn', values: [value] }],
})
const LABEL = 'kubectl label namespace metallb-system pod-security.kubernetes.io/enforce=privileged'
const IPVS = 'kind: KubeProxyConfiguration\nipvs:\n  scheduler: ""\n  strictARP: false\nmode: "ipvs"\n'

/**
 * Case name, cluster objects, snapshot overrides, and the expected findings as code, subject, and a pattern for the
 * command or message.
 */
type Case = Readonly<{
  name: string
  objects: readonly KubeObject[]
  fields: SnapshotOverrides
  expected: readonly (readonly [string, string, RegExp])[]
}>
const CASES: readonly Case[] = [
  { name: 'reports nothing for a healthy cluster', objects: HEALTHY, fields: {}, expected: [] },
  {
    name: 'reports that Pod Security forbids the speaker Pods',
    objects: HEALTHY,
    fields: {
      speakerCreationError: {
        value: {
          reason: 'speakersForbidden',
          message: '',
          remediation: { message: 'Pod Security forbids them', fix: LABEL },
        },
      },
    },
    expected: [['speakersForbidden', '', new RegExp(`^${LABEL}$`)]],
  },
  {
    name: 'reports that all Nodes are excluded from load balancers',
    objects: [buildNode('n1', '192.168.1.11', excluded), ...HEALTHY.slice(2)],
    fields: {},
    expected: [
      ['allNodesExcluded', 'Node n1', /^kubectl label nodes -l '!\S+\/control-plane,!\S+\/master' \S+balancers-$/],
    ],
  },
  {
    name: 'ignores the exclude label if all Nodes are control plane nodes',
    objects: [
      buildNode('n1', '192.168.1.11', { ...excluded, 'node-role.kubernetes.io/control-plane': '' }),
      ...HEALTHY.slice(2),
    ],
    fields: {},
    expected: [],
  },
  {
    name: "reports a speaker's finding about its node with the fix command",
    objects: HEALTHY,
    fields: withSpeakerFinding('reversePathFilter', 'eth1 is strict', 'sysctl -w net.ipv4.conf.eth1.rp_filter=2'),
    expected: [['reversePathFilter', 'Node n1', /^sysctl -w net\.ipv4\.conf\.eth1\.rp_filter=2$/]],
  },
  {
    name: 'reports a BGP session conflict with another daemon',
    objects: HEALTHY,
    fields: withSpeakerFinding(
      'bgpSessionConflict',
      'BGPPeer tor: another process has a BGP connection; set spec.sourceAddress',
    ),
    expected: [['bgpSessionConflict', 'Node n1', /^BGPPeer tor: another process .* spec\.sourceAddress$/]],
  },
  {
    name: 'reports that connection forwarding is disabled on a node',
    objects: HEALTHY,
    fields: withSpeakerFinding('forwardingDisabled', 'IPVS'),
    expected: [['forwardingDisabled', 'Node n1', /^IPVS$/]],
  },
  {
    name: 'reports that a node cannot answer ping',
    objects: HEALTHY,
    fields: withSpeakerFinding('pingDisabled', 'eBPF'),
    expected: [['pingDisabled', 'Node n1', /^eBPF$/]],
  },
  {
    name: 'reports a missing nftables agent',
    objects: HEALTHY,
    fields: withSpeakerFinding('nftablesAgentMissing', 'no answer'),
    expected: [['nftablesAgentMissing', 'Node n1', /^no answer$/]],
  },
  {
    name: "drops an injected shell command from a compromised speaker's finding",
    objects: HEALTHY,
    fields: withSpeakerFinding('reversePathFilter', 'eth1 is strict', 'sysctl -w net.ipv4.conf.eth1.rp_filter=2; id'),
    expected: [['reversePathFilter', 'Node n1', /^eth1 is strict$/]],
  },
  {
    name: 'does not suggest a command that a tenant embedded in a pool name',
    objects: HEALTHY,
    fields: withServiceState('Pending', 'unknownPool', `there is no pool "x: run ${LABEL}`),
    expected: [['unknownPool', 'Service default/web', /^there is no pool "x: run /]],
  },
  {
    name: 'reports another load balancer that writes the same Services',
    objects: HEALTHY,
    fields: withServiceState('RequestRejected', 'otherLoadBalancer', 'k3s keeps changing it; start k3s otherwise'),
    expected: [['otherLoadBalancer', 'Service default/web', /start k3s otherwise$/]],
  },
  {
    name: 'reports a Service whose allocation failed',
    objects: HEALTHY,
    fields: withServiceState('Pending', 'poolExhausted', 'pool lan is full'),
    expected: [['poolExhausted', 'Service default/web', /full/]],
  },
  {
    name: 'reports externalTrafficPolicy Local without local endpoints',
    objects: HEALTHY,
    fields: withServiceState('NotAnnounced', 'noLocalEndpoints', 'no endpoint is on n1'),
    expected: [['noLocalEndpoints', 'Service default/web', /on n1/]],
  },
  {
    name: 'reports kube-proxy in IPVS mode with strictARP disabled',
    objects: HEALTHY,
    fields: { kubeProxy: { value: IPVS } },
    expected: [['strictArpOff', '', /sed 's\/strictARP: false\/strictARP: true\/'.* restart daemonset kube-proxy$/]],
  },
  {
    name: 'accepts kube-proxy in IPVS mode with strictARP enabled',
    objects: HEALTHY,
    fields: { kubeProxy: { value: IPVS.replace('false', 'true') } },
    expected: [],
  },
  {
    name: 'reports kube-proxy in IPVS mode with strictARP unset',
    objects: HEALTHY,
    fields: { kubeProxy: { value: 'mode: ipvs\n' } },
    expected: [['strictArpOff', '', /Set ipvs\.strictARP to true/]],
  },
  {
    name: 'ignores strictARP if kube-proxy is in nftables mode',
    objects: HEALTHY,
    fields: { kubeProxy: { value: IPVS.replace('"ipvs"', 'nftables') } },
    expected: [],
  },
  {
    name: 'reports an obsolete CRD from MetalLB 0.12',
    objects: HEALTHY,
    fields: {
      obsoleteKinds: {
        value: [{ message: 'AddressPools are not read; then', fix: 'kubectl delete crd addresspools.metallb.io' }],
      },
    },
    expected: [['obsoleteKind', '', /^kubectl delete crd addresspools\.metallb\.io$/]],
  },
  {
    name: 'reports that the API server cannot call the webhooks',
    objects: HEALTHY,
    fields: { webhookError: { value: 'connection refused' } },
    expected: [
      [
        'webhookUnreachable',
        '',
        /^The API server cannot call the webhooks .*"connection refused"\. Let the API server reach port 9443 .* caBundle .* certificate\.$/,
      ],
    ],
  },
  {
    name: 'reports an admission policy that does not apply to the controller',
    objects: HEALTHY,
    fields: { isGuardEnforced: { value: false } },
    expected: [['guardPolicyInactive', '', /token is stolen/]],
  },
  {
    name: 'reports an expiring self-managed webhook certificate',
    objects: HEALTHY,
    fields: { certificate: { endMs: NOW_MS + 5 * DAY_MS, secret: 'metallb-webhook-cert' } },
    expected: [['certificateExpires', '', /^kubectl -n metallb-system delete secret metallb-webhook-cert$/]],
  },
  {
    name: 'reports an expiring externally managed webhook certificate',
    objects: HEALTHY,
    fields: { certificate: { endMs: NOW_MS + 5 * DAY_MS, secret: '' } },
    expected: [
      [
        'certificateExpires',
        '',
        /^The webhook certificate expires at 2026-01-06 .*, and has not been renewed\. Renew the files in --cert-dir\.$/,
      ],
    ],
  },
  {
    name: 'reports a pool that contains Node addresses',
    objects: [
      N1,
      N2,
      buildPoolObject('lan', ['192.168.1.11/32', '192.168.1.12-192.168.1.20', '10.0.0.0/24']),
      buildL2Advertisement('lan'),
    ],
    fields: {},
    expected: [
      [
        'poolOverlapsNode',
        'IPAddressPool lan',
        /patch ipaddresspool lan .*{"addresses":\["192\.168\.1\.13-192\.168\.1\.20","10\.0\.0\.0\/24"\]}/,
      ],
      ['poolOverlapsNode', 'IPAddressPool lan', /^kubectl -n metallb-system patch/],
    ],
  },
  {
    name: 'reports a node selector that selects a Node that another selector excludes',
    objects: [
      ...HEALTHY.slice(0, 3),
      buildL2Advertisement('lan', {
        nodeSelectors: [buildNotInSelector('r1'), { matchLabels: { 'kubernetes.io/hostname': 'n1' } }],
      }),
    ],
    fields: {},
    expected: [
      [
        'ineffectiveExclusion',
        'L2Advertisement lan',
        /{"nodeSelectors":\[{"matchLabels":{[^}]*},"matchExpressions":\[{"key":"rack",[^\]]*\]}\]}\]}}'$/,
      ],
    ],
  },
  {
    name: 'reports a BGPPeer without a BGPAdvertisement',
    objects: [...HEALTHY, buildPeerObject('tor')],
    fields: {},
    expected: [['unusedPeer', 'BGPPeer tor', /Add the peer to spec\.peers/]],
  },
  {
    name: 'reports a BGPAdvertisement without a BGPPeer',
    objects: [...HEALTHY, buildBgpAdvertisement('all')],
    fields: {},
    expected: [['reachesNoPeer', 'BGPAdvertisement all', /Create a BGPPeer/]],
  },
]
for (const { name, objects, fields, expected } of CASES) {
  test(`when diagnosing a cluster, metallb doctor ${name}`, () => {
    const { checks, findings: all } = runDoctorChecks(buildSnapshot(objects, fields), DOCTOR_CHECKS)
    assert.deepEqual(
      all.map(({ code, concerns }) => [code, concerns?.join()]),
      expected.map(([code, subject]) => [code, subject]),
    )
    for (const [index, { message, fix }] of all.entries()) assert.match(fix || message, expected[index]?.[2] ?? /^$/)
    assert.deepEqual(
      listUnknownReasons(checks).filter((reason) => !reason.includes('BGP session')),
      [],
    )
  })
}

test('doctor marks only the affected check as unknown when the input of that check cannot be read', () => {
  const { checks } = runDoctorChecks(
    buildSnapshot(HEALTHY, { kubeProxy: { error: 'kube-proxy is not to be read' } }),
    DOCTOR_CHECKS,
  )
  assert.deepEqual(listUnknownReasons(checks), ['kube-proxy is not to be read'])
})

test('runDoctorChecks merges 2,000 Services with the same cause into one finding', () => {
  const services = Array.from({ length: 2000 }, (_, index): ServiceStatusRow => {
    const [key, ip] = [`default/s${index}`, `2001:db8::${index}`]
    const message = `n1 should answer for ${ip} of ${key}: it does not`
    return { ...WEB, service: key, addresses: [ip], state: 'NotAnnounced', code: 'noSpeakerOnEligibleNodes', message }
  })
  assert.deepEqual(
    runDoctorChecks(buildSnapshot(HEALTHY, { services }), DOCTOR_CHECKS).findings.map(({ message, concerns }) => [
      message,
      concerns?.length,
    ]),
    [['n1 should answer for 2001:db8::0 of default/s0: it does not. 1999 more reports are similar.', 2000]],
  )
})

test('the list of metallb doctor checks keeps the checks of each group together', () => {
  const groups = DOCTOR_CHECKS.map(({ group }) => group)
  assert.equal(groups.filter((group, index) => group !== groups[index - 1]).length, new Set(groups).size)
})

test('doctor marks its proxy ARP and probe reply checks as not checked while a speaker sends no ARP/NDP probes', () => {
  const { checks, findings } = runDoctorChecks(
    buildSnapshot(HEALTHY, withSpeakerFinding('probesSkipped', 'probes are turned off')),
    DOCTOR_CHECKS,
  )
  assert.deepEqual(findings, [])
  assert.deepEqual(
    [...new Set(checks.flatMap(({ notChecked }) => notChecked.filter((text) => text.includes('ARP'))))],
    ['ARP/NDP replies and proxy ARP are not fully checked: 1 speaker sends no probes.'],
  )
})

test('doctor recommends a CRD update and marks the ARP/NDP probe check as unknown if the API server prunes status fields', () => {
  const { checks, findings } = runDoctorChecks(
    buildSnapshot(HEALTHY, withSpeakerFinding('CRDOutdated', '')),
    DOCTOR_CHECKS,
  )
  assert.deepEqual(
    findings.map(({ code }) => code),
    ['crdOutdated'],
  )
  assert.match(findings[0]?.message ?? '', /^The ConfigurationState CRD .* spec\.gateways\. Update the CRDs, .*\.$/)
  assert.match(listUnknownReasons(checks).join(), /CRD is outdated/)
})

test('runDoctorChecks reports a closed BFD port once, although each speaker names other nodes', () => {
  const states = ['n1', 'n2', 'n3'].flatMap((node) =>
    withSpeakerFinding('speakerBfdDown', `no BFD packets arrive at ${node}`).states.map((state) => ({
      ...state,
      metadata: { name: `speaker-${node}` },
    })),
  )
  assert.deepEqual(
    runDoctorChecks(buildSnapshot(HEALTHY, { states }), DOCTOR_CHECKS).findings.map(({ concerns }) => concerns),
    [['Node n1', 'Node n2', 'Node n3']],
  )
})

test('runDoctorChecks passes no check of the speakers or their sessions while no speaker has reported', () => {
  const { checks } = runDoctorChecks(buildSnapshot([...HEALTHY, buildPeerObject('tor')], { states: [] }), DOCTOR_CHECKS)
  const subjects = ['BGP sessions', 'Memberlist between speakers', 'Links and default gateway', 'Proxy ARP']
  assert.deepEqual(
    subjects.map((subject) => checks.find((check) => check.subject === subject)?.result),
    subjects.map(() => 'unknown'),
  )
})

for (const { probed, expected, notChecked = [] } of [
  { probed: [], expected: 'notApplicable' },
  {
    probed: ['timeout', 'refused'],
    expected: 'notApplicable',
    notChecked: ['Target ports are not verified: the controller cannot reach the Pods.'],
  },
  { probed: ['open', 'timeout'], expected: 'passed' },
  { probed: ['open', 'undeclared'], expected: 'failed' },
] as const) {
  test(`the check of target ports is ${expected} with the probe results [${probed.join(', ')}]`, () => {
    const ports = probed.map((result) => ({ target: 80, result }))
    const backends = new Map([[WEB.service, { selector: {}, pods: [], isComplete: true, ports }]])
    const { checks } = runDoctorChecks(buildSnapshot(HEALTHY, { backends }), DOCTOR_CHECKS)
    const check = checks.find(({ subject }) => subject === 'Target ports')
    assert.deepEqual([check?.result, check?.notChecked], [expected, notChecked])
  })
}

test('the check of ARP/NDP replies lists a Service as not checked if only its owner has probed it', () => {
  const l2Probe = { ok: 0, failed: 0, unverified: 1, pending: 0, warnings: [] }
  const snapshot = buildSnapshot(HEALTHY, { services: [{ ...WEB, check: 'unverified' }] })

  const { checks } = runDoctorChecks({ ...snapshot, overview: { ...snapshot.overview, l2Probe } }, DOCTOR_CHECKS)

  assert.deepEqual(checks.find(({ subject }) => subject === 'ARP/NDP replies')?.notChecked, [
    `No other speaker has checked the ARP/NDP replies for ${WEB.service}.`,
  ])
})

for (const { containers, expected } of [
  { containers: ['speaker'], expected: 'notApplicable' },
  { containers: ['speaker', 'nftables-agent'], expected: 'passed' },
]) {
  test(`the check of the nftables agents is ${expected} without forwarding, for Pods with ${containers.join(' and ')}`, () => {
    const pod = parseComponentPod({
      metadata: { name: 'speaker-x', labels: { component: 'speaker' } },
      status: {
        containerStatuses: containers.map((name) => ({ name, image: '', imageID: '', ready: true, restartCount: 0 })),
      },
    })
    const { checks } = runDoctorChecks(
      buildSnapshot(HEALTHY, { rollout: { pods: [pod ?? assert.fail()] } }),
      DOCTOR_CHECKS,
    )
    const getResult = (name: string) => checks.find(({ subject }) => subject === name)?.result
    assert.deepEqual([getResult('nftables agents'), getResult('Connection forwarding')], [expected, 'notApplicable'])
  })
}
