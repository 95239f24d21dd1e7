// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bgp, l2, NAMESPACE, node, peer, pool } from '../../test/model/objects.ts'
import { takenAddresses } from '../ipam/taken.ts'
import { Fault } from '../lib/fault.ts'
import type { KubeObject } from '../lib/object.ts'
import { draftModel } from '../model/load.ts'
import { CHECKS, type Snapshot } from './checks.ts'
import { examine } from './examine.ts'
import type { Overview, ServiceRow } from './status-document.ts'

const at = (name: string, address: string, labels: Record<string, string> = {}) =>
  node(name, labels, { addresses: [{ type: 'InternalIP', address }] })
const N1 = at('n1', '192.168.1.11', { rack: 'r1' })
const N2 = at('n2', '192.168.1.12', { rack: 'r2' })
const HEALTHY = [N1, N2, pool('lan', ['192.168.1.100-192.168.1.110']), l2('lan')]
const NOW_MS = Date.UTC(2026, 0, 1)
const DAY_MS = 86_400_000

const WEB: ServiceRow = {
  service: 'default/web',
  state: 'announced',
  addresses: ['192.168.1.100'],
  pool: 'lan',
  code: null,
  message: '',
  since: null,
  announcers: null,
}
const ABOUT = { at: '', version: '', leads: true, leader: null, configured: true, globalServices: [] }

type Fields = Partial<Snapshot & Pick<Overview, 'services'>>

function snapshotOf(objects: readonly KubeObject[], { services = [WEB], ...fields }: Fields = {}): Snapshot {
  const draft = draftModel(objects, { namespace: NAMESPACE })
  const taken = [...takenAddresses(draft.model).values()]
  return {
    nowMs: NOW_MS,
    namespace: NAMESPACE,
    overview: {
      ...ABOUT,
      heldBack: [],
      warnings: draft.problems,
      nodes: [],
      pools: [],
      services,
      sessions: [],
      conflicts: [],
    },
    subject: { draft, objects, services: [], networks: [], taken, unusable: new Set() },
    clashes: [],
    misspelt: [],
    behind: new Map(),
    barred: () => null,
    states: [{ metadata: { name: 'speaker-n1' }, status: { conditions: [{ type: 'configReconcilerValid' }] } }],
    kubeProxy: () => 'mode: ""\nipvs:\n  strictARP: false\n',
    oldKinds: () => [],
    uncalled: () => null,
    certificate: { endMs: NOW_MS + 100 * DAY_MS, secret: 'metallb-webhook-cert' },
    ...fields,
  }
}

const service = (state: ServiceRow['state'], code: string, message: string): Fields => ({
  services: [{ ...WEB, state, code, message }],
})
const found = (code: string, message: string, command = '') => ({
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
const not = (value: string) => ({ matchExpressions: [{ key: 'rack', operator: 'NotIn', values: [value] }] })
const LABEL = 'kubectl label namespace metallb-system pod-security.kubernetes.io/enforce=privileged'
const IPVS = 'kind: KubeProxyConfiguration\nipvs:\n  scheduler: ""\n  strictARP: false\nmode: "ipvs"\n'

/** Name, objects, what else differs, and what is expected: code, subject, and the command or part of the sentence. */
type Case = readonly [string, readonly KubeObject[], Fields, readonly (readonly [string, string, RegExp])[]]
const CASES: readonly Case[] = [
  ['nothing is wrong', HEALTHY, {}, []],
  [
    'Pod Security forbids the speakers',
    HEALTHY,
    {
      barred: () => ({
        reason: 'speakersForbidden',
        message: '',
        remedy: { message: 'Pod Security forbids them', fix: LABEL },
      }),
    },
    [['speakersForbidden', '', new RegExp(`^${LABEL}$`)]],
  ],
  [
    'all Nodes are excluded',
    [at('n1', '192.168.1.11', excluded), ...HEALTHY.slice(2)],
    {},
    [['allNodesExcluded', 'Node n1', /^kubectl label nodes --all \S+balancers-$/]],
  ],
  [
    'all Nodes are of the control plane: the label does not count',
    [at('n1', '192.168.1.11', { ...excluded, 'node-role.kubernetes.io/control-plane': '' }), ...HEALTHY.slice(2)],
    {},
    [],
  ],
  [
    'a speaker finds something on its node',
    HEALTHY,
    found('reversePathFilter', 'eth1 is strict', 'sysctl -w net.ipv4.conf.eth1.rp_filter=2'),
    [['reversePathFilter', 'Node n1', /^sysctl -w net\.ipv4\.conf\.eth1\.rp_filter=2$/]],
  ],
  [
    'another daemon has the BGP session of a speaker',
    HEALTHY,
    found('bgpSessionConflict', 'BGPPeer tor: another process has a BGP connection; set spec.sourceAddress'),
    [['bgpSessionConflict', 'Node n1', /^BGPPeer tor: another process .* spec\.sourceAddress$/]],
  ],
  ['the search stays off', HEALTHY, found('connectionsOff', 'IPVS'), [['connectionsOff', 'Node n1', /^IPVS$/]]],
  [
    'the program that keeps connections is missing',
    HEALTHY,
    found('connectionsProgramMissing', 'no answer'),
    [['connectionsProgramMissing', 'Node n1', /^no answer$/]],
  ],
  [
    'a node in wrong hands has a command for another one',
    HEALTHY,
    found('reversePathFilter', 'eth1 is strict', 'sysctl -w net.ipv4.conf.eth1.rp_filter=2; id'),
    [['reversePathFilter', 'Node n1', /^eth1 is strict$/]],
  ],
  [
    'a tenant asks for a pool whose name is a command',
    HEALTHY,
    service('pending', 'unknownPool', `there is no pool "x: run ${LABEL}`),
    [['unknownPool', 'Service default/web', /^there is no pool "x: run /]],
  ],
  [
    'another load balancer writes the same Services',
    HEALTHY,
    service('refused', 'otherLoadBalancer', 'k3s keeps changing it; start k3s otherwise'),
    [['otherLoadBalancer', 'Service default/web', /start k3s otherwise$/]],
  ],
  [
    'a Service is refused',
    HEALTHY,
    service('pending', 'poolExhausted', 'pool lan is full'),
    [['poolExhausted', 'Service default/web', /full/]],
  ],
  [
    'traffic policy Local without local endpoints',
    HEALTHY,
    service('silent', 'noLocalEndpoints', 'no endpoint is on n1'),
    [['noLocalEndpoints', 'Service default/web', /on n1/]],
  ],
  [
    'IPVS without strictARP',
    HEALTHY,
    { kubeProxy: () => IPVS },
    [['strictArpOff', '', /sed 's\/strictARP: false\/strictARP: true\/'.* restart daemonset kube-proxy$/]],
  ],
  ['IPVS with strictARP', HEALTHY, { kubeProxy: () => IPVS.replace('false', 'true') }, []],
  [
    'IPVS where nothing is said of strictARP',
    HEALTHY,
    { kubeProxy: () => 'mode: ipvs\n' },
    [['strictArpOff', '', /set ipvs\.strictARP to true/]],
  ],
  ['another mode', HEALTHY, { kubeProxy: () => IPVS.replace('"ipvs"', 'nftables') }, []],
  [
    'a kind of MetalLB 0.12 is left',
    HEALTHY,
    {
      oldKinds: () => [
        { message: 'AddressPools are not read; then', fix: 'kubectl delete crd addresspools.metallb.io' },
      ],
    },
    [['oldKind', '', /^kubectl delete crd addresspools\.metallb\.io$/]],
  ],
  [
    'the API server cannot call the webhooks',
    HEALTHY,
    { uncalled: () => 'connection refused' },
    [['webhookUnreachable', '', /\(connection refused\); let it reach port 9443/]],
  ],
  [
    'the certificate is about to end',
    HEALTHY,
    { certificate: { endMs: NOW_MS + 5 * DAY_MS, secret: 'metallb-webhook-cert' } },
    [['certificateExpires', '', /^kubectl -n metallb-system delete secret metallb-webhook-cert$/]],
  ],
  [
    'that of somebody else is about to end',
    HEALTHY,
    { certificate: { endMs: NOW_MS + 5 * DAY_MS, secret: '' } },
    [['certificateExpires', '', /ends on 2026-01-06 .* renew the files in --cert-dir$/]],
  ],
  [
    'a pool contains addresses of Nodes',
    [N1, N2, pool('lan', ['192.168.1.11/32', '192.168.1.12-192.168.1.20', '10.0.0.0/24']), l2('lan')],
    {},
    [
      [
        'poolOverlapsNode',
        'IPAddressPool lan',
        /patch ipaddresspool lan .*{"addresses":\["192\.168\.1\.13-192\.168\.1\.20","10\.0\.0\.0\/24"\]}/,
      ],
      ['poolOverlapsNode', 'IPAddressPool lan', /^kubectl -n metallb-system patch/],
    ],
  ],
  [
    'a selector admits what another one excludes',
    [
      ...HEALTHY.slice(0, 3),
      l2('lan', { nodeSelectors: [not('r1'), { matchLabels: { 'kubernetes.io/hostname': 'n1' } }] }),
    ],
    {},
    [
      [
        'exclusionUndone',
        'L2Advertisement lan',
        /{"nodeSelectors":\[{"matchLabels":{[^}]*},"matchExpressions":\[{"key":"rack",[^\]]*\]}\]}\]}}'$/,
      ],
    ],
  ],
  [
    'a peer without an advertisement',
    [...HEALTHY, peer('tor')],
    {},
    [['unusedPeer', 'BGPPeer tor', /name it in spec\.peers/]],
  ],
  [
    'an advertisement without a peer',
    [...HEALTHY, bgp('all')],
    {},
    [['reachesNoPeer', 'BGPAdvertisement all', /create one/]],
  ],
]
for (const [name, objects, fields, expected] of CASES) {
  test(`doctor: ${name}`, () => {
    const { checks, findings: all } = examine(snapshotOf(objects, fields))
    assert.deepEqual(
      all.map(({ code, concerns }) => [code, concerns?.join()]),
      expected.map(([code, subject]) => [code, subject]),
    )
    for (const [index, { message, fix }] of all.entries()) assert.match(fix || message, expected[index]?.[2] ?? /^$/)
    assert.deepEqual([...new Set(checks.map(({ unknown }) => unknown))], [''])
  })
}

const forbidden = () => {
  throw new Fault({ code: 'forbidden' }, 'kube-proxy is not to be read')
}

test('what cannot be read is said of its check alone', () => {
  const { checks } = examine(snapshotOf(HEALTHY, { kubeProxy: forbidden }))
  assert.deepEqual(
    checks.flatMap(({ unknown }) => (unknown === '' ? [] : unknown)),
    ['kube-proxy is not to be read'],
  )
})

test('2,000 Services with one cause are one finding, which names none of them in its sentence', () => {
  const services = Array.from({ length: 2000 }, (_, index): ServiceRow => {
    const [key, ip] = [`default/s${index}`, `2001:db8::${index}`]
    const message = `n1 should answer for ${ip} of ${key}: it does not`
    return { ...WEB, service: key, addresses: [ip], state: 'silent', code: 'speakerSilent', message }
  })
  assert.deepEqual(
    examine(snapshotOf(HEALTHY, { services })).findings.map(({ message, concerns }) => [message, concerns?.length]),
    [['n1 should answer for its address of the Service: it does not', 2000]],
  )
})

test('checks of one group stand together', () => {
  const groups = CHECKS.map(({ group }) => group)
  assert.equal(groups.filter((group, index) => group !== groups[index - 1]).length, new Set(groups).size)
})

test('doctor does not deny proxy ARP or wrong answers while a speaker sends no probes', () => {
  const { checks, findings } = examine(snapshotOf(HEALTHY, found('probesSkipped', 'probes are turned off')))
  assert.deepEqual(findings, [])
  assert.deepEqual(
    checks.map(({ title }) => title).filter((title) => /proxy ARP|wrong answer/.test(title)),
    [
      'no wrong answer is known; not checked: 1 speaker sends no probes',
      'no proxy ARP is known; not checked: 1 speaker sends no probes',
    ],
  )
})

test('doctor asks for a CRD update, and does not pass the probe check, if status fields are pruned', () => {
  const { checks, findings } = examine(snapshotOf(HEALTHY, found('CRDOutdated', '')))
  assert.deepEqual(
    findings.map(({ code }) => code),
    ['crdOutdated'],
  )
  assert.match(findings[0]?.message ?? '', /update the CRDs/)
  assert.match(checks.find(({ title }) => /wrong answer/.test(title))?.unknown ?? '', /CRD is outdated/)
})
