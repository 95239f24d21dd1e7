// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the Helm chart against a real API server without Pods: published values files for MetalLB's chart, the release
 * notes, and the rollback to MetalLB's chart.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { parse, parseAllDocuments } from 'yaml'
import type { Manifest } from '../../lab/cluster/api-client.ts'
import { type ApiServer, startApiServer } from '../../lab/cluster/api-server.ts'
import { scratchDirectory } from '../../lab/cluster/scratch.ts'
import { fieldAt, fieldsOf } from '../../src/lib/unchecked.ts'
import { CHART, helm, helmProgram, render } from '../../tools/chart.ts'
import { renderParent } from '../build/parent-chart.ts'
import { handBack, oldChart } from '../cluster-whole/take-over-scene.ts'

type File = Readonly<{ source: string; values: object; parent?: true; noticed?: readonly string[] }>
const { files }: { files: readonly File[] } = parse(
  readFileSync(join(import.meta.dirname, 'public-values.yaml'), 'utf8'),
  { merge: true, maxAliasCount: -1 },
)

let server: ApiServer
before(async () => {
  server = await startApiServer({ audit: false })
  kubectl(['create', 'namespace', 'metallb-system'])
  apply(['ServiceMonitor', 'PodMonitor', 'PrometheusRule'].map(operatorDefinition))
  kubectl(['wait', '--for=condition=Established', 'customresourcedefinitions', '--all'])
})
after(async () => await server.stop())

function kubectl(args: readonly string[], input = ''): string {
  return execFileSync(server.kubectl, ['--kubeconfig', server.kubeconfig, ...args], { input, encoding: 'utf8' })
}

/** Uses server-side apply, as Helm 4 does. The API server then rejects unknown fields. */
function apply(items: readonly object[], ...flags: readonly string[]): void {
  const list = JSON.stringify({ apiVersion: 'v1', kind: 'List', items })
  kubectl(['apply', '--server-side', '--filename=-', ...flags], list)
}

/** Builds a schemaless CRD for a kind of the Prometheus operator. */
function operatorDefinition(kind: string): object {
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
function podsOf({ metadata, spec }: Manifest): object[] {
  const template = fieldAt(spec, 'template')
  return template ? [{ ...fieldsOf(template), apiVersion: 'v1', kind: 'Pod', metadata }] : []
}

for (const { source, values, parent, noticed = [] } of files) {
  test(source, () => {
    const text = parent ? renderParent(JSON.stringify({ metallb: values })) : render(JSON.stringify(values))
    const notices = [...text.matchAll(/^# (\S+) (?:has no effect|works;)/gm)].map(([, key = '']) => key)
    assert.deepEqual(notices.toSorted(), noticed)
    const images = new Set(text.match(/(?<=^ +image: )[^:]+(?=:v0\.1\.)/gm))
    assert.deepEqual(images, new Set(['localhost/metallb-ts/controller', 'localhost/metallb-ts/speaker']))
    // Skip the CRDs. No value changes them, and the next test installs them.
    const documents = text.split(/^---$/m).filter((one) => !/^kind: CustomResourceDefinition$/m.test(one))
    const objects = parseAllDocuments(documents.join('---')).flatMap((document): Manifest[] => document.toJS() ?? [])
    apply([...objects, ...objects.flatMap(podsOf)], '--dry-run=server')
  })
}

/** Runs Helm and returns the NOTES section of its output. */
function release(...args: readonly string[]): string {
  const said = helm(['--kubeconfig', server.kubeconfig, '--namespace', 'metallb-system', ...args])
  return said.split(/^NOTES:$/m)[1]?.trim() ?? ''
}

const INSTALLED = /^metallb \S+ is installed in the namespace metallb-system\.$/

test('the Helm notes suggest a pool only if none exists, and warn when metrics switch to HTTPS', () => {
  const plain = ['--set', 'prometheus.metricsPort=7472']
  assert.match(release('install', 'metallb', CHART, ...plain), /kind: IPAddressPool/)
  const said = release('upgrade', 'metallb', CHART, '--dry-run=server', '--reset-values')
  assert.match(said, /upgrade with --set prometheus\.metricsPort=7472/)
  assert.doesNotMatch(said, /IPAddressPool/)
  const metadata = { name: 'lan', namespace: 'metallb-system' }
  apply([{ apiVersion: 'metallb.io/v1beta1', kind: 'IPAddressPool', metadata, spec: { addresses: ['192.0.2.0/24'] } }])
  assert.match(release('install', 'metallb', CHART, '--dry-run=server', ...plain), INSTALLED)
})

test('the plugin reverts to the MetalLB 0.14 chart, which sets a caBundle field that a controller manages', async () => {
  const admin = { server, directory: scratchDirectory('hand-back') }
  const caBundle = readFileSync(server.caFile, 'base64')
  const patch = JSON.stringify({ spec: { conversion: { webhook: { clientConfig: { caBundle } } } } })
  kubectl(['patch', 'crd', 'bgppeers.metallb.io', '--field-manager=MetalLB', '--type=merge', '--patch', patch])
  assert.throws(() => release('upgrade', 'metallb', oldChart(admin, '0.14.9')), /conflict with "MetalLB".*caBundle/s)
  await handBack(admin, helmProgram(), '0.14.9')
  const ours = ['--namespace', 'metallb-system', 'get']
  assert.equal(kubectl([...ours, 'poddisruptionbudgets', '-o', 'name']), '')
  const strategy = kubectl([...ours, 'daemonset', 'metallb-speaker', '-o', 'jsonpath={.spec.updateStrategy.type}'])
  assert.equal(strategy, 'RollingUpdate')
  assert.match(kubectl([...ours, 'ipaddresspools', '-o', 'name']), /\/lan$/m)
})
