// SPDX-License-Identifier: Apache-2.0
/** Worker process of bgp.bench.ts, which runs in a sandbox. Prints its measurements as JSON. */
import assert from 'node:assert/strict'
import { getSandboxDirectory, initSandbox } from '../framework/netns/sandbox.ts'
import { type BgpSenderName, buildRouterPeer, EXTRA_BGP_PORTS, SENDERS } from './bgp-routers.ts'
import { PREFIX_COUNT } from './bgp-table.ts'
import { BgpTestbed, type BirdSessionState } from './bgp-testbed.ts'

const ROUNDS = Number(process.argv[2] ?? 5)
const SERVICES = 1000
/** One host route per Service, plus one /24 aggregate per 256 Services. */
const CHURN_PREFIX_COUNT = SERVICES + Math.ceil(SERVICES / 256)
/**
 * BIRD computes the start time of a session from two clocks that it reads one after the other, so a busy BIRD reports a
 * time a few milliseconds later. A session that was reset comes up again after its error wait time of 1 s at the
 * earliest.
 */
const START_TIME_TOLERANCE_MS = 500

/** Results of the BGP benchmark. Times are per round and end when the router has the full table. */
export type BgpBenchResult = Readonly<{
  /** Milliseconds from session establishment, for a table that the sender already had. */
  fullMs: Readonly<Record<BgpSenderName, readonly number[]>>
  bytes: Readonly<Record<BgpSenderName, number>>
  /** Milliseconds from passing all Services to the speaker under test, with its session already established. */
  setMs: readonly number[]
  /** Session resets and redundantly announced or withdrawn prefixes during Service churn, summed over 4 peers. */
  resets: number
  redundantPrefixes: number
}>

/**
 * Brings up a session. The speaker under test gets a new session each time, because a closed session reconnects with
 * increasing backoff.
 */
async function establishSession(testbed: BgpTestbed, sender: BgpSenderName): Promise<BirdSessionState> {
  await testbed.enable(sender)
  if (sender === 'ours') {
    await testbed.sendCommand({ type: 'configure', peers: [] })
    await testbed.sendCommand({ type: 'configure', peers: [buildRouterPeer('router')] })
  }
  return await testbed.waitForSession(sender, ({ isUp }) => isUp, 'the session')
}

async function measureTableTransfer(
  testbed: BgpTestbed,
  sender: BgpSenderName,
): Promise<Readonly<{ ms: number; bytes: number }>> {
  const { sinceMs } = await establishSession(testbed, sender)
  await testbed.waitForSession(sender, ({ imported }) => imported === PREFIX_COUNT, 'all routes')
  const ms = Date.now() - sinceMs
  const bytes = await testbed.receivedBytes(sender)
  await testbed.disable(sender)
  return { ms, bytes }
}

async function measureSetAllMs(testbed: BgpTestbed): Promise<number> {
  await testbed.sendCommand({ type: 'remove', from: 0, to: PREFIX_COUNT })
  await establishSession(testbed, 'ours')
  const { startMs } = await testbed.sendCommand({ type: 'set', from: 0, to: PREFIX_COUNT })
  await testbed.waitForSession('ours', ({ imported }) => imported === PREFIX_COUNT, 'all routes')
  const ms = Date.now() - startMs
  await testbed.disable('ours')
  return ms
}

function isSameSession(now: BirdSessionState, before: BirdSessionState | undefined): boolean {
  return now.isUp && before !== undefined && Math.abs(now.sinceMs - before.sinceMs) < START_TIME_TOLERANCE_MS
}

async function measureChurn(testbed: BgpTestbed): Promise<Pick<BgpBenchResult, 'resets' | 'redundantPrefixes'>> {
  const names = EXTRA_BGP_PORTS.map((port) => `more${port}`)
  await testbed.sendCommand({
    type: 'configure',
    peers: names.map((name, index) => buildRouterPeer(name, EXTRA_BGP_PORTS[index])),
  })
  for (const name of names) await testbed.enable(name)
  const before: BirdSessionState[] = []
  for (const name of names) before.push(await testbed.waitForSession(name, ({ isUp }) => isUp, 'the session'))
  await testbed.sendCommand({ type: 'create', from: 0, to: SERVICES })
  for (const name of names)
    await testbed.waitForSession(name, ({ imported }) => imported === CHURN_PREFIX_COUNT, 'all Services')
  await testbed.sendCommand({ type: 'create', from: 0, to: SERVICES }) // Repeating the request must not send anything.
  await testbed.sendCommand({ type: 'delete', from: 0, to: SERVICES })
  for (const name of names) await testbed.waitForSession(name, ({ imported }) => imported === 0, 'no Service')
  const after: BirdSessionState[] = []
  for (const name of names) after.push(await testbed.readSession(name))
  const resets = after.filter((session, index) => !isSameSession(session, before[index])).length
  const redundantPrefixes = after.map(
    ({ updates, withdraws }) => updates - CHURN_PREFIX_COUNT + (withdraws - CHURN_PREFIX_COUNT),
  )
  return { resets, redundantPrefixes: redundantPrefixes.reduce((sum, count) => sum + count, 0) }
}

const directory = getSandboxDirectory()
assert(directory, 'this script must run in a sandbox')
initSandbox()
const testbed = await BgpTestbed.build(directory)
await testbed.sendCommand({ type: 'configure', peers: [buildRouterPeer('router')] })
await testbed.sendCommand({ type: 'set', from: 0, to: PREFIX_COUNT })
const fullMs: Record<BgpSenderName, number[]> = { ours: [], gobgp: [], bird: [] }
const bytes: Record<BgpSenderName, number> = { ours: 0, gobgp: 0, bird: 0 }
const setMs: number[] = []
for (let round = 0; round < ROUNDS; round++) {
  for (const sender of SENDERS) {
    const transfer = await measureTableTransfer(testbed, sender)
    fullMs[sender].push(transfer.ms)
    bytes[sender] = transfer.bytes
  }
  setMs.push(await measureSetAllMs(testbed))
}
await testbed.sendCommand({ type: 'remove', from: 0, to: PREFIX_COUNT })
const result: BgpBenchResult = { fullMs, bytes, setMs, ...(await measureChurn(testbed)) }
process.stdout.write(JSON.stringify(result))
testbed.close()
process.exit(0)
