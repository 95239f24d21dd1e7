// SPDX-License-Identifier: Apache-2.0
/** The faults that hit the victim. Each resolves to the Unix time in milliseconds at which it took effect. */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { LATE_BOOT_UPTIME_SECONDS } from '../../framework/cluster/cluster-node.ts'
import { RETURN_WINDOW_MS } from '../../framework/connections/connections.ts'
import { listContainerPids } from '../../framework/connections/random-disruptions.ts'
import { SLOW_POLLING, waitUntil } from '../../framework/netns/poll.ts'
import { run } from '../../framework/netns/run-command.ts'
import { type BenchCluster, ECHO_PORT } from './cluster.ts'

/** Long enough for the time series to show the recovery after the Node has become NotReady. */
export const POWER_OFF_MS = 65_000

const SHUTDOWN_MS = 2000
const STALL_MS = 2000
/** Several times as long as the controller takes to mark the Pods of a dead node. */
const FALSE_ALARM_MS = 10_000
/** The time from the start of the kubelet until the daemon of the network plugin has written its routes. */
const POD_ROUTES_DELAY_MS = 15_000

/** Turns the victim off without warning. */
export async function cutPower({ victim }: Pick<BenchCluster, 'victim'>): Promise<number> {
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

/**
 * Turns the victim on, with a Pod network that is late. Resolves once the figures of its return are complete, with the
 * time of the boot in milliseconds since the Unix epoch.
 */
export async function bootVictim({ victim }: BenchCluster): Promise<number> {
  // No load balancer can help if Kubernetes lists a Pod as ready too early, so its startup probe fails meanwhile.
  const probeRule = ['iif', 'lo', 'to', victim.config.podSubnet, 'dport', String(ECHO_PORT), 'prohibit']
  await victim.host.run(['ip', 'rule', 'add', ...probeRule])

  const startMs = Date.now()
  await victim.powerOn({ podRoutesDelayMs: POD_ROUTES_DELAY_MS, uptimeSeconds: LATE_BOOT_UPTIME_SECONDS })
  await victim.host.run(['ip', 'rule', 'delete', ...probeRule])

  // The second wait keeps the boot from affecting the next event.
  await Promise.all([sleep(Math.max(0, startMs + RETURN_WINDOW_MS - Date.now())), victim.waitUntilBootIsPast()])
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

/** Lets the victim lose the other nodes and their Pods for a while. The API server and the clients still reach it. */
export async function partitionVictim({ victim, nodes }: BenchCluster): Promise<number> {
  const others = nodes.filter((node) => node !== victim).flatMap(({ address, config }) => [address, config.podSubnet])
  const rules = `table ip partition {
    chain in { type filter hook prerouting priority -400; ip saddr { ${others.join()} } drop; }
    chain out { type filter hook postrouting priority 400; ip daddr { ${others.join()} } drop; }
  }\n`

  const startMs = Date.now()
  await victim.host.run(['nft', '-f', '-'], rules)
  await sleep(FALSE_ALARM_MS)
  await victim.host.run(['nft', 'delete', 'table', 'ip', 'partition'])
  return startMs
}

/** Stops the API server, and lets it continue. */
export async function stallApiServer({ server }: BenchCluster): Promise<number> {
  const startMs = Date.now()
  server.pause()
  await sleep(FALSE_ALARM_MS)
  server.resume()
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
