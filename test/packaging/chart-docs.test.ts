// SPDX-License-Identifier: Apache-2.0
/** Tests the documentation's Helm commands, values and GitOps settings that need no cluster. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { parseAllDocuments } from 'yaml'
import { CHART_DIRECTORY, ensureHelmBinary, renderChart } from '../../tools/generate/render-chart.ts'
import { packChart, renderRepositoryIndex } from '../../tools/release/chart-package.ts'
import { parseCodeBlocks } from '../framework/markdown-blocks.ts'
import { run } from '../framework/netns/run-command.ts'

test('helm repo add, update and template work with the released chart repository', async (t) => {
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

test('the Flux example waits as long as the upgrade guide, and follows each commit', () => {
  const objects = parseAllDocuments(read('examples/helm/flux.yaml'))
  const release = objects.find((object) => object.get('kind') === 'HelmRelease') ?? assert.fail()
  const [, timeout] = /--wait --timeout (\S+)/.exec(read('docs/guides/upgrade.md')) ?? assert.fail()

  assert.equal(release.getIn(['spec', 'timeout']), timeout)
  assert.equal(release.getIn(['spec', 'chart', 'spec', 'reconcileStrategy']), 'Revision')
})

const MIGRATION_GUIDE = 'docs/guides/migrate-from-metallb.md'
// No test runs Flux, and ../matrix/argo-cd/ can take only the commands from the guides, and not these settings.
const GITOPS_SETTINGS = [
  { page: MIGRATION_GUIDE, heading: 'With Argo CD', settings: ['prune: false'] },
  {
    page: MIGRATION_GUIDE,
    heading: 'With Flux',
    settings: ['releaseName', 'targetNamespace', 'storageNamespace', 'driftDetection'],
  },
  {
    page: 'docs/guides/revert-to-metallb.md',
    heading: 'Roll back with Argo CD or Flux',
    settings: ['speaker.updateStrategy.type', 'OnDelete', 'upgrade.disableWait'],
  },
]
for (const { page, heading, settings } of GITOPS_SETTINGS) {
  test(`${page} names the settings that protect pools and routes under "${heading}"`, () => {
    const sections = read(page).split(/^#+ /m)
    const section = sections.find((text) => text.startsWith(`${heading}\n`))
    for (const setting of settings) assert.ok(section?.includes(`\`${setting}\``), `${setting} is missing`)
  })
}

test("the values of the monitoring guide label all ServiceMonitors, including the fleet's", () => {
  const values = parseCodeBlocks(read('docs/guides/monitoring.md'))[0]?.text ?? ''
  const text = renderChart(values, '--set', 'fleet.enabled=true,fleet.cluster=a,controlPlane.monitorStaticPods=true')
  const monitors = parseAllDocuments(text).filter((document) => document.get('kind') === 'ServiceMonitor')
  const labels = monitors.map((monitor) => monitor.getIn(['metadata', 'labels', 'release']))
  assert.deepEqual(labels, Array(4).fill('kube-prometheus-stack'))
})
