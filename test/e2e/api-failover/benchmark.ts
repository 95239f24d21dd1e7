// SPDX-License-Identifier: Apache-2.0
/**
 * Repeats the scenarios with the control-plane speaker and with keepalived and HAProxy, and prints the table of
 * docs/dev/benchmarks.md. It fails if the speaker misses a bound in any run. The stage `api-failover` runs it.
 *
 * API_FAILOVER_RUNS (20) and API_FAILOVER_KEEPALIVED_RUNS (4) set the number of runs, and API_FAILOVER_SCENARIO selects
 * scenarios by a regular expression.
 */
import { availableParallelism, loadavg } from 'node:os'
import { formatMeasurement, type Measurement, mergeMeasurements } from './client.ts'
import { createApiFailoverFixture } from './fixture.ts'
import type { LoadBalancer } from './load-balancers.ts'
import { SCENARIOS, type Scenario } from './scenarios.ts'

const RUNS = readCount('API_FAILOVER_RUNS', 20)
/** A run with keepalived takes up to a minute, and its result follows from fixed timers. */
const KEEPALIVED_RUNS = readCount('API_FAILOVER_KEEPALIVED_RUNS', 4)
const FILTER = new RegExp(process.env['API_FAILOVER_SCENARIO'] ?? '')

const scenarios = SCENARIOS.filter(({ name }) => FILTER.test(name))
if (scenarios.length === 0) {
  throw new Error(`API_FAILOVER_SCENARIO matches none of: ${SCENARIOS.map(({ name }) => name).join('; ')}`)
}
const fixture = await createApiFailoverFixture()
const problems: string[] = []
const loads: number[] = []

function readCount(variable: string, defaultValue: number): number {
  const text = process.env[variable] ?? String(defaultValue)
  if (!/^\d+$/.test(text)) throw new Error(`${variable} is "${text}"; expected a number of runs`)
  return Number(text)
}

function print(line: string): void {
  process.stdout.write(`${line}\n`)
}

/** Runs the first half with kube-proxy in nftables mode, and the second half in iptables mode. */
async function repeat(scenario: Scenario, balancer: LoadBalancer, runs: number): Promise<Measurement[]> {
  const isSpeaker = balancer !== fixture.keepalived
  const measurements: Measurement[] = []
  for (let index = 0; index < runs; index++) {
    const proxyMode = index < runs / 2 ? 'nftables' : 'iptables'
    const title = `${isSpeaker ? 'speaker' : 'keepalived'}, ${scenario.name}, run ${index + 1} (${proxyMode})`
    try {
      const measurement = await scenario.measure({ fixture, balancer, proxyMode, index })
      const line = `${title}: ${formatMeasurement(measurement)}`
      measurements.push(measurement)
      loads.push(loadavg()[0] ?? 0)
      print(line)
      if (isSpeaker && !isWithinBounds(scenario, measurement)) problems.push(line)
    } catch (error) {
      print(`${title}: ${String(error)}`)
      problems.push(`${title} did not finish`)
    }
  }
  return measurements
}

function isWithinBounds({ maxGapMs, allowsFailedRequests }: Scenario, { gapMs, failures }: Measurement): boolean {
  return gapMs <= (maxGapMs ?? Number.POSITIVE_INFINITY) && (allowsFailedRequests || failures.length === 0)
}

function formatSeconds(ms: number | null): string {
  return ms === null ? '–' : `${(ms / 1000).toFixed(2)} s`
}

function formatCell(measurements: readonly Measurement[] = []): string {
  if (measurements.length === 0) return '–'
  const { gapMs, watchGapMs } = mergeMeasurements(measurements)
  const failed = Math.max(...measurements.map(({ failures }) => failures.length))
  return `${formatSeconds(gapMs)} / ${failed} / ${formatSeconds(watchGapMs)} (${measurements.length})`
}

function formatBound({ maxGapMs, allowsFailedRequests }: Scenario): string {
  return maxGapMs === null ? '–' : `≤ ${maxGapMs / 1000} s${allowsFailedRequests ? '' : ', no failed request'}`
}

const [speaker, keepalived] = [new Map<Scenario, Measurement[]>(), new Map<Scenario, Measurement[]>()]
for (const scenario of scenarios) {
  speaker.set(scenario, await repeat(scenario, fixture.speakers.IPv4, Math.min(RUNS, scenario.maxRuns ?? RUNS)))
}
for (const scenario of scenarios.filter(({ maxRuns }) => maxRuns === undefined)) {
  keepalived.set(scenario, await repeat(scenario, fixture.keepalived, KEEPALIVED_RUNS))
}

print('\nThe worst of all runs: longest gap / failed requests / longest gap of a watch (number of runs)\n')
print('| event | bound | control-plane speaker | keepalived with HAProxy |\n|---|---|---|---|')
for (const one of scenarios) {
  print(`| ${one.name} | ${formatBound(one)} | ${formatCell(speaker.get(one))} | ${formatCell(keepalived.get(one))} |`)
}
print(
  `\nLoad average: ${Math.min(...loads).toFixed(1)} to ${Math.max(...loads).toFixed(1)} on ${availableParallelism()} cores`,
)
for (const problem of problems) print(`✖ ${problem}`)
// The sandbox ends all other processes.
process.stdout.write('', () => process.exit(problems.length === 0 ? 0 : 1))
