// SPDX-License-Identifier: Apache-2.0
/**
 * Measures what the nftables agent's rules add to ordinary traffic: those of connection forwarding on a node with 2,000
 * Services, and those of all features on a node with 10,000.
 */
import { join } from 'node:path'
import { SERVICE_TABLES } from '../../src/nftables-agent/agent-protocol.ts'
import { runScriptInSandbox } from '../framework/netns/run-script-in-sandbox.ts'
import type { ForwardingOverheadRun } from './conn-forwarding-worker.ts'
import { type Measurement, median } from './measurement.ts'
import type { FeatureOverheadRun, Latencies } from './nftables-features-worker.ts'

/** Regression bounds: the percentage that the rules may add to the time of the node without rules. */
const MAX_ADDED_PERCENT = { connect: 22.9, packet: 26.5 }
const MAX_ADDED_PERCENT_WITH_RETURN_PATH = { connect: 43.8, packet: 80 }

/** The table for dead Pods exists only after a node has failed. */
const TABLES = SERVICE_TABLES.filter((table) => table !== 'deadPods')

const VARIANTS = [
  {
    argument: `duplicate:${TABLES.filter((table) => table !== 'returnPath').join()}`,
    name: 'all features but the return path',
    bounds: MAX_ADDED_PERCENT,
  },
  {
    argument: `duplicate:${TABLES.join()}`,
    name: 'all features, return path by dup',
    bounds: MAX_ADDED_PERCENT_WITH_RETURN_PATH,
  },
  {
    argument: `policyRouting:${TABLES.join()}`,
    name: 'all features, return path by policy routing',
    bounds: MAX_ADDED_PERCENT_WITH_RETURN_PATH,
  },
]

export async function bench(): Promise<Measurement[]> {
  return [...(await measureForwarding()), ...(await measureAllFeatures())]
}

async function measureAllFeatures(): Promise<Measurement[]> {
  const runs: FeatureOverheadRun[] = JSON.parse(
    await runScriptInSandbox([
      join(import.meta.dirname, 'nftables-features-worker.ts'),
      ...VARIANTS.map(({ argument }) => argument),
    ]),
  )
  return VARIANTS.flatMap(({ argument, name, bounds }) => {
    const variantRuns = runs.filter(({ variant }) => variant === argument)
    return [...Map.groupBy(variantRuns, ({ family }) => family.replace('ip', 'IP'))].flatMap(([family, group]) =>
      summarizeRuns(`10,000 Services, ${name}, ${family}`, group, bounds),
    )
  })
}

/** Returns the mean over both nodes of the median over their runs. */
function average(runs: readonly FeatureOverheadRun[], getValue: (run: FeatureOverheadRun) => number): number {
  const medians = [...Map.groupBy(runs, ({ node }) => node).values()].map((group) => median(group.map(getValue)))
  return medians.reduce((sum, value) => sum + value, 0) / medians.length
}

function summarizeRuns(
  name: string,
  runs: readonly FeatureOverheadRun[],
  bounds: typeof MAX_ADDED_PERCENT,
): Measurement[] {
  const summarize = (figure: keyof Latencies, subject: string, threshold: number): Measurement => {
    const addedUs = average(runs, (run) => run.withRules[figure] - run.withoutRules[figure]) / 1000
    const baselineUs = average(runs, (run) => run.withoutRules[figure]) / 1000
    return {
      name: `${name}: added to ${subject}`,
      value: 100 * average(runs, (run) => run.withRules[figure] / run.withoutRules[figure] - 1),
      unit: '%',
      threshold,
      note: `${addedUs.toFixed(2)} µs, to ${baselineUs.toFixed(1)} µs without rules`,
    }
  }
  return [
    summarize('connect', 'a new connection', bounds.connect),
    summarize('request', 'a request packet', bounds.packet),
    summarize('reply', 'a reply packet', bounds.packet),
  ]
}

async function measureForwarding(): Promise<Measurement[]> {
  const runs: ForwardingOverheadRun[] = JSON.parse(
    await runScriptInSandbox([join(import.meta.dirname, 'conn-forwarding-worker.ts')]),
  )
  const summarize = (figure: 'connect' | 'packet', subject: string): Measurement => ({
    name: `2,000 Services, connection forwarding: added to ${subject}`,
    value: 100 * median(runs.map((run) => run.withRules[figure] / run.withoutRules[figure] - 1)),
    unit: '%',
    threshold: MAX_ADDED_PERCENT[figure],
    note: `to ${(median(runs.map((run) => run.withoutRules[figure])) / 1000).toFixed(1)} µs without rules`,
  })
  return [summarize('connect', 'a new connection'), summarize('packet', 'a packet')]
}
