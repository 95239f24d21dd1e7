// SPDX-License-Identifier: Apache-2.0
/** Implements `make bench-failover` (docs/dev/client-failover.md). Exits with status 1 if a figure exceeds its bound. */
import { spawnSync } from 'node:child_process'
import { copyFileSync, cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { loadavg } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { prepareHost } from '../../../demo/cluster/prepare-host.ts'
import { runDemo, tryParseOptions } from '../../../demo/run-demo.ts'
import { createDemoLogger } from '../../../demo/run-steps.ts'
import { formatTimeSeries } from '../../framework/connections/connections.ts'
import { describeRun } from '../describe-run.ts'
import { exceedsThreshold, formatReport } from '../report.ts'
import { BGP } from './bgp.ts'
import { type BenchCluster, createBenchCluster, installChart, rollSpeakers } from './cluster.ts'
import {
  buildFigures,
  buildVariantFigures,
  formatComparison,
  formatComparisonCsv,
  type VariantResult,
} from './figures.ts'
import { INGRESS } from './ingress.ts'
import { LAYER2 } from './layer2.ts'
import type { BenchProtocol } from './protocol.ts'
import { VARIANTS } from './variants.ts'

const ROOT = join(import.meta.dirname, '../../..')
const OUTPUT_DIRECTORY = join(ROOT, 'build/bench/client-failover')
const RECORDED_PAGE = join(ROOT, 'docs/dev/client-failover.md')
const RECORDED_SERIES = join(ROOT, 'docs/dev/power-loss.csv')
/** The figures that the page shows. A CSV file beside it has all. */
const MAIN_FIGURES = [
  /^idle: memory/,
  /^power-loss: (?:cluster|local)(?:-announcer)?(?:-old-client)?, (?:failed|slow or failed|lost UDP queries)$/,
  /^power-loss: cluster(?:-announcer)?, slow or failed (?:from unused ports )?after the return$/,
  /^power-loss: (?:the address|dead Pod)/,
  /^power-loss: local, longest time to the reset$/,
  /^rollout: open at the start/,
  /^(?:graceful-)?kill: .*reset or hung$/,
  /^power-loss: (?:address-\w+|loses-replica), slow or failed(?: after the return)?$/,
  /: (?:broken TCP connections|broken UDP sessions|Pods marked)$/,
]

const PROTOCOLS = [LAYER2, BGP, INGRESS]

const USAGE = `usage: make bench-failover BENCH="[PROTOCOL] [VARIANT] [EVENT...] [--iptables] [--set KEY=VALUE]"
       make bench-failover BENCH="[PROTOCOL] --record"
       make bench-failover BENCH=leader-loss
  PROTOCOL    ${PROTOCOLS.map(({ name }) => name).join(', ')} (default: each that has the events)
  VARIANT     ${VARIANTS.map(({ name }) => name).join(', ')} (default: each that the protocol has)
${PROTOCOLS.map((protocol) => `  EVENT       of ${protocol.name}: ${listEvents(protocol).join(', ')}`).join('\n')}
  --iptables  run kube-proxy in iptables mode instead of nftables mode
  --set       set a value of the chart
  --record    run everything, and replace the recorded run in docs/dev/`

type Options = Readonly<{
  protocols: readonly BenchProtocol[]
  variants: readonly (typeof VARIANTS)[number][]
  events: readonly string[]
  record: boolean
  iptables: boolean
  set: readonly string[]
}>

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
  const events = names.filter((given) => ![...PROTOCOLS, ...VARIANTS].some(({ name }) => name === given))
  const variants = selectByName(VARIANTS, names)
  const protocols = selectByName(PROTOCOLS, names).filter(
    (protocol) =>
      variants.some(({ name }) => name in protocol.events) &&
      events.every((event) => listEvents(protocol).includes(event)),
  )
  const namedProtocols = PROTOCOLS.filter(({ name }) => names.includes(name)).length
  const isPartialRecording = values.record && tokens.length > 1 + namedProtocols
  if (protocols.length === 0 || namedProtocols > 1 || isPartialRecording) return undefined
  return { ...values, protocols, variants, events }
}

function listEvents({ events }: BenchProtocol): string[] {
  return [...new Set(Object.values(events).flat())]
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
  const [protocol = LAYER2] = options.protocols
  const output = join(OUTPUT_DIRECTORY, protocol.name)
  const log = createDemoLogger()
  const { date, commit, machine } = describeRun(loadavg()[0] ?? 0)
  log(`${date}, ${commit}, on ${machine}`)

  rmSync(output, { recursive: true, force: true })
  log(`creating the cluster for ${protocol.title}`)
  const cluster = await createBenchCluster(directory, options.iptables ? 'iptables' : 'nftables', protocol.services)
  const events = await protocol.prepare(cluster)
  const results: VariantResult[] = []
  const variants = options.variants.filter(({ name }) => name in protocol.events)
  for (const { name: variant, values } of variants) {
    log(`${variant}: installing the chart`)
    await installChart(cluster, [...options.set, ...values], protocol)
    // The memory of speakers is comparable only if they have started in the same way.
    if (!protocol.keepsFirstSpeakers) await rollSpeakers(cluster)

    const eventNames = options.events.length > 0 ? options.events : (protocol.events[variant] ?? [])
    for (const event of selectByName(events, eventNames)) {
      const result = { ...(await event.measure().finally(() => savePodLogs(cluster, output))), variant }
      results.push(result)
      const series = formatTimeSeries(results.filter((other) => other.event === event.name))
      writeFileSync(join(output, `${event.name}.csv`), series)
      writeFileSync(join(output, `${event.name}-${variant}.json`), JSON.stringify(result))
      log(`${variant}, load ${loadavg()[0]?.toFixed(1)}\n${formatReport(buildFigures(result))}`)
    }
  }
  for (const { name } of variants) {
    log(`${name}: all figures\n${formatReport(buildVariantFigures(results, name))}`)
  }
  log(`the time series and the logs of the Pods are in ${output}`)
  if (options.record) recordRun(protocol, results)
  return VARIANTS.flatMap(({ name }) => buildVariantFigures(results, name)).some(exceedsThreshold) ? 1 : 0
}

function savePodLogs({ nodes }: BenchCluster, output: string): void {
  mkdirSync(output, { recursive: true })
  for (const { name, config } of nodes) {
    try {
      cpSync(join(config.directory, 'logs'), join(output, name), { recursive: true })
    } catch {
      // The kubelet has just removed the logs of a deleted Pod.
    }
  }
}

function recordRun(protocol: BenchProtocol, results: readonly VariantResult[]): void {
  const heading = `## The recorded run with ${protocol.title}\n`
  const sections = readFileSync(RECORDED_PAGE, 'utf8').split(/\n(?=## )/)
  const index = sections.findIndex((section) => section.startsWith(heading))
  sections[index === -1 ? sections.length : index] = `${heading}\n${formatComparison(results, MAIN_FIGURES)}`
  writeFileSync(RECORDED_PAGE, sections.join('\n'))

  writeFileSync(join(ROOT, `docs/dev/client-failover-${protocol.name}.csv`), formatComparisonCsv(results))
  if (protocol === LAYER2) copyFileSync(join(OUTPUT_DIRECTORY, protocol.name, 'power-loss.csv'), RECORDED_SERIES)
}

function prepareProtocol(): string | undefined {
  const obstacle = prepareHost()
  if (obstacle === undefined) protocols[0]?.install?.()
  return obstacle
}

const script = import.meta.filename
const { protocols = [] } = tryParseOptions({ parseOptions }) ?? {}
if (protocols.length > 1) {
  // Each protocol gets a new cluster, and a process can have only one.
  for (const { name } of protocols) {
    const { status } = spawnSync(process.execPath, [script, name, ...process.argv.slice(2)], { stdio: 'inherit' })
    if (status !== 0) process.exitCode = 1
  }
} else await runDemo({ script, usage: USAGE, parseOptions, prepare: prepareProtocol, run: runBenchmark })
