// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the Helm chart against a real API server without Pods: values written for MetalLB's chart, the release
 * notes, the rollback to MetalLB's chart, and a complete installation and removal (install-and-uninstall-suite.ts).
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { parse, parseAllDocuments } from 'yaml'
import { asRecord, getNestedField } from '../../../../src/lib/unstructured.ts'
import { VERSION } from '../../../../src/lib/version.ts'
import { CHART_DIRECTORY, ensureHelmBinary, renderChart, runHelm } from '../../../../tools/generate/render-chart.ts'
import type { Manifest } from '../../../framework/apiserver/api-client.ts'
import { type ApiServer, startApiServer } from '../../../framework/apiserver/api-server.ts'
import { runKubectlSync } from '../../../framework/apiserver/kubectl.ts'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'
import { mention } from '../../../framework/mention.ts'
import { renderParentChart } from '../../../framework/parent-chart.ts'
import { createUpstreamChart, revertToMetallb } from '../../../framework/take-over/take-over-fixture.ts'
import { enforcePodSecurityByDefault, registerInstallAndUninstallTests } from './install-and-uninstall-suite.ts'

type ValuesCase = Readonly<{ name: string; values: object; parent?: true; noticed?: readonly string[] }>
const VALUES_CASES: readonly ValuesCase[] = parse(
  readFileSync(join(import.meta.dirname, 'metallb-values-cases.yaml'), 'utf8'),
)

let server: ApiServer
before(async () => {
  server = await startApiServer({ audit: false, flags: enforcePodSecurityByDefault() })
  runKubectlSync(server, ['create', 'namespace', 'metallb-system'])
  runKubectlSync(server, ['label', 'namespace', 'metallb-system', 'pod-security.kubernetes.io/enforce=privileged'])
  apply(['ServiceMonitor', 'PodMonitor', 'PrometheusRule'].map(buildOperatorCrd))
  runKubectlSync(server, ['wait', '--for=condition=Established', 'customresourcedefinitions', '--all'])
})
after(async () => await server.stop())

/** Uses server-side apply, as Helm 4 does. The API server then rejects unknown fields. */
function apply(items: readonly object[], ...flags: readonly string[]): void {
  const list = JSON.stringify({ apiVersion: 'v1', kind: 'List', items })
  runKubectlSync(server, ['apply', '--server-side', '--filename=-', ...flags], list)
}

/** Builds a schemaless CRD for a kind of the Prometheus operator. */
function buildOperatorCrd(kind: string): object {
  const [group, plural] = ['monitoring.coreos.com', `${kind.toLowerCase()}s`]
  const schema = { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } }
  const versions = [{ name: 'v1', served: true, storage: true, schema }]
  const spec = { group, scope: 'Namespaced', names: { kind, plural }, versions }
  const metadata = { name: `${plural}.${group}` }
  return { apiVersion: 'apiextensions.k8s.io/v1', kind: 'CustomResourceDefinition', metadata, spec }
}

/**
 * Returns the Pod of a workload, if it has a template. Some validation, such as that of host ports, applies only to
 * Pods.
 */
function buildWorkloadPods({ metadata, spec }: Manifest): object[] {
  const template = getNestedField(spec, 'template')
  return template ? [{ ...asRecord(template), apiVersion: 'v1', kind: 'Pod', metadata }] : []
}

for (const { name, values, parent, noticed = [] } of VALUES_CASES) {
  test(`the chart renders valid objects from values with ${name}`, () => {
    const text = parent ? renderParentChart(JSON.stringify({ metallb: values })) : renderChart(JSON.stringify(values))
    const notices = [...text.matchAll(/^# (\S+) (?:has no effect|works)\b/gim)].map(([, key = '']) => key)
    assert.deepEqual(notices.toSorted(), noticed)
    const images = new Set(text.match(new RegExp(`(?<=^ +image: )[^:]+(?=:v${RegExp.escape(VERSION)})`, 'gm')))
    assert.deepEqual(images, new Set(['localhost/metallb-ts/controller', 'localhost/metallb-ts/speaker']))
    // Skip the CRDs. No value changes them, and the next test installs them.
    const documents = text.split(/^---$/m).filter((one) => !/^kind: CustomResourceDefinition$/m.test(one))
    const objects = parseAllDocuments(documents.join('---')).flatMap((document): Manifest[] => document.toJS() ?? [])
    apply([...objects, ...objects.flatMap(buildWorkloadPods)], '--dry-run=server')
  })
}

/** Runs Helm and returns the NOTES section of its output. */
function runHelmForNotes(...args: readonly string[]): string {
  const output = runHelm(['--kubeconfig', server.kubeconfig, '--namespace', 'metallb-system', ...args])
  return output.split(/^NOTES:$/m)[1]?.trim() ?? ''
}

const buildQuota = (hard: object) => ({ kind: 'ResourceQuota', spec: { hard } })
const buildLimitRange = (limit: object) => ({ kind: 'LimitRange', spec: { limits: [limit] } })
const CPU_QUOTA = buildQuota({ cpu: '1' })
const RESOURCE_POLICY_CASES = [
  { policy: CPU_QUOTA, hasAgent: false },
  { policy: buildQuota({ 'limits.memory': '1Gi' }), hasAgent: false },
  { policy: buildQuota({ pods: '9', 'requests.example.org/gpu-memory': '1' }), hasAgent: true },
  { policy: buildQuota({}), hasAgent: true },
  { policy: buildLimitRange({ type: 'Container', min: { memory: '64Mi' } }), hasAgent: false },
  { policy: buildLimitRange({ type: 'Pod', maxLimitRequestRatio: { cpu: '2' } }), hasAgent: false },
  { policy: buildLimitRange({ type: 'PersistentVolumeClaim', max: { storage: '1Gi' } }), hasAgent: true },
  { policy: CPU_QUOTA, value: 'rbac.create=false', hasAgent: true },
  { policy: CPU_QUOTA, value: 'speaker.ping=true', hasAgent: true },
  { policy: CPU_QUOTA, value: 'speaker.connectionRetry=true', hasAgent: true },
  { policy: CPU_QUOTA, value: 'speaker.connectionForwarding=true', hasAgent: true },
]
for (const { policy, value = 'speaker.connectionForwarding=auto', hasAgent } of RESOURCE_POLICY_CASES) {
  test(`Helm ${hasAgent ? 'adds' : 'omits'} the nftables agent with ${value} and ${JSON.stringify(policy)}`, (t) => {
    const scope = ['--namespace', 'metallb-system']
    apply([{ apiVersion: 'v1', metadata: { name: 'budget' }, ...policy }], ...scope)
    t.after(() => runKubectlSync(server, ['delete', policy.kind, 'budget', ...scope]))
    const install = ['install', 'metallb', CHART_DIRECTORY, '--dry-run=server', '--set', value]
    const [manifest = '', notes = ''] = runHelm(['--kubeconfig', server.kubeconfig, ...scope, ...install]).split(
      /^NOTES:$/m,
    )
    for (const text of ['- name: nftables-agent', '- --connection-forwarding', '- --connection-retry']) {
      assert.equal(manifest.includes(text), hasAgent, text)
    }
    assert.equal(notes.includes(`(${policy.kind} budget)`), !hasAgent)
  })
}

const LOW_DEFAULT = { type: 'Container', default: { memory: '64Mi' } }
const CPU_MINIMUM = { type: 'Container', min: { cpu: '60m' } }
const MORE_CONTAINERS =
  'speaker.ping=true,controlPlane.enabled=true,controlPlane.secretName=vip,controlPlane.address=192.0.2.9,controlPlane.peers={192.0.2.1}'
for (const { limit, values = 'rbac.create=true', requests } of [
  { limit: LOW_DEFAULT, requests: [] },
  { limit: LOW_DEFAULT, values: 'speaker.connectionForwarding=false', requests: [] },
  { limit: LOW_DEFAULT, values: 'controller.resources.requests.memory=48Mi', requests: ['48Mi'] },
  { limit: CPU_MINIMUM, values: MORE_CONTAINERS, requests: [] },
  { limit: { type: 'Container', max: { 'ephemeral-storage': '1Gi' } }, requests: ['32Mi', '96Mi', '96Mi'] },
]) {
  test(`Helm renders Pods that the LimitRange ${JSON.stringify(limit)} admits with ${values}`, (t) => {
    const scope = ['--namespace', 'metallb-system']
    apply([{ apiVersion: 'v1', metadata: { name: 'budget' }, ...buildLimitRange(limit) }], ...scope)
    t.after(() => runKubectlSync(server, ['delete', 'LimitRange', 'budget', ...scope]))
    const template = ['template', 'metallb', CHART_DIRECTORY, '--dry-run=server', `--set=crds.enabled=false,${values}`]
    const text = runHelm(['--kubeconfig', server.kubeconfig, ...scope, ...template])
    const objects = parseAllDocuments(text).flatMap((document): Manifest[] => document.toJS() ?? [])
    apply(objects.flatMap(buildWorkloadPods), '--dry-run=server')
    assert.deepEqual((text.match(/(?<=^ +memory: ).*/gm) ?? []).toSorted(), requests)
  })
}

test('the Helm notes suggest a pool only if none exists, and warn when metrics switch to HTTPS', () => {
  const plain = ['--set', 'prometheus.metricsPort=7472,image.registry=registry.example.org']
  assert.match(runHelmForNotes('install', 'metallb', CHART_DIRECTORY, ...plain), /kind: IPAddressPool/)

  const output = runHelmForNotes('upgrade', 'metallb', CHART_DIRECTORY, '--dry-run=server', '--reset-values')
  assert.match(output, mention('HTTPS', '--set prometheus.metricsPort=7472'))
  assert.doesNotMatch(output, /IPAddressPool/)
  assert.match(output, /image\.registry=.*^helm get values metallb -n metallb-system --revision \d+$/ms)

  const metadata = { name: 'lan', namespace: 'metallb-system' }
  apply([{ apiVersion: 'metallb.io/v1beta1', kind: 'IPAddressPool', metadata, spec: { addresses: ['192.0.2.0/24'] } }])
  const notes = runHelmForNotes('install', 'metallb', CHART_DIRECTORY, '--dry-run=server', ...plain)
  assert.match(notes, mention('installed', 'namespace metallb-system', 'your values', 'plain HTTP'))
  assert.equal(notes.split(/\n\s*/).length, 3, `the notes say nothing else:\n${notes}`)
})

test('the plugin reverts to the MetalLB 0.14 chart, which sets a caBundle field that a controller manages', async () => {
  const admin = { server, directory: createScratchDirectory('revert-to-metallb') }
  const caBundle = readFileSync(server.caFile, 'base64')
  const patch = JSON.stringify({ spec: { conversion: { webhook: { clientConfig: { caBundle } } } } })
  runKubectlSync(server, [
    'patch',
    'crd',
    'bgppeers.metallb.io',
    '--field-manager=MetalLB',
    '--type=merge',
    '--patch',
    patch,
  ])
  assert.throws(
    () => runHelmForNotes('upgrade', 'metallb', createUpstreamChart(admin, '0.14.9')),
    /conflict with "MetalLB".*caBundle/s,
  )

  // After a failed upgrade, the plugin asks for an upgrade to our chart.
  await assert.rejects(revertToMetallb(admin, ensureHelmBinary(), '0.14.9'), mention('has failed', 'metallb-ts'))
  runHelmForNotes('upgrade', 'metallb', CHART_DIRECTORY)
  await revertToMetallb(admin, ensureHelmBinary(), '0.14.9')

  const getArgs = ['--namespace', 'metallb-system', 'get']
  assert.equal(runKubectlSync(server, [...getArgs, 'poddisruptionbudgets', '-o', 'name']), '')
  const strategy = runKubectlSync(server, [
    ...getArgs,
    'daemonset',
    'metallb-speaker',
    '-o',
    'jsonpath={.spec.updateStrategy.type}',
  ])
  assert.equal(strategy, 'RollingUpdate')
  assert.match(runKubectlSync(server, [...getArgs, 'ipaddresspools', '-o', 'name']), /\/lan$/m)
})

registerInstallAndUninstallTests(() => server)
