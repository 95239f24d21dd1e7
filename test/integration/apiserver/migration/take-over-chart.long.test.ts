// SPDX-License-Identifier: Apache-2.0
/**
 * Tests what the chart finds when real Helm upgrades the stand-in for MetalLB, against a real API server. No Pod runs.
 * The tests build on each other.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { CHART_DIRECTORY, runHelm } from '../../../../tools/generate/render-chart.ts'
import { type ApiServer, startApiServer } from '../../../framework/apiserver/api-server.ts'
import { tryKubectlSync } from '../../../framework/apiserver/kubectl.ts'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'
import { createUpstreamChart } from '../../../framework/take-over/take-over-fixture.ts'

const NAMESPACE = 'metallb-system'
const directory = createScratchDirectory('take-over-chart')
/** What MetalLB's speakers may do and ours need not, as arguments of `kubectl auth can-i`. */
const METALLB_PERMISSIONS = [
  'update frrconfigurations.frrk8s.metallb.io',
  'update frrconfigurations.frrk8s.metallb.io --namespace=external-frr-k8s',
  'watch namespaces',
  'watch configmaps',
  'update servicebgpstatuses.metallb.io --subresource=status',
]

let server: ApiServer
before(async () => {
  server = await startApiServer({ audit: false })
  helm('install', 'metallb', createUpstreamChart({ server, directory }, '0.16.1'), '--create-namespace')
  kubectl('wait --for=condition=Established customresourcedefinitions --all')
  kubectl('delete validatingwebhookconfiguration frr-k8s-validating-webhook-configuration')
  await server.client.create(buildFrrConfiguration('metallb-node-1', 'node-1'))
})
after(async () => await server.stop())

function helm(...args: readonly string[]): string {
  return runHelm(['--kubeconfig', server.kubeconfig, '--namespace', NAMESPACE, ...args])
}

const kubectl = (command: string) => tryKubectlSync(server, ['-n', NAMESPACE, ...command.split(' ')]).stdout

function buildFrrConfiguration(name: string, node?: string) {
  const spec = node === undefined ? {} : { nodeSelector: { matchLabels: { 'kubernetes.io/hostname': node } } }
  const metadata = { name, namespace: NAMESPACE }
  return { apiVersion: 'frrk8s.metallb.io/v1beta1', kind: 'FRRConfiguration', metadata, spec }
}

const wouldRemoveFrr = () => helm('upgrade', 'metallb', CHART_DIRECTORY, '--dry-run=server').includes('--retire-frr=')

function listGranted(permissions: readonly string[]): readonly string[] {
  const account = `--as=system:serviceaccount:${NAMESPACE}:metallb-speaker`
  return permissions.filter((permission) => kubectl(`auth can-i ${account} ${permission}`) === 'yes\n')
}

test("the chart removes frr-k8s if it has only MetalLB's FRRConfigurations", () => {
  assert.ok(wouldRemoveFrr())
})

for (const { name, node } of [
  { name: 'receive' },
  { name: 'metallb-receive' },
  { name: 'metallb-node-1-receive', node: 'node-1' },
]) {
  test(`the chart keeps frr-k8s for a user's FRRConfiguration ${name}`, async (context) => {
    await server.client.create(buildFrrConfiguration(name, node))
    context.after(() => kubectl(`delete frrconfiguration ${name}`))

    assert.ok(!wouldRemoveFrr())
  })
}

test("the chart lets MetalLB's speakers keep their permissions, except those for Secrets", () => {
  helm('upgrade', 'metallb', CHART_DIRECTORY)

  assert.deepEqual(listGranted([...METALLB_PERMISSIONS, 'get secrets', 'list secrets']), METALLB_PERMISSIONS)
})

test("a further upgrade keeps MetalLB's permissions while one of its speakers is left", async () => {
  const metadata = { name: 'old', namespace: NAMESPACE, labels: { 'app.kubernetes.io/component': 'speaker' } }
  const spec = { serviceAccountName: 'metallb-speaker', containers: [{ name: 'speaker', image: 'none' }] }
  await server.client.create({ apiVersion: 'v1', kind: 'Pod', metadata, spec })

  helm('upgrade', 'metallb', CHART_DIRECTORY)

  assert.deepEqual(listGranted(METALLB_PERMISSIONS), METALLB_PERMISSIONS)
})

test("an upgrade removes MetalLB's permissions once all speakers are ours, even if frr-k8s stays", () => {
  kubectl('label pod old component=speaker')

  helm('upgrade', 'metallb', CHART_DIRECTORY)

  assert.deepEqual(listGranted(METALLB_PERMISSIONS), [])
})
