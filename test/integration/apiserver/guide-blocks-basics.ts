// SPDX-License-Identifier: Apache-2.0
import { ADOPTED, e2eTest, type GuideBlock, goldenTest, HEALTH, INSTALLED } from './guide-test-locations.ts'

/** The code blocks of the third-party basics guide and the tests that cover them. */
export const BASICS_GUIDE_BLOCKS: readonly GuideBlock[] = [
  ['3.1', 'install from manifests', 'corrected: our file of the same name', INSTALLED, ADOPTED],
  [
    '3.2',
    'a pool and its advertisement',
    'as written',
    'apiserver',
    goldenTest('basics guide: a Service and an ingress get addresses from the Layer 2 pool'),
  ],
  ['3.3', 'apply them', 'as written', 'apiserver'],
  ['3.4', 'a Deployment', 'as written', 'apiserver'],
  ['3.5', 'apply it', 'as written', 'apiserver'],
  ['3.6', 'its Service', 'as written', 'apiserver', e2eTest('the client reaches all Pods')],
  ['3.7', 'apply it', 'as written', 'apiserver'],
  ['3.8', 'get services', 'as written', 'apiserver'],
  [
    '3.9',
    'BGP',
    'corrected: `peers` has names of BGPPeers, not of hosts',
    'apiserver',
    goldenTest("basics guide: hostnames in an advertisement's peers cause a warning and no routes"),
    'routers',
  ],
  [
    '3.10',
    'one interface',
    'as written; refused together with 3.2: two pools with one range',
    'apiserver',
    goldenTest('basics guide: a pool advertised on one interface assigns an address'),
  ],
  [
    '3.11',
    'a health check',
    'refused by Kubernetes: `healthCheckNodePort` needs the policy `Local`; with the annotation alone, it works',
    'apiserver',
    HEALTH,
  ],
  ['3.12', 'an Ingress controller', 'as written', 'apiserver'],
  ['3.13', 'troubleshooting commands', 'as written', 'apiserver'],
]
