// SPDX-License-Identifier: Apache-2.0
import { runWarningCases, type WarningCase } from '../../test/framework/builders/check/warning-fixture.ts'
import {
  buildBgpAdvertisement,
  buildHostnameSelector,
  buildL2Advertisement,
  buildNodeObject,
  buildPeerObject,
  buildPoolObject,
} from '../../test/framework/builders/model/kube-objects.ts'
import { collectProblems } from '../cli/check/collect-problems.ts'

const POOLS = [buildPoolObject('a', ['192.0.2.0/28']), buildPoolObject('b', ['198.51.100.0/28'])]
const NODES = [buildNodeObject('edge'), buildNodeObject('inner')]
const ON_EDGE = { nodeSelectors: [buildHostnameSelector('edge')] }
const buildL2Pair = (wide: object, narrow: object) => [
  ...POOLS,
  buildL2Advertisement('w', wide),
  buildL2Advertisement('n', narrow),
]
const buildBgpPair = (narrow: object) => [
  ...POOLS,
  buildPeerObject('tor'),
  buildBgpAdvertisement('w'),
  buildBgpAdvertisement('n', narrow),
]

const CASES: readonly WarningCase[] = [
  {
    name: 'warns about nodeSelectors beside an advertisement for all nodes',
    objects: [...NODES, ...buildL2Pair({}, ON_EDGE)],
    expected: ['L2Advertisement/n spec.nodeSelectors ineffectiveRestriction'],
  },
  {
    name: 'warns about nodeSelectors without knowing the Nodes',
    objects: buildL2Pair({}, ON_EDGE),
    expected: ['L2Advertisement/n spec.nodeSelectors ineffectiveRestriction'],
  },
  {
    name: 'warns about a subset of the interfaces',
    objects: buildL2Pair({ interfaces: ['eth0', 'eth1'] }, { interfaces: ['eth0'] }),
    expected: ['L2Advertisement/n spec.interfaces ineffectiveRestriction'],
  },
  {
    name: 'warns about peers beside an advertisement for all peers',
    objects: buildBgpPair({ peers: ['tor'] }),
    expected: ['BGPAdvertisement/n spec.peers ineffectiveRestriction'],
  },
  {
    name: 'accepts an advertisement that adds a community for one peer',
    objects: buildBgpPair({ peers: ['tor'], communities: ['1:2'] }),
    expected: [],
  },
  {
    name: 'accepts a further interface on some nodes',
    objects: [...NODES, ...buildL2Pair({ interfaces: ['eth0'] }, { ...ON_EDGE, interfaces: ['eth1'] })],
    expected: [],
  },
  {
    name: 'accepts advertisements for different pools',
    objects: buildL2Pair({ ipAddressPools: ['a'] }, { ...ON_EDGE, ipAddressPools: ['b'] }),
    expected: [],
  },
  {
    name: 'accepts an exception for one pool from a restricted default',
    objects: buildL2Pair({ ipAddressPools: ['a'] }, ON_EDGE),
    expected: [],
  },
]

runWarningCases(collectProblems, ['ineffectiveRestriction'], { cases: CASES })
