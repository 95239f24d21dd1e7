// SPDX-License-Identifier: Apache-2.0
/** Tests what `check` and `simulate` report when the result depends on facts that the manifests do not contain. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import {
  formatAssignedServiceYaml,
  formatBgpAdYaml,
  formatEndpointSliceYaml,
  formatL2AdYaml,
  formatNodeYaml,
  formatPeerYaml,
  formatPoolYaml,
  formatServiceYaml,
} from '../../../test/framework/builders/manifest-builders.ts'
import { runCommandLine } from '../../../test/framework/fake/cli-command-line.ts'
import { createDiagnosedCluster } from '../../../test/framework/fake/diagnosed-cluster.ts'
import { parseSimulateArgs } from '../../../test/framework/run-simulate.ts'
import { SERVICES } from '../../kube/api-resources.ts'
import { runSimulate } from '../simulate/main.ts'
import { runCheck } from './main.ts'

const directory = mkdtempSync(join(tmpdir(), 'metallb-missing-facts-'))
const file = join(directory, 'input.yaml')
after(() => rmSync(directory, { recursive: true }))

const LAN = formatPoolYaml('lan', '192.0.2.100-192.0.2.110') + formatL2AdYaml()
const DUAL = formatPoolYaml('lan', '192.0.2.100-192.0.2.110, "2001:db8::100/120"') + formatL2AdYaml()
const IPV6_ONLY = formatPoolYaml('lan', '"2001:db8::100/120"') + formatL2AdYaml()
const ROUTED = formatPoolYaml('routed', '198.51.100.0/24')
const WEB = formatServiceYaml('web')
const SERVED = WEB + formatEndpointSliceYaml('web', 'a')
const PREFER = ', ipFamilyPolicy: PreferDualStack'
const annotate = (annotations: string, spec = '') => formatServiceYaml('web', spec, `, annotations: { ${annotations} }`)
const request = (ips: string, spec = '') => annotate(`metallb.io/loadBalancerIPs: "${ips}"`, spec)
const select = (labels: string) => `nodeSelectors: [{ matchLabels: { ${labels} } }]`
const express = (expression: string) => `nodeSelectors: [{ matchExpressions: [{ key: rack, ${expression} }] }]`
const twoPeers = (one: string, two: string) =>
  ROUTED +
  formatBgpAdYaml() +
  formatPeerYaml('one', `peerAddress: 10.0.0.1, ${one}`) +
  formatPeerYaml('two', `peerAddress: 10.0.0.1, ${two}`)
const twoPreferences = (one: string, two: string) =>
  ROUTED +
  formatPeerYaml().replace('64501', '64500') +
  formatBgpAdYaml(`localPref: 1, ${one}`, 'one') +
  formatBgpAdYaml(`localPref: 2, ${two}`, 'two')
const poolForNamespaces = (labels: string) =>
  formatPoolYaml(
    'lan',
    '192.0.2.100/30',
    `, serviceAllocation: { namespaceSelectors: [{ matchLabels: { ${labels} } }] }`,
  ) + formatL2AdYaml()
const DEFAULT_NAMESPACE = '---\napiVersion: v1\nkind: Namespace\nmetadata: { name: default }\n'
const other = (kind: string, fields: string) =>
  `---\napiVersion: example.com/v1\nkind: ${kind}\nmetadata: { name: shop }\n${fields}\n`
const gateway = (annotations: string) =>
  other('Gateway', `spec: { infrastructure: { annotations: { ${annotations} } } }`)

type CheckCase = Readonly<{
  name: string
  text: string
  serviceNetwork?: readonly string[]
  /** The problems as `severity code`. */
  expected: readonly string[]
  message?: RegExp
  notChecked?: RegExp
}>

const CHECK_CASES: readonly CheckCase[] = [
  {
    name: 'accepts two requested families with PreferDualStack',
    text: DUAL + request('192.0.2.105,2001:db8::105', PREFER),
    expected: [],
    notChecked: /IP families needed by default\/web/,
  },
  {
    name: 'accepts a second family after the one in ipFamilies',
    text: DUAL + request('192.0.2.105,2001:db8::105', `${PREFER}, ipFamilies: [IPv6]`),
    expected: [],
    notChecked: /IP families/,
  },
  { name: 'accepts an IPv6 request', text: DUAL + request('2001:db8::105'), expected: [], notChecked: /IP families/ },
  { name: 'accepts pools with only IPv6', text: IPV6_ONLY + WEB, expected: [], notChecked: /IP families/ },
  {
    name: 'warns about two requested families with SingleStack',
    text: DUAL + request('192.0.2.105,2001:db8::105'),
    expected: ['warning familyMismatch'],
  },
  {
    name: 'warns about a request that contradicts ipFamilies',
    text: DUAL + request('2001:db8::105', ', ipFamilies: [IPv4]'),
    expected: ['warning familyMismatch'],
  },
  {
    name: 'takes the primary family from --service-network',
    text: DUAL + request('2001:db8::105'),
    serviceNetwork: ['10.96.0.0/12', 'fd00::/108'],
    expected: ['warning familyMismatch'],
  },
  {
    name: 'accepts peers for different label values',
    text: twoPeers(select('rack: a'), select('rack: b')),
    expected: [],
  },
  {
    name: 'accepts peers with In and NotIn',
    text: twoPeers(select('rack: a'), express('operator: NotIn, values: [a]')),
    expected: [],
  },
  {
    name: 'accepts peers with Exists and DoesNotExist',
    text: twoPeers(express('operator: Exists'), express('operator: DoesNotExist')),
    expected: [],
  },
  {
    name: 'asks for the Nodes if peers may share one',
    text: twoPeers(select('rack: a'), select('zone: b')),
    expected: ['warning peersShareAddress'],
    message: /only if a Node matches.*Add the Nodes/,
  },
  {
    name: 'rejects peers with equal selectors',
    text: twoPeers(select('rack: a'), select('rack: a')),
    expected: ['error peersShareAddress'],
  },
  {
    name: 'rejects a peer next to one for all nodes',
    text: twoPeers('', select('rack: a')),
    expected: ['error peersShareAddress'],
  },
  {
    name: 'rejects peers that share a given Node',
    text: twoPeers(select('rack: a'), select('zone: b')) + formatNodeYaml('n1', 'rack: a, zone: b'),
    expected: ['error peersShareAddress'],
  },
  {
    name: 'accepts localPrefs for different label values',
    text: twoPreferences(select('rack: a'), select('rack: b')),
    expected: [],
  },
  {
    name: 'asks for the Nodes if localPrefs may share one',
    text: twoPreferences(select('rack: a'), select('zone: b')),
    expected: ['warning localPrefConflict'],
  },
  {
    name: 'asks for the Nodes if a prepended ASN may reach its own AS',
    text:
      ROUTED +
      formatPeerYaml('p', `peerAddress: 10.0.0.1, ${select('rack: a')}`) +
      formatBgpAdYaml(`asPrepend: { asn: 64501, count: 1 }, ${select('zone: b')}`),
    expected: ['warning prependsPeerAsn'],
  },
  {
    name: 'knows the name label that the API server adds to a Namespace',
    text: poolForNamespaces('kubernetes.io/metadata.name: default') + DEFAULT_NAMESPACE + WEB,
    expected: [],
  },
  {
    name: 'says that the labels of an absent Namespace are unknown',
    text: poolForNamespaces('team: a') + WEB,
    expected: [],
    notChecked: /Namespace default/,
  },
  {
    name: 'reads the annotations of a Gateway',
    text: LAN + gateway('metallb.io/loadBalancerIP: 192.0.2.105, metallb.io/address-pool: public'),
    expected: ['warning unknownAnnotation', 'warning unknownPool'],
    message: /"line": ?15/,
  },
  {
    name: 'accepts a valid request in a Gateway',
    text: DUAL + gateway('metallb.io/loadBalancerIPs: "192.0.2.105,2001:db8::105"'),
    expected: [],
  },
  {
    name: 'reads annotations in the values of a HelmRelease',
    text:
      LAN + other('HelmRelease', 'spec: { values: { serviceAnnotations: { metallb.io/loadBalancerIPs: 10.0.0.1 } } }'),
    expected: ['warning addressInNoPool'],
  },
  {
    name: 'reads the annotations of a listener in a list',
    text: LAN + other('Kafka', 'spec: { listeners: [{ annotations: { metallb.universe.tf/address-pool: lan } }] }'),
    expected: ['warning deprecatedAnnotation'],
  },
  { name: 'skips a placeholder', text: LAN + gateway('metallb.io/loadBalancerIPs: "${IP}"'), expected: [] },
  {
    name: 'skips annotations for other kinds than Services',
    text: LAN + other('MachineSet', 'spec: { template: { annotations: { metallb.io/drain: "true" } } }'),
    expected: [],
  },
  {
    name: "names the annotation to write instead of another load balancer's",
    text: LAN + annotate('io.cilium/lb-ipam-ips: 192.0.2.106'),
    expected: ['warning foreignAddressAnnotation'],
    message: /metallb\.io\/loadBalancerIPs: 192\.0\.2\.106/,
  },
  {
    name: "reads Calico's JSON list of addresses",
    text: LAN + annotate(`projectcalico.org/loadBalancerIPs: '["192.0.2.106"]'`),
    expected: ['warning foreignAddressAnnotation'],
  },
  {
    name: "accepts another load balancer's annotation next to ours",
    text: LAN + annotate('kube-vip.io/loadbalancerIPs: 192.0.2.106, metallb.io/loadBalancerIPs: 192.0.2.106'),
    expected: [],
  },
  {
    name: "accepts another load balancer's annotation for an address outside the pools",
    text: LAN + annotate('purelb.io/addresses: 10.0.0.1'),
    expected: [],
  },
]

for (const { name, text, serviceNetwork = [], expected, message = /^/, notChecked = /^$/ } of CHECK_CASES) {
  test(`check ${name}`, async () => {
    writeFileSync(file, text)
    const result = await runCheck([file], {
      output: 'json',
      strict: false,
      lbClass: [],
      podNetwork: [],
      serviceNetwork,
    })
    const { problems }: { problems: { severity: string; code: string }[] } = JSON.parse(result.text)
    assert.deepEqual(
      problems.map(({ severity, code }) => `${severity} ${code}`),
      expected,
    )
    assert.match(result.text, message)
    assert.match(result.notChecked.join('\n'), notChecked)
  })
}

test("explain names the annotation to write instead of another load balancer's", async () => {
  const context = createDiagnosedCluster()
  const metadata = { annotations: { 'lbipam.cilium.io/ips': '192.0.2.15' } }
  context.cluster.api.patch(SERVICES, { namespace: 'default', name: 'web' }, { metadata })
  await runCommandLine(context, ['explain', 'svc/web', '-o', 'json'])
  assert.match(context.stdout, /set the annotation \\"metallb\.io\/loadBalancerIPs: 192\.0\.2\.15/)
})

type SimulateCase = Readonly<{
  name: string
  text: string
  args?: readonly string[]
  /** The row of the Service in the table. */
  row: RegExp
  assumptions: readonly string[]
}>

const NODE = formatNodeYaml('a')
const NODES = NODE + formatNodeYaml('b')

const SIMULATE_CASES: readonly SimulateCase[] = [
  { name: 'assumes nothing if the files are complete', text: LAN + NODE + SERVED, row: /layer 2: a/, assumptions: [] },
  {
    name: 'assigns both requested families',
    text: DUAL + NODE + request('192.0.2.105,2001:db8::105', PREFER) + formatEndpointSliceYaml('web', 'a'),
    row: /192\.0\.2\.105, 2001:db8::105/,
    assumptions: ['ipFamilies'],
  },
  {
    name: 'keeps the IPv6 address of a Service without families',
    text: DUAL + NODE + formatAssignedServiceYaml('web', ['2001:db8::105']) + formatEndpointSliceYaml('web', 'a'),
    row: /web +2001:db8::105/,
    assumptions: ['ipFamilies'],
  },
  {
    name: 'gives the reason of the Service, not of each node',
    text: LAN + NODE + WEB + formatEndpointSliceYaml('web'),
    row: /not announced \(noEndpoints\)\n +\w/,
    assumptions: [],
  },
  {
    name: 'gives the reason for a pool without an advertisement',
    text: ROUTED + NODE + WEB,
    row: /not announced \(noMatchingAdvertisement\)\n +[Nn]o L2Advertisement/,
    assumptions: [],
  },
  {
    name: 'does not take an absent EndpointSlice for an empty one',
    text: LAN + NODE + WEB + formatEndpointSliceYaml('other', 'a'),
    row: /unknown \(no EndpointSlices/,
    assumptions: ['endpoints'],
  },
  {
    name: 'does not claim that a selector matches no Node if there are none',
    text: ROUTED + formatL2AdYaml(select('rack: a')) + SERVED,
    row: /unknown \(no Nodes/,
    assumptions: ['nodes'],
  },
  {
    name: 'says that the election depends on the networks',
    text: LAN + NODES + SERVED,
    row: /layer 2: /,
    assumptions: ['networks'],
  },
  {
    name: 'elects the node in the network of the address',
    text: LAN + NODES + SERVED,
    args: ['--networks', 'a=192.0.2.0/24', '--networks', 'b=198.51.100.0/24'],
    row: /layer 2: a/,
    assumptions: [],
  },
  {
    name: 'says that it assumes the named interfaces',
    text: ROUTED + formatL2AdYaml('interfaces: [eth1]') + NODE + SERVED,
    row: /layer 2: a on eth1/,
    assumptions: ['interfaces'],
  },
  {
    name: 'knows the name label of an absent Namespace',
    text: poolForNamespaces('kubernetes.io/metadata.name: default') + NODE + SERVED,
    row: /layer 2: a/,
    assumptions: ['namespaces'],
  },
  {
    name: 'says that an allocation error depends on an absent Namespace',
    text: poolForNamespaces('team: a') + NODE + SERVED,
    row: /<pending> .*Namespace default is not in these files\.\n +If a pool selects that Namespace by its labels/s,
    assumptions: ['namespaces'],
  },
  {
    name: 'says that it assumes an absent Secret, and shows the routes of its peer',
    text:
      ROUTED +
      formatBgpAdYaml() +
      formatPeerYaml('p', 'peerAddress: 10.0.0.1, passwordSecret: { name: s }') +
      NODE +
      SERVED,
    row: /bgp: 198\.51\.100\.0\/32 to p/,
    assumptions: ['passwords'],
  },
  {
    name: 'says that the Service of a Gateway is left out',
    text: LAN + NODE + SERVED + gateway('metallb.io/address-pool: lan'),
    row: /layer 2: a/,
    assumptions: ['generatedServices'],
  },
]

for (const { name, text, args = [], row, assumptions } of SIMULATE_CASES) {
  test(`simulate ${name}`, async () => {
    writeFileSync(file, text)
    const print = async (format: string) =>
      [...(await runSimulate(parseSimulateArgs([file, ...args, '-o', format]))).chunks].join('')
    const table = await print('table')
    assert.match(/^ {2}default\/web .*(?:\n {3}.*)*/m.exec(table)?.[0] ?? '', row)
    assert.equal(table.includes('ASSUMPTIONS'), assumptions.length > 0)
    const json: { assumptions: { code: string }[] } = JSON.parse(await print('json'))
    assert.deepEqual(
      json.assumptions.map(({ code }) => code),
      assumptions,
    )
  })
}
