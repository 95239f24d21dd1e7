// SPDX-License-Identifier: Apache-2.0
/** Measures the bundled kubectl plugin: its `--help`, and `status` in a cluster with 2,000 Services. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { getNestedList } from '../../../src/lib/unstructured.ts'
import { createScratchDirectory } from '../../framework/apiserver/scratch-directory.ts'
import { pollUntil } from '../../framework/netns/poll.ts'
import { type Measurement, median } from '../measurement.ts'
import { compareWithNodeStartup } from '../node-startup.ts'
import { AllocationWatcher } from './allocation-watcher.ts'
import { type BenchClusterFixture, createBenchCluster, startController, startSpeaker } from './cluster-fixture.ts'
import { createEndpoints, createServices, waitForAllAssigned } from './service-churn.ts'

const SERVICE_COUNT = 2000
const ROUNDS = 5
/** The speaker's status writes are rate-limited. */
const ANNOUNCE_TIMEOUT_MS = 300_000
/** Preloaded into the plugin, to record its peak RSS in kilobytes when it exits. */
const PEAK_RSS_PROBE =
  "process.on('exit', () => require('node:fs').writeFileSync(__filename + '.kb', String(process.resourceUsage().maxRSS)))"

type PluginRun = Readonly<{ status: number | null; stdout: string; ms: number; peakMb: number }>

/** Measures times from process start to exit, and the peak RSS in megabytes (10^6 bytes). */
export async function bench(): Promise<readonly Measurement[]> {
  const fixture = await createBenchCluster()
  const assignments = new AllocationWatcher()
  try {
    const runPlugin = createPluginRunner(fixture)
    const helps: PluginRun[] = []
    for (let round = 0; round < ROUNDS; round++) helps.push(await runPlugin('--help'))
    assert.ok(helps.every(({ status }) => status === 0))
    const help = compareWithNodeStartup('kubectl metallb --help', median(helps.map(({ ms }) => ms)), 8)

    await createEndpoints(fixture.server.client, 0, SERVICE_COUNT)
    const controller = await startController(fixture)
    const speaker = await startSpeaker(fixture)
    await assignments.start(fixture.server.client)
    await createServices(fixture.server.client, 0, SERVICE_COUNT)
    await waitForAllAssigned(assignments, 0, SERVICE_COUNT)
    await waitForAllAnnounced(fixture)
    const statuses: PluginRun[] = []
    for (let round = 0; round < ROUNDS; round++) statuses.push(await runPlugin('status'))
    // A run that failed early must not count as a fast one.
    for (const { stdout } of statuses) assert.match(stdout, /\b2,?000 Announced/)
    await Promise.all([speaker.stop(), controller.stop()])

    const name = `kubectl metallb status with ${SERVICE_COUNT.toLocaleString('en-US')} Services`
    return [
      help,
      { name, value: median(statuses.map(({ ms }) => ms)), unit: 'ms', threshold: null },
      {
        name: `${name}, peak RSS`,
        value: Math.max(...statuses.map(({ peakMb }) => peakMb)),
        unit: 'MB',
        threshold: 300,
      },
    ]
  } finally {
    assignments.stop()
    await fixture.server.stop()
  }
}

/** Waits until every Service is announced, after which the cluster has all the objects that `status` reads. */
async function waitForAllAnnounced({ server }: BenchClusterFixture): Promise<void> {
  const countAnnounced = async () => {
    await sleep(2000) // Each list takes CPU time from the daemons.
    // A Service that has always been announced has no Announced condition, so count the speaker's status objects.
    return getNestedList(await server.client.get('/apis/metallb.io/v1beta1/servicel2statuses'), 'items').length
  }
  const check = async () => (await countAnnounced()) >= SERVICE_COUNT || undefined
  await pollUntil(check, () => 'not all Services are announced', ANNOUNCE_TIMEOUT_MS)
}

function createPluginRunner({ server, launcher }: BenchClusterFixture): (command: string) => Promise<PluginRun> {
  const probe = join(createScratchDirectory('cli'), 'probe.cjs')
  writeFileSync(probe, PEAK_RSS_PROBE)
  const args = ['--require', probe, join(dirname(launcher), 'cli/kubectl-metallb.cjs')]
  const options = { env: { KUBECONFIG: server.kubeconfig }, maxBuffer: 2 ** 26 }
  return (command) =>
    new Promise((resolve) => {
      const startMs = performance.now()
      const child = execFile(process.execPath, [...args, command], options, (_error, stdout, stderr) => {
        const ms = performance.now() - startMs
        process.stderr.write(stderr)
        resolve({
          status: child.exitCode,
          stdout,
          ms,
          peakMb: (Number(readFileSync(`${probe}.kb`, 'utf8')) * 1024) / 1e6,
        })
      })
    })
}
