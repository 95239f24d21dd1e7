// SPDX-License-Identifier: Apache-2.0
/**
 * Worker process that only runs fleet health checks, with the memory settings of a daemon. Responds to every IPC
 * message with its resource usage.
 */

import { enableLowMemoryMode } from '../../src/daemon/lifecycle.ts'
import {
  MemberHealthProber,
  type ProbedMember,
} from '../../src/features/fleet/fleet-controller/probing/health-prober.ts'
import type { HealthCheckConfig } from '../../src/features/fleet/policy/global-service.ts'
import { systemClock } from '../../src/lib/clock.ts'
import { estimateWorkingSetMb } from '../framework/netns/working-set.ts'

export type ProberUsage = Readonly<{ up: number; cpuMs: number; workingSetMb: number }>

const [port, services, clusters, intervalMs] = process.argv.slice(2).map(Number)
if (!port || !services || !clusters || !intervalMs)
  throw new Error('expected the arguments: port, services, clusters, interval')

const probe = { type: 'http', path: '/health', host: null, port: null } as const
const check: HealthCheckConfig = { probe, intervalMs, timeoutMs: 1000, successThreshold: 2, failureThreshold: 3 }
const members = new Map<string, ProbedMember>()
for (let service = 1; service <= services; service++) {
  for (let cluster = 1; cluster <= clusters; cluster++)
    members.set(`${service}/${cluster}`, {
      check,
      probeAddresses: [`127.0.${cluster}.${service}:${port}`],
      tenant: `default/${cluster}`,
    })
}

systemClock.after(5000, enableLowMemoryMode)
const prober = new MemberHealthProber({ clock: systemClock, random: Math.random, onChange: () => {} })
prober.set(members)

process.on('message', () => {
  const { user, system } = process.cpuUsage()
  const up = [...members.keys()].filter((key) => prober.getHistory(key)?.health === 'up').length
  const usage: ProberUsage = { up, cpuMs: (user + system) / 1000, workingSetMb: estimateWorkingSetMb(process.pid) }
  process.send?.(usage)
})
process.on('disconnect', () => process.exit(0))
