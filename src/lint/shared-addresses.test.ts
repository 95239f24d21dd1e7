// SPDX-License-Identifier: Apache-2.0
import { runWarningCases } from '../../test/framework/builders/check/warning-fixture.ts'
import {
  buildCoreObject,
  buildHostnameSelector,
  buildL2Advertisement,
  buildNodeObject,
  buildPoolObject,
} from '../../test/framework/builders/model/kube-objects.ts'
import { collectProblems } from '../cli/check/collect-problems.ts'

const NODES = [buildNodeObject('n1', { zone: 'a', rack: '1' }), buildNodeObject('n2')]
const POOLS = [buildPoolObject('lan', ['192.0.2.0/28']), buildPoolObject('dmz', ['198.51.100.0/28'])]
const select = (...nodes: string[]) => ({ nodeSelectors: nodes.map((node) => buildHostnameSelector(node)) })
const selectLabels = (matchLabels: object) => ({ nodeSelectors: [{ matchLabels }] })
const prefer = (node: string, weight: number) => ({
  preferredNodeSelectors: [{ weight, preference: buildHostnameSelector(node) }],
})

/** Builds a Service that requests an address, and one advertisement for it from each spec. */
function buildSharer(app: string, specs: readonly object[], extra: Readonly<Record<string, string>> = {}) {
  const spec = { type: 'LoadBalancer', ports: [{ port: 53, protocol: app.toUpperCase() }] }
  const annotations = { 'metallb.io/allow-shared-ip': 'dns', 'metallb.io/loadBalancerIPs': '192.0.2.1', ...extra }
  const serviceSelectors = [{ matchLabels: { app } }]
  return [
    buildCoreObject('Service', app, { spec }, { namespace: 'default', labels: { app }, annotations }),
    ...specs.map((one, at) => buildL2Advertisement(`${app}-${at}`, { ...one, serviceSelectors })),
  ]
}

const CASES = [
  { name: 'disjoint nodes', udp: [select('n2')], warns: true },
  { name: 'overlapping nodes', udp: [{}] },
  { name: 'different selectors without Nodes', udp: [select('n2')], nodes: [] },
  { name: 'different preferred nodes', tcp: [prefer('n1', 1)], udp: [prefer('n2', 1)] },
  { name: 'different selectors for the same nodes', udp: [selectLabels({ zone: 'a' })] },
  { name: 'advertisements that add up to the same nodes', tcp: [{}], udp: [select('n1'), select('n2')] },
  { name: 'a sharer that no advertisement selects', udp: [] },
  { name: 'an advertisement that selects no Node', udp: [select('gone')] },
  { name: 'an advertisement for another pool', udp: [{ ...select('n2'), ipAddressPools: ['dmz'] }] },
  { name: 'different addresses', udp: [select('n2')], extra: { 'metallb.io/loadBalancerIPs': '192.0.2.2' } },
  {
    name: 'disjoint nodes with allow-different-backends',
    udp: [select('n2')],
    extra: { 'metallb.io/allow-different-backends': 'true' },
    warns: true,
  },
]
runWarningCases(collectProblems, ['sharedIPNodeMismatch'], {
  cases: CASES.map(({ name, tcp = [select('n1')], udp, nodes = NODES, extra, warns }) => ({
    name: `lintSharedAddresses ${warns ? 'warns about' : 'accepts'} ${name}`,
    objects: [...nodes, ...POOLS, ...buildSharer('tcp', tcp), ...buildSharer('udp', udp, extra)],
    expected: warns ? ['tcp', 'udp'].map((app) => `Service/${app} metadata.labels sharedIPNodeMismatch`) : [],
  })),
})
