// SPDX-License-Identifier: Apache-2.0
/** Checks deploy/manifests as a user applies it: complete, ordered by dependency, and of a single version. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parse, parseAllDocuments } from 'yaml'
import { readRepoFile } from '../framework/repo-files.ts'

type Labels = Readonly<Record<string, string>>
type Container = Readonly<{ name: string; image: string; ports: { name: string; containerPort: number }[] }>
type Workload = Readonly<{
  selector: { matchLabels: Labels }
  template: { metadata: { labels: Labels; annotations: Labels }; spec: { containers: Container[] } }
}>
type ManifestObject = Readonly<{
  kind: string
  metadata: { name: string; namespace?: string; labels?: Labels }
  spec: Workload & { ports?: { name: string; port: number }[] }
}>

const objects = parseAllDocuments(readRepoFile('deploy/manifests/metallb-native.yaml')).map(
  (document): ManifestObject => document.toJS(),
)
const getObject = (kind: string, name: string) => {
  const found = objects.find((object) => object.kind === kind && object.metadata.name === name)
  assert.ok(found, `${kind} ${name}`)
  return found
}

const findFirstIndex = (kind: string) => objects.findIndex((object) => object.kind === kind)
const findLastIndex = (kind: string) => objects.findLastIndex((object) => object.kind === kind)

test('metallb-native.yaml lists the Namespace first, and CRDs, RBAC and ConfigMaps before the workloads', () => {
  assert.equal(findFirstIndex('Namespace'), 0)
  for (const prerequisite of [
    'CustomResourceDefinition',
    'ServiceAccount',
    'ClusterRoleBinding',
    'RoleBinding',
    'ConfigMap',
  ]) {
    assert.ok(
      findLastIndex(prerequisite) > 0 &&
        findLastIndex(prerequisite) < Math.min(findFirstIndex('Deployment'), findFirstIndex('DaemonSet')),
      prerequisite,
    )
  }
})

test('the Helm chart has the version of package.json', () => {
  const { version }: { version: string } = JSON.parse(readRepoFile('package.json'))
  const chart: { version: string; appVersion: string } = parse(readRepoFile('deploy/helm/metallb/Chart.yaml'))
  assert.deepEqual([chart.version, chart.appVersion], [version, `v${version}`])
})

const WORKLOADS: Readonly<{ kind: string; component: string }>[] = [
  { kind: 'Deployment', component: 'controller' },
  { kind: 'DaemonSet', component: 'speaker' },
]
for (const { kind, component } of WORKLOADS) {
  test(`${kind} ${component} has both the manifest and the Helm labels, and uses MetalLB's selector`, () => {
    const { spec, metadata } = getObject(kind, component)
    const selected = { app: 'metallb', component }
    const allLabels = { ...selected, 'app.kubernetes.io/name': 'metallb', 'app.kubernetes.io/component': component }
    assert.deepEqual([metadata.labels, spec.template.metadata.labels], [allLabels, allLabels])
    assert.deepEqual(spec.selector.matchLabels, selected)
    assert.deepEqual(spec.template.metadata.annotations, {
      'kubectl.kubernetes.io/default-container': component,
      'prometheus.io/scrape': 'true',
      'prometheus.io/port': '7472',
    })
  })

  test(`${kind} ${component} uses the image tag of the current version`, () => {
    const { version }: { version: string } = JSON.parse(readRepoFile('package.json'))
    const [container] = getObject(kind, component).spec.template.spec.containers
    assert.deepEqual([container?.name, container?.image.split(':')[1]], [component, `v${version}`])
  })

  test(`Service ${component} exposes the metrics ports of its container`, () => {
    const ports = getObject('Service', component).spec.ports?.map(({ name, port }) => [name, port])
    assert.deepEqual(ports, [
      ['metricshttps', 9120],
      ['monitoring', 7472],
    ])
    const [container] = getObject(kind, component).spec.template.spec.containers
    assert.deepEqual(
      container?.ports.slice(0, 2).map(({ name, containerPort }) => [name, containerPort]),
      ports,
    )
  })
}
