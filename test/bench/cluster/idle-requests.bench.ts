// SPDX-License-Identifier: Apache-2.0
/** Counts the API requests of an idle installation: two controllers, three speakers and one Layer 2 Service. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { AuditEvent } from '../../framework/apiserver/audit-log.ts'
import type { MetallbProcess } from '../../framework/apiserver/metallb-process.ts'
import { waitForObjects } from '../../framework/apiserver/wait-for-objects.ts'
import { run } from '../../framework/netns/run-command.ts'
import type { Measurement } from '../measurement.ts'
import { createBenchCluster, L2_STATUSES, startController, startSpeaker, startStandby } from './cluster-fixture.ts'
import { createEndpoints, createServices, NODE } from './service-churn.ts'

const NODES = { [NODE]: '192.168.1.11', 'node-2': '192.168.1.12', 'node-3': '192.168.1.13' }
/** Time for the first status writes and permission reviews. */
const SETTLE_MS = 30_000
/** The longest period of any request, so that each kind is counted. */
const MEASURED_MINUTES = 5

/** Returns requests per minute from the API server's audit log, without watches. */
export async function bench(): Promise<readonly Measurement[]> {
  const fixture = await createBenchCluster({ nodes: NODES })
  const { server } = fixture
  const daemons: MetallbProcess[] = []
  try {
    daemons.push(await startController(fixture), await startStandby(fixture))
    for (const [index, [node, address]] of Object.entries(NODES).entries()) {
      await run(['ip', 'address', 'replace', `${address}/24`, 'dev', 'node0'])
      daemons.push(await startSpeaker(fixture, [], { node, address, port: 7473 + index }))
    }
    await createEndpoints(server.client, 0, 1)
    await createServices(server.client, 0, 1)
    await waitForObjects(server.client, L2_STATUSES, {
      holds: ({ size }) => size > 0,
      what: 'the Service is announced',
    })
    await sleep(SETTLE_MS)
    const since = server.readAuditEvents({ withSelfReviews: true }).length
    await sleep(MEASURED_MINUTES * 60_000)
    const exited = daemons.find(({ hasExited }) => hasExited)
    if (exited) throw new Error(`a daemon has exited: ${exited.formatLogTail()}`)
    return summarize(server.readAuditEvents({ withSelfReviews: true }).slice(since).filter(isCounted))
  } finally {
    await Promise.all(daemons.map((daemon) => daemon.kill()))
    await server.stop()
  }
}

function isCounted({ user, verb, stage }: AuditEvent): boolean {
  const isOurs = user.username.startsWith('system:serviceaccount:metallb-system:')
  return isOurs && verb !== 'watch' && stage === 'ResponseComplete'
}

function summarize(requests: readonly AuditEvent[]): Measurement[] {
  const byKind = Map.groupBy(
    requests,
    ({ verb, objectRef, requestURI }) => `${verb} ${objectRef?.resource ?? requestURI}`,
  )
  if (!byKind.has('update leases')) throw new Error('the audit log has no renewal of the Lease')
  const note = Array.from(byKind, ([kind, { length }]) => `${length / MEASURED_MINUTES} ${kind}`).join(', ')
  const name = 'three idle nodes: API requests a minute, without watches'
  return [{ name, value: requests.length / MEASURED_MINUTES, unit: '', threshold: 40, note }]
}
