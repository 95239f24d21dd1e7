// SPDX-License-Identifier: Apache-2.0
/** Tests that the CLI judges each address of a dual-stack Service by itself. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildBgpAdvertisement,
  buildPeerObject,
  buildPoolObject,
  NAMESPACE,
} from '../../../test/framework/builders/model/kube-objects.ts'
import type { FakeCommandContext } from '../../../test/framework/fake/cli-context.ts'
import {
  buildLoadBalancer,
  createDiagnosedCluster,
  publishReport,
  readClusterStatus,
} from '../../../test/framework/fake/diagnosed-cluster.ts'
import {
  BGP_ADVERTISEMENTS,
  BGP_PEERS,
  BGP_SESSION_STATES,
  IP_ADDRESS_POOLS,
  SERVICE_BGP_STATUSES,
  SERVICE_L2_STATUSES,
  SERVICES,
} from '../../kube/api-resources.ts'
import { runExplain } from '../explain/main.ts'

const [IPV4, IPV6] = ['192.0.2.10', '2001:db8::10']
const LABELS = { 'metallb.io/service-namespace': 'default', 'metallb.io/service-name': 'web' }

function createCluster(ips: readonly string[], spec: object = {}): FakeCommandContext {
  const context = createDiagnosedCluster()
  const { api } = context.cluster
  const ipFamilies = ips.map((ip) => (ip === IPV4 ? 'IPv4' : 'IPv6'))
  const clusterIPs = ips.map((ip) => (ip === IPV4 ? '10.96.0.9' : 'fd00:96::9'))
  api.put(IP_ADDRESS_POOLS, buildPoolObject('lan', [`${IPV4}/32`, `${IPV6}/128`]))
  api.put(SERVICES, {
    ...buildLoadBalancer('default/web', IPV4, { ipFamilies, clusterIPs, ...spec }),
    status: { loadBalancer: { ingress: ips.map((ip) => ({ ip })) } },
  })
  return context
}

/** Returns the findings and the state of default/web, and the exit status and unwrapped output of `explain`. */
async function diagnose(context: FakeCommandContext) {
  const { findings, services } = await readClusterStatus(context)
  const exitStatus = await context.run(() => runExplain(context, ['service', 'default/web'], { output: 'table' }))
  const codes = findings.filter(({ concerns }) => concerns?.includes('Service default/web'))
  return {
    findings: codes.map(({ severity, code }) => `${severity} ${code}`),
    state: services[0]?.state,
    exitStatus,
    text: context.stdout.replaceAll(/\s+/g, ' '),
  }
}

const RANGE_CASES = [
  {
    name: 'only IPv4 ranges',
    ranges: ['10.0.0.0/8'],
    open: IPV6,
    text: /Over IPv4, only clients from 10.0.0.0\/8 can connect/,
  },
  {
    name: 'only IPv6 ranges',
    ranges: [' fd00::/8'],
    open: IPV4,
    text: /Over IPv6, only clients from fd00::\/8 can connect/,
  },
  { name: 'IPv4 ranges and no IPv4 address', ips: [IPV6], ranges: ['10.0.0.0/8'], open: IPV6, text: /^(?!.*only cl)/ },
  {
    name: 'ranges of both families',
    ranges: ['10.0.0.0/8', 'fd00::/8'],
    text: /IPv4, only clients from 10.0.0.0\/8 can connect.*IPv6, only clients from fd00::\/8 can connect/,
  },
  {
    name: 'IPv6 open on purpose',
    ranges: ['10.0.0.0/8', '::/0'],
    text: /Over IPv4, only clients from 10.0.0.0\/8 can connect/,
  },
  { name: 'a range that admits everyone', ranges: ['0.0.0.0/0'], text: /^(?!.*only clients)/ },
  {
    name: 'one family',
    ips: [IPV4],
    ranges: ['10.0.0.0/8', 'fd00::/8'],
    text: /Only clients from 10.0.0.0\/8 can connect/,
  },
]
for (const { name, ips = [IPV4, IPV6], ranges, open, text } of RANGE_CASES) {
  test(`status and explain ${open ? 'warn' : 'do not warn'} about the source ranges of a Service with ${name}`, async () => {
    const result = await diagnose(createCluster(ips, { loadBalancerSourceRanges: ranges }))
    assert.deepEqual(result.findings, open ? ['warning unrestrictedAddress'] : [])
    assert.equal(result.exitStatus, open ? 1 : 0)
    assert.match(result.text, text)
    if (open) assert.ok(result.text.includes(`${open} is open to all clients`), result.text)
  })
}

type TestPeer = Readonly<{ spec?: object; session?: object }>
const DUAL_STACK = { dualStackAddressFamily: true }
const IPV6_PEER = { spec: { peerAddress: 'fd00::1' }, session: { addressFamilies: 'ipv6' } }

const BGP_CASES: readonly Readonly<{
  name: string
  peers: readonly TestPeer[]
  ips?: readonly string[]
  advertisement?: object
  hasLayer2?: true
  code?: string
  text?: RegExp
}>[] = [
  {
    name: 'the only BGPPeer has IPv4',
    peers: [{}],
    code: 'noPeer',
    text: /no node announces 2001:db8::10\. .*No BGP session carries 2001:db8::10\..* Set dualStackAddressFamily/,
  },
  { name: 'the only BGPPeer has IPv6', peers: [IPV6_PEER], code: 'noPeer', text: /no node announces 192.0.2.10\. / },
  {
    name: 'the router has not negotiated IPv6',
    peers: [{ spec: DUAL_STACK }],
    code: 'noPeer',
    text: /no node announces 2001:db8::10\. .*BGPPeer tor has not negotiated.*128 to tor \(the session has not negotiated/,
  },
  {
    name: 'the router has not negotiated the only family of the Service',
    ips: [IPV6],
    peers: [{ spec: DUAL_STACK }],
    code: 'noPeer',
    text: /no node announces it\. .*Enable that family on the router/,
  },
  {
    name: 'the advertisement omits the IPv6 peer',
    peers: [{}, IPV6_PEER],
    advertisement: { peers: ['tor'] },
    code: 'noPeer',
  },
  {
    name: 'the IPv6 session is down',
    peers: [{}, { ...IPV6_PEER, session: { bgpStatus: 'Active', addressFamilies: '' } }],
    code: 'noSession',
    text: /no node announces 2001:db8::10\. .*The BGP session with .*is down/,
  },
  { name: 'each family has a session', peers: [{}, IPV6_PEER] },
  { name: 'one session has both families', peers: [{ spec: DUAL_STACK, session: { addressFamilies: 'ipv4,ipv6' } }] },
  { name: 'the negotiated families are unknown', peers: [{ spec: DUAL_STACK, session: { addressFamilies: '' } }] },
  { name: 'Layer 2 carries both addresses', peers: [{}], hasLayer2: true },
]
for (const { name, peers, ips = [IPV4, IPV6], advertisement = {}, hasLayer2, code, text = /./ } of BGP_CASES) {
  test(`status and explain report ${code ? 'an' : 'no'} unannounced address if ${name}`, async () => {
    const context = createCluster(ips)
    const { api } = context.cluster
    const redactedObjects = peers.map(({ spec, session }, at) => {
      const bgpPeer = at === 0 ? 'tor' : 'tor6'
      const peer = buildPeerObject(bgpPeer, { peerAddress: '10.0.0.254', ...spec })
      api.put(BGP_PEERS, peer)
      api.put(BGP_SESSION_STATES, {
        metadata: { namespace: NAMESPACE, name: `node-1-${bgpPeer}` },
        status: { node: 'node-1', bgpPeer, bgpStatus: 'Established', addressFamilies: 'ipv4', ...session },
      })
      return peer
    })
    publishReport(context, { redactedObjects })
    api.put(BGP_ADVERTISEMENTS, buildBgpAdvertisement('all', advertisement))
    api.put(SERVICE_BGP_STATUSES, {
      metadata: { namespace: NAMESPACE, name: 'bgp-web', labels: { ...LABELS, 'metallb.io/node': 'node-1' } },
      status: { node: 'node-1', peers: ['tor'] },
    })
    if (!hasLayer2) api.put(SERVICE_L2_STATUSES, { metadata: { namespace: NAMESPACE, name: 'l2-web' } })

    const result = await diagnose(context)
    assert.deepEqual(result.findings, code ? [`error ${code}`] : [], result.text)
    assert.deepEqual([result.state, result.exitStatus], code ? ['NotAnnounced', 1] : ['Announced', 0])
    assert.match(result.text, text)
    assert.match(result.text, /NOT CHECKED.* import policy/)
  })
}
