// SPDX-License-Identifier: Apache-2.0
/**
 * Tests `kubectl metallb revert-to-metallb` with real Helm against a real API server. No Pod runs, so the test writes
 * what Kubernetes' controllers and MetalLB would. The tests build on each other.
 */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { after, before, test } from 'node:test'
import { connect } from '../../../../src/cli/cluster/connect.ts'
import { probeFrrWebhook } from '../../../../src/features/revert/cli/frr-k8s.ts'
import { parseTarget } from '../../../../src/features/revert/cli/target.ts'
import { hasKubeErrorCode } from '../../../../src/kube/api.ts'
import { getNestedString } from '../../../../src/lib/unstructured.ts'
import { CHART_DIRECTORY, ensureHelmBinary, runHelm } from '../../../../tools/generate/render-chart.ts'
import { type ApiServer, startApiServer } from '../../../framework/apiserver/api-server.ts'
import { runKubectlSync } from '../../../framework/apiserver/kubectl.ts'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'
import { mention } from '../../../framework/mention.ts'
import { eventually } from '../../../framework/netns/poll.ts'
import { createUpstreamChart } from '../../../framework/take-over/take-over-fixture.ts'

const PLUGIN = join(import.meta.dirname, '../../../../bin/kubectl-metallb')
const NAMESPACE = 'metallb-system'
const directory = createScratchDirectory('revert-to-metallb')
const READY = { conditions: [{ type: 'Ready', status: 'True' }] }

let server: ApiServer
let revertArgs: readonly string[]
before(async () => {
  server = await startApiServer({ audit: false })
  helm('install', 'metallb', CHART_DIRECTORY, '--create-namespace')
  kubectl('wait', '--for=condition=Established', 'customresourcedefinitions', '--all')
  const values = join(directory, 'old-values.yaml')
  writeFileSync(values, 'null\n')
  const chart = createUpstreamChart({ server, directory }, '0.14.9')
  revertArgs = ['revert-to-metallb', 'metallb', chart, '-f', values, '--timeout', '1s']
  createPool('lan', { addresses: ['192.0.2.0/24'], retainFor: '24h' })
  const conditions = ['metallb.io/AddressAssigned', 'example.com/Other'].map((type) => {
    return { type, status: 'True', reason: 'Test', message: '', lastTransitionTime: '2026-12-01T12:00:00Z' }
  })
  for (const [index, name] of ['web', 'db'].entries()) {
    const service = { apiVersion: 'v1', kind: 'Service', metadata: { name } }
    const status = { conditions, loadBalancer: { ingress: [{ ip: `192.0.2.${index + 1}` }] } }
    create({ ...service, spec: { type: 'LoadBalancer', ports: [{ port: 80 }] } }, status)
  }
  create({ apiVersion: 'v1', kind: 'Secret', metadata: { name: 'metallb-bgp-passwords' } })
  createLayer2Status('l2-old', createSpeakerPod('old'))
})
after(async () => await server.stop())

function helm(...args: readonly string[]): string {
  return runHelm(['--kubeconfig', server.kubeconfig, '--namespace', NAMESPACE, ...args])
}

const kubectl = (...args: readonly string[]) => runKubectlSync(server, ['-n', NAMESPACE, ...args])

function getJson(kind: string, name: string) {
  return JSON.parse(kubectl('get', kind, name, '-o', 'json'))
}

function setStatus(kind: string, name: string, status: object): void {
  kubectl('patch', kind, name, '--subresource=status', '--type=merge', '-p', JSON.stringify({ status }))
}

/** Creates an object, sets its status, and returns an ownerReference to it. */
function create(object: object, status?: object): object {
  const file = join(directory, 'object.json')
  writeFileSync(file, JSON.stringify(object))
  const { apiVersion, kind, metadata } = JSON.parse(kubectl('create', '-f', file, '-o', 'json'))
  if (status) setStatus(kind, metadata.name, status)
  return { apiVersion, kind, name: metadata.name, uid: metadata.uid }
}

function createPool(name: string, spec: object): void {
  const metadata = { name, annotations: { 'metallb.io/replaces': 'lan' } }
  create({ apiVersion: 'metallb.io/v1beta1', kind: 'IPAddressPool', metadata, spec })
}

/** Creates a ready Pod on node-1 with the labels that the controller of a workload would give it. */
function createPod(name: string, kind: string, workloadName: string): object {
  const { metadata, spec } = getJson(kind, workloadName)
  const generation = getNestedString(metadata, 'annotations', 'deprecated.daemonset.template.generation')
  const labels = { ...spec.template.metadata.labels, 'pod-template-generation': generation }
  const ownerReferences = [{ apiVersion: 'apps/v1', kind, name: workloadName, uid: metadata.uid }]
  const containers = [{ name: 'main', image: 'none' }]
  const podSpec = { nodeName: 'node-1', serviceAccountName: workloadName, terminationGracePeriodSeconds: 0, containers }
  return create({ apiVersion: 'v1', kind: 'Pod', metadata: { name, labels, ownerReferences }, spec: podSpec }, READY)
}

function createSpeakerPod(name: string): object {
  return createPod(name, 'DaemonSet', 'metallb-speaker')
}

function createLayer2Status(name: string, owner: object): void {
  const object = {
    apiVersion: 'metallb.io/v1beta1',
    kind: 'ServiceL2Status',
    metadata: { name, ownerReferences: [owner] },
  }
  create(object, { node: 'node-1', serviceNamespace: NAMESPACE, serviceName: 'web' })
}

/** Runs the plugin. The environment points elsewhere, so Helm reaches the cluster only through the flag. */
function runPlugin(...args: readonly string[]) {
  const PATH = `${dirname(ensureHelmBinary())}:${process.env['PATH']}`
  const env = { ...process.env, PATH, KUBECONFIG: join(directory, 'none'), HELM_KUBECONTEXT: 'other' }
  return spawnSync(PLUGIN, ['--kubeconfig', server.kubeconfig, ...args], { env, encoding: 'utf8' })
}

test('revert-to-metallb refuses overlapping pools, lists the losses, and leaves the release alone', () => {
  createPool('office', { addresses: ['192.0.2.128/25'] })
  const { status, stdout, stderr } = runPlugin(...revertArgs, '--yes')
  assert.equal(status, 1, stderr)
  assert.match(stdout, mention('MetalLB 0.14.9', 'frr BGP mode', 'pool office overlaps', 'spec.retainFor is dropped'))
  assert.equal(JSON.parse(helm('history', 'metallb', '-o', 'json')).length, 1)
  kubectl('delete', 'ipaddresspool', 'office')
})

test("revert-to-metallb keeps the speakers until MetalLB's controller is ready, and status names the revert", () => {
  const { status, stderr } = runPlugin(...revertArgs, '--yes')
  assert.match(stderr, mention('timed out', "MetalLB's controller", 'runs on node-1'))
  assert.equal(status, 2)
  assert.equal(kubectl('get', 'pods', '-o', 'name'), 'pod/old\n')
  const report = runPlugin('status')
  assert.match(report.stderr, mention('revert to MetalLB', 'in progress', 'namespace metallb-system'))
  assert.equal(report.status, 2)
})

test('revert-to-metallb resumes, and stops at a node whose speaker does not return', () => {
  const observedGeneration = getJson('deployment', 'metallb-controller').metadata.generation
  setStatus('deployment', 'metallb-controller', {
    observedGeneration,
    replicas: 1,
    updatedReplicas: 1,
    readyReplicas: 1,
  })
  createPod('controller', 'Deployment', 'metallb-controller')
  const { status, stderr } = runPlugin(...revertArgs)
  assert.match(stderr, mention('timed out', 'node node-1', "MetalLB's speaker", 'not ready'))
  assert.equal(status, 2)
  assert.equal(kubectl('get', 'pods', '-o', 'name'), 'pod/controller\n')
})

test('revert-to-metallb finishes once the node announces, and its commands remove the leftovers', () => {
  createLayer2Status('l2-new', createSpeakerPod('new'))

  const { status, stdout, stderr } = runPlugin(...revertArgs, '--', '--description', 'back to MetalLB')

  assert.equal(status, 0, stderr)
  assert.match(stdout, mention('node-1', 'announces 1 Service', 'Layer 2'))
  assert.equal(JSON.parse(helm('history', 'metallb', '-o', 'json')).at(-1).description, 'back to MetalLB')
  const { metadata, spec } = getJson('daemonset', 'metallb-speaker')
  assert.equal(spec.updateStrategy.type, 'RollingUpdate')
  assert.equal(metadata.annotations['metallb.io/revert-to-metallb'], undefined)

  const env = { HOME: directory, PATH: `${dirname(server.kubectl)}:${process.env['PATH']}` }
  for (const command of stdout.match(/^ +kubectl .*/gm) ?? []) execFileSync('sh', ['-c', command], { env })
  assert.doesNotMatch(kubectl('get', 'crds,secrets', '-o', 'name'), /addressreservations|globalservices|bgp-passwords/)
  const types = kubectl('get', 'services', 'web', 'db', '-o', 'jsonpath={.items[*].status.conditions[*].type}')
  assert.equal(types, 'example.com/Other example.com/Other')
  assert.equal(kubectl('get', 'ipaddresspools', '-o', 'name'), 'ipaddresspool.metallb.io/lan\n')
})

test('the stand-in for MetalLB 0.16 takes the Lease from our controller, but lets it write its ConfigurationState', () => {
  helm('upgrade', 'metallb', createUpstreamChart({ server, directory }, '0.16.1'), '--reset-values')
  const account = `--as=system:serviceaccount:${NAMESPACE}:metallb-controller`
  assert.throws(() => kubectl('auth', 'can-i', account, 'update', 'leases/metallb-controller'), { stdout: /^no/ })
  assert.equal(
    kubectl('auth', 'can-i', account, 'patch', 'configurationstates.metallb.io', '--subresource=status'),
    'yes\n',
  )
})

test("probeFrrWebhook stores nothing, and fails while the API server cannot call frr-k8s's webhook", async (t) => {
  const { api } = connect({ kubeconfig: server.kubeconfig }, {})
  t.after(() => api.close())
  const target = parseTarget(getJson('daemonset', 'metallb-speaker'), '0.16.2')
  const probe = () => probeFrrWebhook({ api, namespace: NAMESPACE }, target)

  await eventually(async () => assert.equal(await probe(), null))
  assert.equal(kubectl('get', 'frrconfigurations', '-o', 'name'), '')

  // The stand-in exempts MetalLB's objects from its webhook.
  kubectl('delete', 'service', 'frr-k8s-webhook-service')
  const patch = JSON.stringify([{ op: 'remove', path: '/webhooks/0/matchConditions' }])
  kubectl(
    'patch',
    'validatingwebhookconfiguration',
    'frr-k8s-validating-webhook-configuration',
    '--type=json',
    '-p',
    patch,
  )

  await eventually(() => assert.rejects(probe(), (thrown) => hasKubeErrorCode(thrown, 'unavailable')))
})
