// SPDX-License-Identifier: Apache-2.0
/** The faults that hit the victim. Each resolves to the Unix time in milliseconds at which it took effect. */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { listContainerPids } from '../../e2e/random-disruptions.ts'
import { SLOW_POLLING, waitUntil } from '../../framework/netns/poll.ts'
import { run } from '../../framework/netns/run-command.ts'
import type { BenchCluster } from './cluster.ts'

/** Long enough for the time series to show the recovery after the Node has become NotReady. */
export const POWER_OFF_MS = 65_000

const SHUTDOWN_MS = 2000
const STALL_MS = 2000

/** Turns the victim off without warning. */
export async function cutPower({ victim }: BenchCluster): Promise<number> {
  const startMs = await runTimedScript(`ip link set ${victim.name} down`)
  await victim.powerOff()
  return startMs
}

/** Turns the victim off as `reboot` does without a drain. The fault begins when its containers get SIGTERM. */
export async function shutDown({ victim }: BenchCluster): Promise<number> {
  await victim.beginShutdown()
  const startMs = Date.now()
  await sleep(SHUTDOWN_MS)
  await victim.powerOff()
  return startMs
}

/** Lets the victim's switch port pass nothing, while its link keeps the carrier. */
export async function blockLink({ victim }: BenchCluster, seconds: number): Promise<number> {
  const setState = `bridge link set dev ${victim.name} state`
  return await runTimedScript(`${setState} disabled; sleep ${seconds}; ${setState} forwarding`)
}

/** Takes the victim's switch port down, so that its link has no carrier. */
export async function dropCarrier({ victim }: BenchCluster, seconds: number): Promise<number> {
  return await runTimedScript(`ip link set ${victim.name} down; sleep ${seconds}; ip link set ${victim.name} up`)
}

/** Stops the victim's speaker, and lets it continue. */
export async function stallSpeaker(cluster: BenchCluster): Promise<number> {
  const pid = getSpeakerPid(cluster)
  const startMs = Date.now()
  process.kill(pid, 'SIGSTOP')
  await sleep(STALL_MS)
  process.kill(pid, 'SIGCONT')
  return startMs
}

/** Kills the victim's speaker, and waits until the kubelet has restarted it. */
export async function killSpeaker(cluster: BenchCluster): Promise<number> {
  const pid = getSpeakerPid(cluster)
  const startMs = Date.now()
  process.kill(pid, 'SIGKILL')
  const hasRestarted = () => listContainerPids(cluster.victim, 'speaker').some((other) => other !== pid)
  await waitUntil(hasRestarted, 'the kubelet restarts the speaker', SLOW_POLLING)
  return startMs
}

/** Runs an operation that takes effect gradually, so that it counts from its start. */
export async function runTimed(operation: () => Promise<unknown>): Promise<number> {
  const startMs = Date.now()
  await operation()
  return startMs
}

/** The shell reads the clock itself, because a busy machine can take seconds to start it. */
async function runTimedScript(script: string): Promise<number> {
  return Number(await run(['nice', '-n', '-20', 'sh', '-ec', `date +%s%3N; ${script}`]))
}

function getSpeakerPid({ victim }: BenchCluster): number {
  return listContainerPids(victim, 'speaker')[0] ?? assert.fail(`no speaker runs on ${victim.name}`)
}
