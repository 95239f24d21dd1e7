// SPDX-License-Identifier: Apache-2.0
/** Implements `make bench-failover` (docs/dev/client-failover.md). Exits with status 1 if a figure exceeds its bound. */
import { copyFileSync, cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { loadavg } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { prepareHost } from '../../../demo/cluster/prepare-host.ts'
import { runDemo } from '../../../demo/run-demo.ts'
import { createDemoLogger } from '../../../demo/run-steps.ts'
import { describeRun } from '../describe-run.ts'
import { exceedsThreshold, formatReport } from '../report.ts'
import { type BenchCluster, createBenchCluster, installChart } from './cluster.ts'
import { formatTimeSeries } from './connections.ts'
import { EVENTS, measureEvent } from './events.ts'
import { buildFigures, buildVariantFigures, formatComparison, type VariantResult } from './figures.ts'

const ROOT = join(import.meta.dirname, '../../..')
const OUTPUT_DIRECTORY = join(ROOT, 'build/bench/client-failover')
const RECORDED_PAGE = join(ROOT, 'docs/dev/client-failover.md')
const RECORDED_SERIES = join(ROOT, 'docs/dev/power-loss.csv')
/** Begins the last section of the page. */
const RECORDED_HEADING = '## The recorded run\n'

/** In this order, no rules of the agent can remain for the variant without it. */
const VARIANTS = [
  { name: 'no-agent', values: ['speaker.connectionForwarding=false'] },
  { name: 'defaults', values: [] },
] as const

const USAGE = `usage: make bench-failover BENCH="[VARIANT...] [EVENT...] [--iptables] [--set KEY=VALUE] | --record"
  VARIANT     ${VARIANTS.map(({ name }) => name).join(', ')} (default: both)
  EVENT       ${EVENTS.map(({ name }) => name).join(', ')} (default: all)
  --iptables  run kube-proxy in iptables mode instead of nftables mode
  --set       set a value of the chart
  --record    run everything, and replace the recorded run in docs/dev/`

type Options = Readonly<{ names: readonly string[]; record: boolean; iptables: boolean; set: readonly string[] }>

function parseOptions(): Options | undefined {
  const {
    values,
    positionals: names,
    tokens,
  } = parseArgs({
    options: {
      record: { type: 'boolean', default: false },
      iptables: { type: 'boolean', default: false },
      set: { type: 'string', multiple: true, default: [] },
    },
    allowPositionals: true,
    tokens: true,
  })
  const areNamesKnown = names.every((given) => [...VARIANTS, ...EVENTS].some(({ name }) => name === given))
  const isPartialRecording = values.record && tokens.length > 1
  return areNamesKnown && !isPartialRecording ? { ...values, names } : undefined
}

/** Returns the named items, or all if none of them is named. */
function selectByName<Item extends { name: string }>(
  items: readonly Item[],
  names: readonly string[],
): readonly Item[] {
  const named = items.filter(({ name }) => names.includes(name))
  return named.length > 0 ? named : items
}

async function runBenchmark(directory: string, options: Options): Promise<number> {
  const [log, initialLoad] = [createDemoLogger(), loadavg()[0] ?? 0]
  rmSync(OUTPUT_DIRECTORY, { recursive: true, force: true })
  log('creating the cluster')
  const cluster = await createBenchCluster(directory, options.iptables ? 'iptables' : 'nftables')
  const results: VariantResult[] = []
  for (const { name: variant, values } of selectByName(VARIANTS, options.names)) {
    log(`${variant}: installing the chart`)
    await installChart(cluster, [...options.set, ...values])
    for (const event of selectByName(EVENTS, options.names)) {
      const result = { ...(await measureEvent(cluster, event).finally(() => savePodLogs(cluster))), variant }
      results.push(result)
      const series = formatTimeSeries(results.filter((other) => other.event === event.name))
      writeFileSync(join(OUTPUT_DIRECTORY, `${event.name}.csv`), series)
      log(`${variant}, load ${loadavg()[0]?.toFixed(1)}\n${formatReport(buildFigures(result))}`)
    }
  }
  const figures = buildVariantFigures(results, 'defaults')
  if (figures.length > 0) log(`all figures with the defaults\n${formatReport(figures)}`)
  log(`the time series and the logs of the Pods are in ${OUTPUT_DIRECTORY}`)
  if (options.record) recordRun(results, initialLoad)
  return figures.some(exceedsThreshold) ? 1 : 0
}

function savePodLogs({ nodes }: BenchCluster): void {
  mkdirSync(OUTPUT_DIRECTORY, { recursive: true })
  for (const { name, config } of nodes) {
    try {
      cpSync(join(config.directory, 'logs'), join(OUTPUT_DIRECTORY, name), { recursive: true })
    } catch {
      // The kubelet has just removed the logs of a deleted Pod.
    }
  }
}

function recordRun(results: readonly VariantResult[], initialLoad: number): void {
  const { date, commit, machine } = describeRun(initialLoad)
  const [method] = readFileSync(RECORDED_PAGE, 'utf8').split(RECORDED_HEADING)
  writeFileSync(
    RECORDED_PAGE,
    `${method}${RECORDED_HEADING}\n${date}, ${commit}. ${machine}\n\n${formatComparison(results)}`,
  )
  copyFileSync(join(OUTPUT_DIRECTORY, 'power-loss.csv'), RECORDED_SERIES)
}

await runDemo({ script: import.meta.filename, usage: USAGE, parseOptions, prepare: prepareHost, run: runBenchmark })
