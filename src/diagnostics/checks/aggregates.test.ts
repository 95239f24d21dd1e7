// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildBgpAdvertisement,
  buildNodeObject,
  buildPeerObject,
  buildPoolObject,
  NAMESPACE,
} from '../../../test/framework/builders/model/kube-objects.ts'
import { loadConfig } from '../../model/config/load-config.ts'
import { findAggregatedLocalServices } from './aggregates.ts'

const BASE = [
  buildNodeObject('n1', { rack: 'r1' }),
  buildNodeObject('n2', { rack: 'r2' }),
  buildPoolObject('far', ['198.51.100.0/24', '2001:db8::/64']),
  buildPeerObject('tor', { peerAddress: '10.0.0.1' }),
  buildPeerObject('core', { peerAddress: '10.0.0.2' }),
]
const AGGREGATE = { aggregationLength: 24 }
const RACK_1 = { nodeSelectors: [{ matchLabels: { rack: 'r1' } }] }

/** The Service `local` is announced by `nodes`, and the Service `other` by n1 and n2. */
const CASES = [
  { name: 'an aggregate from a node without an endpoint', ads: [AGGREGATE], isFound: true },
  { name: 'an IPv6 aggregate', ads: [{ aggregationLengthV6: 64 }], prefix: '2001:db8::', isFound: true },
  { name: 'a host route for another peer', ads: [AGGREGATE, { peers: ['tor'] }], isFound: true },
  { name: 'host routes', ads: [{}], isFound: false },
  { name: 'an additional host route', ads: [{ ...AGGREGATE, peers: ['tor'] }, {}], isFound: false },
  { name: 'an aggregate of the other family', ads: [AGGREGATE], prefix: '2001:db8::', isFound: false },
  { name: 'separate aggregates', ads: [{ aggregationLength: 31 }], isFound: false },
  { name: 'an aggregate from only the node with the endpoint', ads: [{ ...AGGREGATE, ...RACK_1 }], isFound: false },
  { name: 'endpoints on all nodes', ads: [AGGREGATE], nodes: ['n1', 'n2'], isFound: false },
  { name: 'a Service that is not announced yet', ads: [AGGREGATE], nodes: [], isFound: false },
]
for (const { name, ads, prefix = '198.51.100.', nodes = ['n1'], isFound } of CASES) {
  test(`findAggregatedLocalServices ${isFound ? 'warns about' : 'accepts'} ${name}`, () => {
    const objects = [...BASE, ...ads.map((spec, at) => buildBgpAdvertisement(`ad-${at}`, spec))]
    const services = [
      { service: 'shop/local', pool: 'far', addresses: [`${prefix}1`], nodes, isLocal: true },
      { service: 'shop/other', pool: 'far', addresses: [`${prefix}2`], nodes: ['n1', 'n2'], isLocal: false },
    ]
    const findings = findAggregatedLocalServices(services, loadConfig(objects, { namespace: NAMESPACE }).model)
    assert.deepEqual(
      findings.map(({ concerns }) => concerns),
      isFound ? [['BGPAdvertisement ad-0', 'Service shop/local']] : [],
    )
    if (isFound) {
      assert.match(
        findings[0]?.message ?? '',
        /^The aggregate route \S+\/(24|64) .* no endpoint on n2\. Remove the aggregation length/,
      )
    }
  })
}
