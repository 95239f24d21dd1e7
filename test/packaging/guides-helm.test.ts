// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the Helm steps of third-party MetalLB guides that need no cluster. ../e2e/chart.long.test.ts installs the
 * chart with the same values. The numbers in titles are those of the guide blocks (see test/README.md).
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { parseAllDocuments } from 'yaml'
import { getNestedString } from '../../src/lib/unstructured.ts'
import { CHART_DIRECTORY, ensureHelmBinary, renderChart } from '../../tools/generate/render-chart.ts'
import { packChart, renderRepositoryIndex } from '../../tools/release/chart-package.ts'
import { parseCodeBlocks } from '../framework/markdown-blocks.ts'
import { run } from '../framework/netns/run-command.ts'
import { readGuideBlock } from '../integration/apiserver/guides/guide-text.ts'

test('0.1, 2.2, 4.4: helm repo add, update and template work with the released chart repository', async (t) => {
  const chart = packChart(CHART_DIRECTORY, 'registry.example.org', [])
  const index = renderRepositoryIndex(chart, 'metallb.tgz', '2026-01-01T00:00:00Z')
  const server = createServer(({ url }, response) => response.end(url === '/index.yaml' ? index : chart.content))
  const home = mkdtempSync(join(tmpdir(), 'metallb-helm-'))
  t.after(() => {
    server.close()
    rmSync(home, { recursive: true })
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const address = server.address()
  assert.ok(typeof address === 'object' && address)
  const helm = (...args: string[]) => run(['env', `HOME=${home}`, ensureHelmBinary(), ...args])
  await helm('repo', 'add', 'metallb', `http://127.0.0.1:${address.port}`)
  await helm('repo', 'update')
  assert.match(
    await helm('template', 'metallb', 'metallb/metallb'),
    /image: registry.example.org\/metallb-ts\/speaker:/,
  )
})

// chart.test.ts renders the chart with the values of these examples.
const read = (path: string) => readFileSync(join(import.meta.dirname, '../..', path), 'utf8')

for (const example of ['examples/helm/argo-cd.yaml', 'examples/helm/flux.yaml']) {
  test(`docs/guides/gitops.md shows the objects of ${example}`, () => {
    const objects = read(example).replace(/^(?:#.*\n)+/, '')
    assert.ok(read('docs/guides/gitops.md').includes(objects), `copy ${example} into the guide`)
  })
}

// No test runs Flux, and ../matrix/argo-cd/ can take only the commands from the tutorial, and not these settings.
const GITOPS_SETTINGS = [
  { heading: 'With Argo CD', settings: ['prune: false'] },
  { heading: 'With Flux', settings: ['releaseName', 'targetNamespace', 'storageNamespace', 'driftDetection'] },
  {
    heading: 'Roll back with Argo CD or Flux',
    settings: ['speaker.updateStrategy.type', 'OnDelete', 'upgrade.disableWait'],
  },
]
for (const { heading, settings } of GITOPS_SETTINGS) {
  test(`the migration tutorial names the settings that protect pools and routes under "${heading}"`, () => {
    const sections = read('docs/tutorials/migrate-from-metallb.md').split(/^#+ /m)
    const section = sections.find((text) => text.startsWith(`${heading}\n`))
    for (const setting of settings) assert.ok(section?.includes(`\`${setting}\``), `${setting} is missing`)
  })
}

const SCRAPED = 'prometheus: {scrapeAnnotations: true, metricsPort: 7472}'
const MONITOR = { metadata: { namespace: 'monitoring', labels: { 'app.kubernetes.io/name': 'metallb' } } }
const HTTP = { spec: { endpoints: [{ port: 'metrics', scheme: 'http', interval: '30s' }] } }

const RENDERED: Readonly<{ title: string; values: string; objects: Record<string, object>; notices: string[] }>[] = [
  {
    title: '0.2, 0.3, 0.4: the chart renders the objects that the guides name, without an FRR container',
    values: `speaker: {frr: {enabled: true}}\n${SCRAPED}`,
    objects: {
      'Deployment metallb-controller': { spec: buildPodTemplate({ containers: [{ name: 'controller' }] }) },
      'DaemonSet metallb-speaker': {
        spec: buildPodTemplate({ containers: [{ name: 'speaker' }] }, { 'prometheus.io/port': '7472' }),
      },
    },
    notices: ['speaker.frr has no effect'],
  },
  {
    title: "1.21: the chart applies the guide's resource limits to the controller and the speaker",
    values: 'controller: {resources: {limits: {cpu: 200m}}}\nspeaker: {resources: {limits: {cpu: 300m}}}',
    objects: {
      'Deployment metallb-controller': {
        spec: buildPodTemplate({ containers: [{ resources: { limits: { cpu: '200m' } } }] }),
      },
      'DaemonSet metallb-speaker': {
        spec: buildPodTemplate({ containers: [{ resources: { limits: { cpu: '300m' } } }] }),
      },
    },
    notices: [],
  },
  {
    title: '4.3: the chart accepts legacy value names and prints notices for values without effect',
    values: readGuideBlock('4.3-values.yaml'),
    objects: {
      'Deployment metallb-controller': {
        spec: {
          replicas: 2,
          ...buildPodTemplate({ nodeSelector: { 'node-role.kubernetes.io/control-plane': 'true' } }),
        },
      },
      'DaemonSet metallb-speaker': {
        spec: buildPodTemplate({
          nodeSelector: { 'node-role.kubernetes.io/worker': 'true' },
          securityContext: { runAsNonRoot: true, runAsUser: 65_534 },
          containers: [{ name: 'speaker', securityContext: { runAsUser: 0 } }],
          volumes: [{ name: 'memberlist', secret: { secretName: 'memberlist' } }],
        }),
      },
      'NetworkPolicy metallb-controller': {},
      'ServiceMonitor metallb-controller': { ...MONITOR, ...HTTP },
      'ServiceMonitor metallb-speaker': { ...MONITOR, ...HTTP },
    },
    notices: [
      'speaker.frr has no effect',
      'speaker.securityContext.runAsUser has no effect',
      'speaker.image has no effect',
    ],
  },
]
for (const { title, values, objects, notices } of RENDERED) {
  test(title, () => {
    const text = renderChart(values)
    const found = parseAllDocuments(text).map((document): unknown => document.toJS())
    for (const [name, expected] of Object.entries(objects)) {
      const object = found.find(
        (each) => `${getNestedString(each, 'kind')} ${getNestedString(each, 'metadata', 'name')}` === name,
      )
      assert.partialDeepStrictEqual(object, expected)
    }
    assert.doesNotMatch(text, /name: frr/)
    for (const notice of notices) assert.ok(text.includes(`# ${notice}`), notice)
  })
}

function buildPodTemplate(spec: object, annotations = {}): object {
  return { template: { metadata: { annotations }, spec } }
}

test("the values of the monitoring guide label all ServiceMonitors, including the fleet's", () => {
  const values = parseCodeBlocks(read('docs/guides/monitoring.md'))[0]?.text ?? ''
  const text = renderChart(values, '--set', 'fleet.enabled=true,fleet.cluster=a,controlPlane.monitorStaticPods=true')
  const monitors = parseAllDocuments(text).filter((document) => document.get('kind') === 'ServiceMonitor')
  const labels = monitors.map((monitor) => monitor.getIn(['metadata', 'labels', 'release']))
  assert.deepEqual(labels, Array(4).fill('kube-prometheus-stack'))
})
