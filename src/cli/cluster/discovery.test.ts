// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type FakeCluster, FakeCommandContext } from '../../../test/framework/fake/cli-context.ts'
import {
  CUSTOM_RESOURCE_DEFINITIONS,
  DAEMON_SETS,
  DEPLOYMENTS,
  defineResource,
  NAMESPACES,
  PODS,
} from '../../kube/api-resources.ts'
import { findMetallbNamespace } from './discovery.ts'
import { readLeader, requireLeader } from './installation.ts'
import { REVERT_ANNOTATION } from './revert-state.ts'

const OUR_LABELS = { app: 'metallb', 'app.kubernetes.io/name': 'metallb' }
const BINDINGS = defineResource('rbac.authorization.k8s.io/v1', 'clusterrolebindings', 'ClusterRoleBinding')

function putDeployment({ api }: FakeCluster, namespace: string, labels: object = OUR_LABELS): void {
  api.put(DEPLOYMENTS, { metadata: { namespace, name: 'controller', labels } })
}

function putCrd({ api }: FakeCluster, namespace: string): void {
  const spec = { conversion: { webhook: { clientConfig: { service: { namespace } } } } }
  api.put(CUSTOM_RESOURCE_DEFINITIONS, { metadata: { name: 'bgppeers.metallb.io' }, spec })
}

const CASES: readonly Readonly<{
  name: string
  setUp(cluster: FakeCluster): void
  override?: string
  expected: string | RegExp
}>[] = [
  {
    name: 'follows the CRD, even if metallb-system has objects with the same labels',
    setUp(cluster) {
      putCrd(cluster, 'lb')
      for (const namespace of ['metallb-system', 'lb']) putDeployment(cluster, namespace)
    },
    expected: 'lb',
  },
  {
    name: 'follows the ClusterRoleBinding if the CRD is missing',
    setUp(cluster) {
      const metadata = { name: 'metallb:controller', labels: OUR_LABELS }
      cluster.api.put(BINDINGS, { metadata, subjects: [{ namespace: 'lb' }] })
      putDeployment(cluster, 'lb')
    },
    expected: 'lb',
  },
  {
    name: "ignores a Deployment and a Lease in a tenant's namespace",
    setUp(cluster) {
      cluster.metallbNamespace = 'tenant'
      cluster.setLeader()
      putDeployment(cluster, 'tenant')
    },
    expected:
      /: metallb-ts is not installed in context "test": namespace metallb-system has no controller\. Check --context, or name another namespace with --metallb-namespace$/,
  },
  { name: 'accepts an active Lease as evidence', setUp: (cluster) => cluster.setLeader(), expected: 'metallb-system' },
  {
    name: 'does not mistake the Lease that helm uninstall leaves for an installation',
    setUp(cluster) {
      cluster.setLeader()
      cluster.stopLeader()
    },
    expected: /not installed/,
  },
  {
    name: 'reports a terminating namespace',
    setUp(cluster) {
      putDeployment(cluster, 'metallb-system')
      cluster.api.put(NAMESPACES, { metadata: { name: 'metallb-system' }, status: { phase: 'Terminating' } })
    },
    expected:
      /: namespace metallb-system is being deleted\. When it is gone, install metallb-ts again and apply your pools$/,
  },
  {
    name: 'recognizes MetalLB itself',
    setUp: (cluster) => putDeployment(cluster, 'metallb-system', { 'app.kubernetes.io/name': 'metallb' }),
    expected: /runs MetalLB itself/,
  },
  {
    name: 'assumes the default for a user who may read nothing',
    setUp: ({ api }) => void api.fail({}, 'forbidden'),
    expected: 'metallb-system',
  },
  {
    name: 'looks only into the namespace of --metallb-namespace',
    setUp: (cluster) => putDeployment(cluster, 'metallb-system'),
    override: 'typo',
    expected: /namespace typo has no controller/,
  },
]
for (const { name, setUp, override, expected } of CASES) {
  test(`findMetallbNamespace ${name}`, async () => {
    const { cluster, clock } = new FakeCommandContext()
    setUp(cluster)
    const result = findMetallbNamespace(cluster, clock, override)
    if (typeof expected === 'string') assert.equal(await result, expected)
    else await assert.rejects(result, expected)
  })
}

test("readLeader checks the expiry of the Lease against the API server's clock", async () => {
  const { cluster, clock } = new FakeCommandContext()
  cluster.setLeader()
  cluster.stopLeader()
  assert.equal((await readLeader(cluster, clock))?.isActive, false)
  cluster.clockOffsetMs = -59_000
  assert.equal((await readLeader(cluster, clock))?.isActive, true)
})

test('requireLeader describes the controller Pods if there is no leader', async () => {
  const { cluster, clock } = new FakeCommandContext()
  await assert.rejects(
    requireLeader(cluster, clock),
    /: no controller is the leader in namespace metallb-system: there are no controller Pods\. To find the cause, run "[^"]+"$/,
  )
  cluster.api.put(PODS, {
    metadata: { namespace: 'metallb-system', name: 'c-1', labels: { app: 'metallb', component: 'controller' } },
    status: { phase: 'Pending', containerStatuses: [{ state: { waiting: { reason: 'ImagePullBackOff' } } }] },
  })
  await assert.rejects(requireLeader(cluster, clock), /Pod c-1 is Pending \(ImagePullBackOff\)/)
  cluster.api.fail({ resource: 'pods' }, 'forbidden')
  await assert.rejects(
    requireLeader(cluster, clock),
    /controller Pods could not be read: missing permission to list pods/,
  )
})

for (const { strategy, isInProgress } of [
  { strategy: 'OnDelete', isInProgress: true },
  { strategy: 'RollingUpdate', isInProgress: false },
]) {
  test(`the errors for a missing installation and leader ${isInProgress ? 'name a revert in progress' : 'ignore the annotation of an earlier revert'}`, async () => {
    const { cluster, clock } = new FakeCommandContext()
    putDeployment(cluster, 'metallb-system', { 'app.kubernetes.io/name': 'metallb' })
    const metadata = { namespace: 'metallb-system', name: 'speaker', annotations: { [REVERT_ANNOTATION]: '{}' } }
    cluster.api.put(DAEMON_SETS, { metadata, spec: { updateStrategy: { type: strategy } } })
    const inProgress =
      /: a revert to MetalLB is in progress in namespace metallb-system, so no controller of metallb-ts runs\. If revert-to-metallb has stopped, run it again with the same arguments$/
    await assert.rejects(findMetallbNamespace(cluster, clock), isInProgress ? inProgress : /runs MetalLB itself/)
    await assert.rejects(requireLeader(cluster, clock), isInProgress ? inProgress : /no controller is the leader/)
  })
}
