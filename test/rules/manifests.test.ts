// SPDX-License-Identifier: Apache-2.0
/** Checks deploy/manifests as a user applies it: complete, ordered by dependency, and of a single version. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parse, parseAllDocuments } from 'yaml'
import { read } from './tree.ts'

type Labels = Readonly<Record<string, string>>
type Container = Readonly<{ name: string; image: string; ports: { name: string; containerPort: number }[] }>
type Workload = Readonly<{
  selector: { matchLabels: Labels }
  template: { metadata: { labels: Labels; annotations: Labels }; spec: { containers: Container[] } }
}>
type Applied = Readonly<{
  kind: string
  metadata: { name: string; namespace?: string; labels?: Labels }
  spec: Workload & { ports?: { name: string; port: number }[] }
}>

const objects = parseAllDocuments(read('deploy/manifests/metallb-native.yaml')).map(
  (document): Applied => document.toJS(),
)
const of = (kind: string, name: string) => {
  const found = objects.find((object) => object.kind === kind && object.metadata.name === name)
  assert.ok(found, `${kind} ${name}`)
  return found
}

const first = (kind: string) => objects.findIndex((object) => object.kind === kind)
const last = (kind: string) => objects.findLastIndex((object) => object.kind === kind)

test('metallb-native.yaml lists the Namespace first, and CRDs, RBAC and ConfigMaps before the workloads', () => {
  assert.equal(first('Namespace'), 0)
  for (const needed of [
    'CustomResourceDefinition',
    'ServiceAccount',
    'ClusterRoleBinding',
    'RoleBinding',
    'ConfigMap',
  ]) {
    assert.ok(last(needed) > 0 && last(needed) < Math.min(first('Deployment'), first('DaemonSet')), needed)
  }
})

test('the Helm chart has the version of package.json', () => {
  const { version }: { version: string } = JSON.parse(read('package.json'))
  const chart: { version: string; appVersion: string } = parse(read('deploy/helm/metallb/Chart.yaml'))
  assert.deepEqual([chart.version, chart.appVersion], [version, `v${version}`])
})

const WORKLOADS: [kind: string, component: string][] = [
  ['Deployment', 'controller'],
  ['DaemonSet', 'speaker'],
]
for (const [kind, component] of WORKLOADS) {
  test(`${kind} ${component} has both the manifest and the Helm labels, and uses MetalLB's selector`, () => {
    const { spec, metadata } = of(kind, component)
    const selected = { app: 'metallb', component }
    const both = { ...selected, 'app.kubernetes.io/name': 'metallb', 'app.kubernetes.io/component': component }
    assert.deepEqual([metadata.labels, spec.template.metadata.labels], [both, both])
    assert.deepEqual(spec.selector.matchLabels, selected)
    assert.deepEqual(spec.template.metadata.annotations, {
      'kubectl.kubernetes.io/default-container': component,
      'prometheus.io/scrape': 'true',
      'prometheus.io/port': '7472',
    })
  })

  test(`${kind} ${component} uses the image tag of the current version`, () => {
    const { version }: { version: string } = JSON.parse(read('package.json'))
    const [container] = of(kind, component).spec.template.spec.containers
    assert.deepEqual([container?.name, container?.image.split(':')[1]], [component, `v${version}`])
  })

  test(`Service ${component} exposes the metrics ports of its container`, () => {
    const ports = of('Service', component).spec.ports?.map(({ name, port }) => [name, port])
    assert.deepEqual(ports, [
      ['metricshttps', 9120],
      ['monitoring', 7472],
    ])
    const [container] = of(kind, component).spec.template.spec.containers
    assert.deepEqual(
      container?.ports.slice(0, 2).map(({ name, containerPort }) => [name, containerPort]),
      ports,
    )
  })
}
