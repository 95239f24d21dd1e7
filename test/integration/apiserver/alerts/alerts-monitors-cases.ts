// SPDX-License-Identifier: Apache-2.0
/** Tests which targets Prometheus scrapes with the ServiceMonitors and scrape configurations of the guides. */
import { suite, test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { renderChart } from '../../../../tools/generate/render-chart.ts'
import { readInstallManifests } from '../../../framework/apiserver/apply-manifests.ts'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'
import { pollUntil, SLOW_POLLING } from '../../../framework/netns/poll.ts'
import { startPrometheus } from '../../../framework/netns/prometheus.ts'
import { buildScrapeConfigs } from '../../../framework/netns/service-monitors.ts'
import { readGuideBlock, replaceOrFail } from '../guides/guide-text.ts'
import { parseYamlDocuments } from './alerts-rules.ts'
import { fixture } from './alerts-shared-fixture.ts'

let port = 9091
const FAST_SCRAPE = { scrape_interval: '500ms', scrape_timeout: '500ms' }
/**
 * Adds a capture group to the relabeling regex. Without it the replacement is empty, and so is the name of every
 * metric.
 */
const CAPTURE_GROUP_FIX = ["'metallb_.*'", "'(metallb_.*)'"] as const
const SPEAKERS = ['speaker-node-1', 'speaker-node-2', 'speaker-node-3']

/** Resolves when a Prometheus with this configuration has scraped exactly these targets, each given as `JOB POD UP`. */
async function assertScrapedTargets(
  config: { scrape_configs: readonly object[] },
  expected: readonly string[],
): Promise<void> {
  const fastConfigs = config.scrape_configs.map((each) => ({ ...each, ...FAST_SCRAPE }))
  const directory = createScratchDirectory('prometheus')
  const prometheus = await startPrometheus({
    directory,
    port: port++,
    config: { ...config, scrape_configs: fastConfigs },
  })
  let seen: string[] = []
  const probe = async () => {
    const up = await prometheus.query('up')
    seen = up.map(({ metric, values }) => `${metric['job']} ${metric['pod']} ${values[0]?.[1]}`).toSorted()
    return isDeepStrictEqual(seen, expected) ? true : undefined
  }
  try {
    await pollUntil(probe, () => `the targets are ${seen.join(', ')}`, SLOW_POLLING)
  } finally {
    await prometheus.stop()
  }
}

// The tests run concurrently because Prometheus needs 5 s before it scrapes its first target.
suite('Prometheus discovers its scrape targets with the ServiceMonitors of third-party guides', {
  concurrency: true,
}, () => {
  test('1.16: one ServiceMonitor scrapes the controller and the speakers, with the job name from a Service label', async () => {
    const cluster = { services: readInstallManifests(), pods: fixture.pods }
    const configs = buildScrapeConfigs(parseYamlDocuments(readGuideBlock('1.16-service-monitor.yaml')), cluster)
    await assertScrapedTargets(
      { scrape_configs: configs },
      ['controller', ...SPEAKERS].map((pod) => `metallb ${pod} 1`),
    )
  })

  test('4.12: one ServiceMonitor per component scrapes the speakers only if the relabeling regex has a capture group', async () => {
    const cluster = { services: parseYamlDocuments(renderChart(readGuideBlock('4.3-values.yaml'))), pods: fixture.pods }
    const text = readGuideBlock('4.12-service-monitors.yaml')
    const assertTargetsUp = async (monitors: string, up: 0 | 1) => {
      const targets = ['metallb-controller controller 1', ...SPEAKERS.map((pod) => `metallb-speaker ${pod} ${up}`)]
      await assertScrapedTargets({ scrape_configs: buildScrapeConfigs(parseYamlDocuments(monitors), cluster) }, targets)
    }
    await Promise.all([assertTargetsUp(text, 0), assertTargetsUp(replaceOrFail(text, ...CAPTURE_GROUP_FIX), 1)])
  })
})
