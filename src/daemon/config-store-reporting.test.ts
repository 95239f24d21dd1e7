// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildBgpAdvertisement,
  buildHostnameSelector,
  buildL2Advertisement,
  buildNodeObject,
  buildPeerObject,
  buildPoolObject,
  NAMESPACE,
} from '../../test/framework/builders/model/kube-objects.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import { MetricRegistry } from '../lib/metric-registry.ts'
import { formatConfigErrorSummary } from './config-problem-logger.ts'
import { ConfigStore } from './config-store.ts'
import { registerK8sClientMetrics } from './k8s-client-metrics.ts'

const a = buildPoolObject('a', ['192.0.2.0/24'])

const REPORTER_CASES: readonly Readonly<{ name: string; invalid: KubeObject; expected: string }>[] = [
  {
    name: 'a BGPPeer that selects one node',
    invalid: buildPeerObject('p', { bfdProfile: 'none', nodeSelectors: [buildHostnameSelector('n2')] }),
    expected: 'n2',
  },
  {
    name: 'the schema of a BGPPeer that selects one node',
    invalid: buildPeerObject('p', { myASN: 'x', nodeSelectors: [buildHostnameSelector('n2')] }),
    expected: 'n2',
  },
  {
    name: 'a BGPPeer that selects no node',
    invalid: buildPeerObject('p', { bfdProfile: 'none', nodeSelectors: [buildHostnameSelector('n9')] }),
    expected: '',
  },
  {
    name: 'a BGPPeer that selects all nodes',
    invalid: buildPeerObject('p', { bfdProfile: 'none' }),
    expected: 'n1 n2',
  },
  {
    name: 'a BGPAdvertisement that selects one node',
    invalid: buildBgpAdvertisement('x', { communities: ['none'], nodeSelectors: [buildHostnameSelector('n1')] }),
    expected: 'n1',
  },
  {
    name: 'an L2Advertisement, which affects all nodes',
    invalid: buildL2Advertisement('x', { ipAddressPools: ['a', 'a'], nodeSelectors: [buildHostnameSelector('n1')] }),
    expected: 'n1 n2',
  },
  { name: 'a pool', invalid: buildPoolObject('b', ['x']), expected: 'controller n1 n2' },
]
for (const { name, invalid, expected } of REPORTER_CASES) {
  test(`ConfigStore reports to the affected components only: error in ${name}`, async () => {
    const configuration = new ConfigStore(NAMESPACE)
    for (const object of [buildNodeObject('n1'), buildNodeObject('n2'), a, invalid]) {
      configuration.apply({ type: 'applied', object })
    }
    configuration.reload()
    const reporters = [undefined, 'n1', 'n2'].filter(
      (nodeName) => formatConfigErrorSummary(configuration.listReportedProblems(nodeName)) !== '',
    )
    assert.equal(reporters.map((nodeName) => nodeName ?? 'controller').join(' '), expected)
    const isStale = async (overrides: object) => {
      const metrics = new MetricRegistry()
      registerK8sClientMetrics(metrics, { getErrorCount: () => 0, configuration, ...overrides })
      return /config_stale_bool 1$/m.test(await metrics.render())
    }
    for (const node of ['n1', 'n2']) assert.equal(await isStale({ node }), reporters.includes(node), node)
    assert.ok(await isStale({}), 'the controller sets the stale-config metric for every error')
  })
}
