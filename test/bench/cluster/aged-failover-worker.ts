// SPDX-License-Identifier: Apache-2.0
/**
 * Worker process of aged-failover.bench.ts, which runs in a sandbox. Its argument is an `AgedFailoverOptions` and it
 * prints an `AgedFailoverResult`, both as JSON.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { initSandbox } from '../../framework/netns/sandbox.ts'
import { MassFailoverTestbed } from './mass-failover-testbed.ts'

export type AgedFailoverOptions = Readonly<{ launcher: string; ageMs: number }>
/** Milliseconds from the first announcement of a successor to the last. */
export type AgedFailoverResult = Readonly<{ agedMs: number; freshMs: readonly number[] }>

/** The aged speakers get one failover only, because a second one would find its code compiled and its caches filled. */
const FRESH_FAILOVERS = 3

const { launcher, ageMs }: AgedFailoverOptions = JSON.parse(process.argv[2] ?? '')
initSandbox()
const testbed = await MassFailoverTestbed.build(launcher)

// The aged speakers start before the Services exist, so V8 never optimizes the code that plans them.
await testbed.startSpeakers()
const aging = sleep(ageMs)
await testbed.storeServices()
await testbed.waitUntilAnnounced()
await aging
const agedMs = await testbed.withBusyApiServer(() => testbed.measureFailover())

const freshMs: number[] = []
while (freshMs.length < FRESH_FAILOVERS) {
  await testbed.startSpeakers()
  await testbed.waitUntilAnnounced()
  freshMs.push(await testbed.measureFailover())
}

await testbed.close()
process.channel?.unref()
process.stdout.write(JSON.stringify({ agedMs, freshMs } satisfies AgedFailoverResult))
