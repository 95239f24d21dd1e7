// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { FakeCommandContext } from '../../../test/framework/fake/cli-context.ts'
import { buildLoadBalancer, createDiagnosedCluster } from '../../../test/framework/fake/diagnosed-cluster.ts'
import { NODES, SERVICES } from '../../kube/api-resources.ts'
import { type GetOptions, runGet } from './main.ts'

const HEADER = 'NAME ADDRESS POOL NODES PROTOCOL STATE'
const WEB = 'web 192.0.2.10 lan node-1 layer2 Announced'

const restrictToTenant = ({ cluster }: FakeCommandContext) =>
  cluster.api.fail(({ namespace }) => namespace !== 'default', 'forbidden')

/** `stdout` lists the lines, with single spaces between the columns. */
const CASES: readonly Readonly<{
  name: string
  args: string
  options?: Partial<GetOptions>
  arrange?(context: FakeCommandContext): unknown
  stdout: readonly string[]
  stderr?: RegExp
  status?: number
}>[] = [
  { name: "lists the Services of the context's namespace", args: 'services', stdout: [HEADER, WEB] },
  {
    name: 'adds the namespace with -A',
    args: 'svc',
    options: { allNamespaces: true },
    stdout: [`NAMESPACE ${HEADER}`, `default ${WEB}`, 'shop cart <none> <none> <none> <none> Pending'],
  },
  { name: 'omits the headers', args: 'svc/web', options: { headers: false }, stdout: [WEB] },
  {
    name: 'prints names like kubectl',
    args: 'pools',
    options: { output: 'name' },
    stdout: ['ipaddresspool.metallb.io/lan'],
  },
  {
    name: 'prints one object without a list',
    args: 'svc shop/cart',
    options: { output: 'jsonpath={.state}' },
    stdout: ['Pending'],
  },
  {
    name: 'shows the usage and the next addresses of pools',
    args: 'ipaddresspools',
    options: { output: 'wide', headers: false },
    stdout: ['lan 192.0.2.10-192.0.2.19 1/10 <none> true 192.0.2.11,192.0.2.12,192.0.2.13'],
  },
  {
    name: 'shows that a node is drained',
    args: 'no',
    arrange: ({ cluster }) =>
      cluster.api.patch(NODES, { name: 'node-1' }, { metadata: { annotations: { 'metallb.io/drain': 'kernel' } } }),
    stdout: ['NAME STATE SPEAKER LAYER2 BGP', 'node-1 Drained Running 1 0'],
  },
  {
    name: 'counts the sessions of BGPPeers',
    args: 'peers',
    stdout: ['NAME ADDRESS MY-ASN PEER-ASN NODES ESTABLISHED', 'tor 10.0.0.254 64500 64501 1 1'],
  },
  {
    name: 'fails for an unknown name',
    args: 'svc cart',
    stdout: [],
    stderr: /"cart" not found in namespace default/,
    status: 1,
  },
  { name: 'rejects an unknown kind', args: 'pods', stdout: [], stderr: /unknown kind "pods"/, status: 2 },
  {
    name: 'says that a namespace has no Service',
    args: 'svc',
    arrange: ({ cluster }) => (cluster.objectNamespace = 'empty'),
    stdout: [],
    stderr: /^No LoadBalancer Services found in namespace empty/,
  },
  {
    name: 'does not succeed without a leader',
    args: 'svc',
    arrange: ({ cluster }) => cluster.stopLeader(),
    stdout: [HEADER, WEB],
    stderr: /^Warning: no controller is the leader/,
    status: 1,
  },
  {
    name: 'prints no empty table for a forbidden list',
    args: 'nodes',
    arrange: ({ cluster }) => cluster.api.fail({ resource: 'nodes' }, 'forbidden'),
    stdout: [],
    stderr: /missing permission to list nodes/,
    status: 2,
  },
  {
    name: 'gives a tenant the rows of their namespace',
    args: 'svc',
    arrange: restrictToTenant,
    stdout: [HEADER, 'web 192.0.2.10 lan <unknown> <unknown> Assigned'],
    stderr: /announcing nodes .* unknown: missing permission to list ipaddresspools/,
  },
  {
    name: 'refuses -A for a tenant',
    args: 'svc',
    options: { allNamespaces: true },
    arrange: restrictToTenant,
    stdout: [],
    stderr: /^error: forbidden/,
    status: 2,
  },
]

for (const { name, args, options, arrange, stdout, stderr = /^$/, status = 0 } of CASES) {
  test(`get ${args} ${name}`, async () => {
    const context = createDiagnosedCluster()
    const foreign = buildLoadBalancer('default/foreign', '', { loadBalancerClass: 'example.com/lb' })
    context.cluster.api.put(SERVICES, buildLoadBalancer('shop/cart', ''), foreign)
    arrange?.(context)
    const actual = await context.run(() => runGet(context, args.split(' '), { output: 'table', ...options }))
    assert.match(context.stderr, stderr)
    assert.deepEqual(context.stdout.replaceAll(/ +/g, ' ').split('\n').filter(Boolean), stdout)
    assert.equal(actual, status)
  })
}
