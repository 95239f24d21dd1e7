// SPDX-License-Identifier: Apache-2.0
/** Tests `fleet join`, `fleet leave` and `fleet secret` for cluster c and a fleet of the fake clusters a and b. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parse } from 'yaml'
import { FakeCommandContext } from '../../../../test/framework/fake/cli-context.ts'
import { buildGlobalService, buildReachableCluster, putFleetReport } from '../../../../test/framework/fake/cli-fleet.ts'
import { DEPLOYMENTS, GLOBAL_SERVICES, SECRETS } from '../../../kube/api-resources.ts'
import { getNestedString } from '../../../lib/unstructured.ts'
import { FLEET_CONTROLLER_LEASE, KUBECONFIG_SECRET_CLUSTER_LABEL } from '../../../model/fleet/fleet-objects.ts'
import { type FleetJoinOptions, runFleetJoin } from './join.ts'
import { type FleetLeaveOptions, runFleetLeave } from './leave.ts'
import { runFleetSecret } from './secret.ts'

const ALL = ['c', 'a', 'b'] as const
const encode = (text: string) => Buffer.from(text).toString('base64')

function createFleet() {
  const context = new FakeCommandContext(ALL)
  context.getCluster('b').metallbNamespace = 'lb'
  const getApi = (cluster: string) => context.getCluster(cluster).api
  const putSecret = (cluster: string, metadata: object, data: object = {}) =>
    getApi(cluster).put(SECRETS, {
      metadata: { namespace: context.getCluster(cluster).metallbNamespace, ...metadata },
      data,
    })
  const install = (cluster: string, name: string, args: readonly string[] = []) => {
    const { metallbNamespace: namespace } = context.getCluster(cluster)
    const containers = [{ args, env: [{ name: 'METALLB_CLUSTER', value: name }] }]
    const metadata = { namespace, name: 'fleet', labels: { app: 'metallb', component: 'fleet' } }
    getApi(cluster).put(DEPLOYMENTS, { metadata, spec: { template: { spec: { containers } } } })
  }
  const putCredentials = (reader: string, source: string, server = `https://${source}.example:6443`) => {
    const metadata = { name: `metallb-fleet-${source}`, labels: { [KUBECONFIG_SECRET_CLUSTER_LABEL]: source } }
    putSecret(reader, metadata, { kubeconfig: encode(JSON.stringify({ server })) })
  }
  const written: string[] = []
  for (const cluster of ALL) {
    install(cluster, cluster)
    putSecret(cluster, { name: 'metallb-fleet-reader' }, { token: encode(`token-${cluster}`) })
    putFleetReport(context.getCluster(cluster), context.clock.wallMs(), { clusters: ALL.map(buildReachableCluster) })
    getApi(cluster).onWrite(({ verb, name, body }) =>
      written.push(`${cluster}: ${verb} ${name || getNestedString(body, 'metadata', 'name')}`),
    )
  }
  putCredentials('a', 'b')
  putCredentials('b', 'a')
  const defaults = { with: ['a', 'b'], dryRun: 'none', timeout: 5000 } as const
  const join = (options: Partial<FleetJoinOptions> = {}) =>
    context.run(() => runFleetJoin(context, 'c', { ...defaults, ...options }))
  const leave = (options: Partial<FleetLeaveOptions> = {}) =>
    context.run(() => runFleetLeave(context, 'c', { ...defaults, ...options }))
  return { context, getApi, written, install, putSecret, putCredentials, join, leave }
}

type Fleet = ReturnType<typeof createFleet>
type ErrorCase = Readonly<{
  name: string
  prepare?(fleet: Fleet): void
  options?: Partial<FleetJoinOptions>
  /** The whole error message, or a pattern for a part of it. */
  expected: string | RegExp
}>

const listWrites = (verb: string) =>
  ['a: _-c', 'b: _-c', 'c: _-a', 'c: _-b'].map((line) => line.replace('_', `${verb} metallb-fleet`))

test('fleet join writes the missing Secrets into the namespace of each installation, and renews them when run again', async () => {
  const { context, getApi, written, join } = createFleet()
  assert.deepEqual([await join(), written.splice(0)], [0, listWrites('create')])
  assert.match(context.stdout, /Cluster c has joined\. These clusters read each other: a, b, c\n$/)
  const secret = getApi('b').get(SECRETS, { namespace: 'lb', name: 'metallb-fleet-c' })
  assert.partialDeepStrictEqual(JSON.parse(atob(getNestedString(secret, 'data', 'kubeconfig'))), {
    clusters: [{ cluster: { server: 'https://c.example:6443' } }],
    users: [{ user: { token: 'token-c' } }],
    contexts: [{ context: { namespace: 'metallb-system' } }],
  })
  assert.deepEqual([await join(), written], [0, listWrites('patch')])
})

const COMMON_ERROR_CASES: readonly ErrorCase[] = [
  {
    name: '--with omits a cluster',
    options: { with: ['a'] },
    expected: 'cluster a also reads cluster "b"; add its context to --with, or skip it with --force',
  },
  {
    name: 'the context is of another cluster',
    prepare: ({ install }) => install('c', 'd'),
    expected: 'context c belongs to cluster d, not c; select the context of c with --context',
  },
  {
    name: 'a cluster is unreachable',
    prepare: ({ getApi }) => void getApi('b').fail({}, 'timeout'),
    expected: /cannot use context b, so nothing was changed/,
  },
  {
    name: 'a cluster claims the name of another',
    prepare: ({ install }) => install('b', 'a'),
    expected: 'contexts a and b both belong to a cluster named a; each cluster needs its own name',
  },
  {
    name: 'a cluster has an invalid name',
    prepare: ({ install }) => install('b', '../b'),
    expected:
      "cannot use context b, so nothing was changed: METALLB_CLUSTER in the fleet controller's Deployment is invalid: expected one cluster name. It may have been forged, so inspect it before you continue",
  },
  {
    name: 'a cluster has no name',
    prepare: ({ install }) => install('b', ''),
    expected:
      'cannot use context b, so nothing was changed: namespace lb has no fleet controller with a cluster name; install it with the chart values fleet.enabled and fleet.cluster',
  },
]
const JOIN_ERROR_CASES: readonly ErrorCase[] = [
  {
    name: 'the last cluster has a forged token',
    prepare: ({ putSecret }) => putSecret('c', { name: 'metallb-fleet-reader' }, { token: encode('x"\n---') }),
    expected:
      'cluster c: the token in the Secret metallb-fleet-reader is invalid: expected only letters, digits, ".", "_" and "-". It may have been forged, so inspect it before you continue',
  },
  {
    name: 'a token is still missing',
    prepare: ({ putSecret }) => putSecret('c', { name: 'metallb-fleet-reader' }),
    expected: 'cluster c: Kubernetes has not put a token into the Secret metallb-fleet-reader yet; try again',
  },
  {
    name: 'an API server has a loopback address',
    prepare: ({ context }) => Object.assign(context.getCluster('c'), { server: 'https://127.0.0.1:6443' }),
    expected:
      'cluster c: other clusters cannot reach https://127.0.0.1:6443, the address in your kubeconfig; pass --server c=https://ADDRESS:6443',
  },
  {
    name: 'an API server has no TLS',
    prepare: ({ context }) => Object.assign(context.getCluster('c'), { server: 'http://192.0.2.3:8001' }),
    expected:
      'cluster c: other clusters would send no token to http://192.0.2.3:8001, which has no TLS; pass --server c=https://ADDRESS:6443',
  },
  {
    name: 'a DNS server address is forged',
    prepare: ({ install }) => install('c', 'c', ['--dns-name-servers=c=$(id)']),
    expected: /the DNS server address of cluster c is invalid/,
  },
  {
    name: 'a cluster is named reader',
    prepare: ({ install }) => install('b', 'reader'),
    options: { force: true },
    expected: /cannot be named reader/,
  },
  {
    name: 'it would replace the credentials of another API server',
    prepare: ({ putCredentials }) => putCredentials('b', 'c', 'https://other.example'),
    expected:
      'cluster b already reads a cluster named c, but not at https://c.example:6443. Give each cluster its own name, or pass the address with --server c=URL. If the address has changed, add --force',
  },
  {
    name: 'it would replace an unrelated Secret',
    prepare: ({ putSecret }) => putSecret('b', { name: 'metallb-fleet-c' }),
    expected: /the Secret lb\/metallb-fleet-c in cluster b is not labeled/,
  },
  {
    name: '--server names an unknown cluster',
    options: { server: new Map([['x', 'https://192.0.2.1']]) },
    expected: /--server names cluster x/,
  },
]
const LEAVE_ERROR_CASES: readonly ErrorCase[] = [
  {
    name: 'the cluster has GlobalServices',
    prepare: ({ getApi }) => getApi('c').put(GLOBAL_SERVICES, buildGlobalService('c')),
    expected:
      'cluster c would serve its GlobalServices without regard to the other clusters; delete them there first: d/shop',
  },
  {
    name: 'the cluster has a DNS server',
    prepare: ({ install }) => install('c', 'c', ['--dns-zones=lb.example.com']),
    expected: /disable fleet\.dns there first/,
  },
]
for (const command of ['join', 'leave'] as const) {
  const errorCases = [...COMMON_ERROR_CASES, ...(command === 'join' ? JOIN_ERROR_CASES : LEAVE_ERROR_CASES)]
  for (const { name, prepare, options, expected } of errorCases) {
    test(`fleet ${command} writes nothing if ${name}`, async () => {
      const fleet = createFleet()
      fleet.putCredentials('a', 'c')
      prepare?.(fleet)
      assert.deepEqual([await fleet[command](options), fleet.written], [2, []])
      if (typeof expected === 'string') assert.equal(fleet.context.stderr, `error: ${expected}\n`)
      else assert.match(fleet.context.stderr, expected)
    })
  }
  for (const dryRun of ['client', 'server'] as const) {
    test(`fleet ${command} --dry-run=${dryRun} lists the Secrets and changes none`, async () => {
      const fleet = createFleet()
      fleet.putCredentials('a', 'c')
      assert.deepEqual([await fleet[command]({ dryRun }), fleet.written], [0, []])
      assert.match(fleet.context.stdout, /^secret\/metallb-fleet-c \w+ in cluster a \(.*dry run\)\n/)
    })
  }
}

test('fleet join does not count the report of a cluster without a leading fleet controller', async () => {
  const { context, join } = createFleet()
  context.getCluster('b').stopLeader(FLEET_CONTROLLER_LEASE)
  assert.equal(await join(), 1)
  assert.match(context.stdout, /The Secrets are in place, but it is unknown what cluster b reads: no fleet controller/)
})

test('fleet join says which cluster cannot read another, and why', async () => {
  const { context, join } = createFleet()
  const unreachable = { ...buildReachableCluster('c'), isReachable: false, problem: 'no route' }
  const clusters = [buildReachableCluster('a'), buildReachableCluster('b'), unreachable]
  putFleetReport(context.getCluster('b'), context.clock.wallMs(), { clusters })

  assert.equal(await join(), 1)
  assert.match(context.stdout, /^The Secrets are in place, but cluster b does not read c: no route$/m)
})

test('fleet join says how to finish or undo it when interrupted', async () => {
  const { context, getApi, written, join } = createFleet()
  getApi('a').onWrite(() => context.interrupt())
  assert.deepEqual([await join(), written.length], [2, 1])
  assert.match(context.stderr, /Run the command again to finish, or undo it with .* fleet leave c --with a,b\n$/)
})

test('fleet leave deletes the credentials in both directions', async () => {
  const { written, join, leave } = createFleet()
  await join()
  written.length = 0
  assert.deepEqual([await leave(), written], [0, listWrites('delete')])
})

test('fleet leave --force does not contact the leaving cluster', async () => {
  const { getApi, written, putCredentials, leave } = createFleet()
  putCredentials('a', 'c')
  assert.deepEqual([await leave({ force: true }), written], [0, ['a: delete metallb-fleet-c']])
  assert.deepEqual(getApi('c').requests, [])
})

test('fleet secret quotes a cluster name that YAML 1.1 would read as a boolean, and passes on its DNS server', async () => {
  const { context, install } = createFleet()
  install('c', 'no', ['--dns-name-servers=a=192.0.2.1,no=192.0.2.53,no=2001:db8::53'])
  assert.equal(await context.run(() => runFleetSecret(context, 'no', { output: 'yaml' })), 0)
  assert.deepEqual(parse(context.stdout, { version: '1.1' }).metadata, {
    name: 'metallb-fleet-no',
    namespace: 'metallb-system',
    labels: { [KUBECONFIG_SECRET_CLUSTER_LABEL]: 'no' },
    annotations: { 'fleet.metallb.io/name-server': '192.0.2.53,2001:db8::53' },
  })
})

test('fleet leave --force does not claim that a cluster has left if no cluster knows its name', async () => {
  const { context, written } = createFleet()
  const status = await context.run(() => runFleetLeave(context, 'typo', { with: ['a'], force: true, dryRun: 'none' }))
  assert.deepEqual([status, written], [0, []])
  assert.equal(context.stdout, 'Nothing was changed, because none of these clusters reads a cluster named typo: a\n')
})
