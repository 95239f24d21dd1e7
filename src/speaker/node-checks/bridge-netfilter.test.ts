// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { mustParseIp } from '../../../test/framework/builders/must-parse-ip.ts'
import {
  buildClusterState,
  buildNode,
  buildPeer,
  buildReadyEndpoint,
  buildService,
} from '../../../test/framework/builders/plan/cluster-state-fixture.ts'
import { buildLink } from '../../../test/framework/fake/link-builder.ts'
import { checkBridgeNetfilter } from './bridge-netfilter.ts'

const BRIDGE = buildLink({ index: 2, name: 'br0', isBridged: true })
const UPLINK = buildLink({ index: 3, name: 'eth0', master: 2 })
const GUEST = buildLink({ index: 4, name: 'tap0', master: 2 })

/** The node `a` announces a Service on its bridge, through which it also routes to the Service's Pod on the node `b`. */
const AFFECTED = {
  links: [BRIDGE, UPLINK],
  isFiltered: true,
  gateways: ['192.0.2.12'],
  macsByPort: [['router', 'mac-b']],
  protocol: 'layer2',
  clientLink: 'br0',
  policy: 'Cluster',
  podNode: 'b',
}

function check({ links, isFiltered, gateways, macsByPort, protocol, clientLink, policy, podNode }: typeof AFFECTED) {
  const nodes = [buildNode('b', { addresses: [mustParseIp('192.0.2.12')] })]
  const { model } = buildClusterState({ nodes, peers: [buildPeer('router', ['a'])] })
  const service = buildService({ externalTrafficPolicy: policy === 'Local' ? 'Local' : 'Cluster' })

  const parts: Parameters<typeof checkBridgeNetfilter>[0] = {
    node: 'a',
    speaker: {
      view: {
        configuration: { model },
        decisions: (asked) => (asked === protocol ? [[service.key, { ips: ['10.0.0.1'] }]] : []),
      },
      services: { get: () => ({ service, uid: '', endpoints: [buildReadyEndpoint(podNode)] }) },
    },
    responder: { listClaims: () => [{ ip: '10.0.0.1', interfaces: [clientLink] }], networks: [] },
    links: {
      list: () => links,
      lookUpRoute: () => ({ link: clientLink, isOnLink: true, source: null }),
      listDefaultRoutes: () => [],
    },
    macResolver: { findNode: (mac) => (mac === 'mac-b' ? 'b' : null) },
  }
  return checkBridgeNetfilter(parts, {
    isBridgeFiltered: () => isFiltered,
    listLearnedMacs: () => macsByPort,
    readSpecificGateways: () => gateways,
    readDefaultRouteInterface: () => 'br0',
  })
}

for (const { name, changes, isReported = false } of [
  { name: 'Layer 2', changes: {}, isReported: true },
  { name: 'BGP', changes: { protocol: 'bgp' }, isReported: true },
  { name: 'a bridge that also has guests', changes: { links: [BRIDGE, UPLINK, GUEST] }, isReported: true },
  { name: 'a bridge that is not filtered', changes: { isFiltered: false } },
  { name: 'an overlay', changes: { gateways: [] } },
  { name: 'a route through a router', changes: { gateways: ['192.0.2.1'] } },
  { name: 'the policy Local', changes: { policy: 'Local' } },
  { name: 'a Pod only on the announcer', changes: { podNode: 'a' } },
  { name: 'clients on another interface', changes: { clientLink: 'eth1' } },
  { name: 'a BGP peer on another interface', changes: { protocol: 'bgp', clientLink: 'eth1' } },
  { name: 'a VLAN on a bridge', changes: { links: [BRIDGE] } },
  { name: 'a node that is a guest', changes: { links: [BRIDGE, UPLINK, GUEST], macsByPort: [['router'], ['mac-b']] } },
  ...['kube-ipvs0', 'kube-dummy-if', 'cilium_host'].map((link) => ({
    name: `the data plane of ${link}`,
    changes: { links: [BRIDGE, UPLINK, buildLink({ index: 5, name: link })] },
  })),
]) {
  test(`checkBridgeNetfilter ${isReported ? 'reports' : 'accepts'} ${name}`, () => {
    const findings = check({ ...AFFECTED, ...changes })

    assert.deepEqual(
      findings.map(({ code }) => code),
      isReported ? ['bridgeNetfilter'] : [],
    )
    if (isReported) assert.match(findings[0]?.message ?? '', /^br_netfilter .* bridge br0 .* policy Local, .* overlay/)
  })
}
