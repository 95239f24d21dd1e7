// SPDX-License-Identifier: Apache-2.0
/**
 * Worker process of election.bench.ts, which prints `ElectionCosts` as JSON. Like a daemon, it turns off V8's
 * optimising compilers after startup. With the argument `checked`, each Service has a health check and the compilers
 * are off from the start, as in a daemon whose API server is slow.
 */
import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { enableLowMemoryMode } from '../../src/daemon/lifecycle.ts'
import { LargeClusterFixture } from './large-cluster-fixture.ts'
import { median } from './measurement.ts'

export type ElectionCosts = Readonly<Record<'startMs' | 'takenMs' | 'plannedMs' | 'hashesMs', number>>

const CLUSTER_SIZE = { members: 1000, services: 10_000 }
const NODE_FAILURES = 5

async function measure(hasHealthChecks: boolean): Promise<ElectionCosts> {
  const hashesMs = estimateAllHashesMs()
  const fixture = new LargeClusterFixture({ ...CLUSTER_SIZE, hasHealthChecks })
  const { speaker } = fixture
  const owned = new Set<string>()
  let takeoverAtMs = 0
  speaker.observe({
    onPlanned({ key, l2 }) {
      if (!l2?.announce) return void owned.delete(key)
      if (!owned.has(key)) takeoverAtMs = readCpuMs()
      owned.add(key)
    },
  })
  if (hasHealthChecks) enableLowMemoryMode()
  const startMs = await measureCpuMs(() => speaker.start())
  enableLowMemoryMode()
  const [takeoverTimes, planned]: [number[], number[]] = [[], []]
  for (const dead of findOutrankingOwners(fixture)) {
    const [beginMs, before] = [readCpuMs(), owned.size]
    planned.push(await measureCpuMs(() => fixture.setDeadMember(dead)))
    assert.ok(owned.size > before, `the speaker takes over from ${dead}`)
    takeoverTimes.push(takeoverAtMs - beginMs)
    await fixture.setDeadMember(null)
  }
  await speaker.stop()
  return { hashesMs, startMs, takenMs: median(takeoverTimes), plannedMs: median(planned) }
}

/** Returns nodes that own an address for which the speaker under test ranks second. */
function findOutrankingOwners({ speaker: { view } }: LargeClusterFixture): string[] {
  const notOwned = [...view.decisions('layer2')].flatMap(([key, { higherRanked }]) =>
    higherRanked === undefined ? [] : [{ key, ahead: higherRanked }],
  )
  const isSecond = ({ key, ahead }: (typeof notOwned)[number]) => {
    const ip = key.replace('default/web-', '').replaceAll('-', '.')
    const localDigest = computeDigest(view.node, ip)
    const outranks = (node: string) => node !== ahead && computeDigest(node, ip) < localDigest
    return !view.members().values().some(outranks)
  }
  const found = notOwned.values().filter(isSecond).take(NODE_FAILURES).toArray()
  assert.ok(found.length > 0)
  return found.map(({ ahead }) => ahead)
}

/**
 * Estimates the CPU milliseconds to hash every pair of member and Service, by extrapolating from a fiftieth of the
 * Services.
 */
function estimateAllHashesMs(): number {
  const names = Array.from({ length: CLUSTER_SIZE.members }, (_, index) => `node${index}`)
  const beginMs = readCpuMs()
  for (let index = 0; index < CLUSTER_SIZE.services / 50; index++) {
    for (const name of names) computeDigest(name, `10.20.0.${index}`)
  }
  return (readCpuMs() - beginMs) * 50
}

function computeDigest(node: string, ip: string): string {
  return hash('sha256', `${node}#${ip}`, 'hex')
}

async function measureCpuMs(work: () => Promise<void>): Promise<number> {
  const beginMs = readCpuMs()
  await work()
  return readCpuMs() - beginMs
}

function readCpuMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1000
}

process.stdout.write(JSON.stringify(await measure(process.argv[2] === 'checked')))
