// SPDX-License-Identifier: Apache-2.0
/** Decides whether the verdict of `doctor --probe` agrees with what the client of the lifecycle test has seen. */

import { UNPROBED_PORTS_REASON } from '../../../src/features/data-path-probe/messages.ts'
import type { Finding } from '../../../src/findings/finding.ts'
import { mention } from '../mention.ts'
import type { TimeSpan } from '../netns/arp-claim-log.ts'
import type { FailedRequest } from './oracle.ts'

export type DoctorVerdict = Readonly<{
  exitStatus: number | null
  findings: readonly Pick<Finding, 'code' | 'severity' | 'concerns'>[]
  /** What `doctor` lists as not checked in this cluster. */
  notChecked: readonly string[]
}>

/** The span begins `SETTLED_MS` before `doctor` started, and ends when it exited. */
export type ClientRecord = TimeSpan &
  Readonly<{
    /** The addresses of each Service of the default namespace, by its name. */
    addresses: ReadonlyMap<string, readonly string[]>
    failures: readonly FailedRequest[]
    /**
     * The balanced addresses whose requests miss a Pod. A node without kube-proxy's rules routes its share of an on-link
     * address back to the announcer, so the path through it is broken although no request fails.
     */
    unbalancedIps: readonly string[]
  }>

/** Time for which nothing has changed when `doctor` runs. */
export const SETTLED_MS = 30_000
/** A path fails if this many of the requests in the last `RECENT_MS` failed, which is 10 %. A busy machine loses fewer. */
const MIN_FAILED_REQUESTS = 10
const RECENT_MS = 10_000
/** The codes that call a Service unreachable. */
const UNREACHABLE_CODES: ReadonlySet<Finding['code']> = new Set(['dataPathFailed', 'addressUnresponsive'])

/** Returns a message for each silent outage and each false alarm. */
export function findDisagreements(verdict: DoctorVerdict, client: ClientRecord): string[] {
  const isListed = (name: string) => isListedAsNotChecked(`default/${name}`, verdict.notChecked)
  const missed = seesNoPresentProblem(verdict) ? listFailingServices(client).filter((name) => !isListed(name)) : []
  const falseAlarms = [...client.addresses].flatMap(([name, ips]) => {
    if (client.failures.some(({ ip, atMs }) => ips.includes(ip) && atMs >= client.fromMs)) return []
    if (client.unbalancedIps.some((ip) => ips.includes(ip))) return []
    const finding = verdict.findings.find(
      ({ code, severity, concerns }) =>
        UNREACHABLE_CODES.has(code) && severity === 'error' && concerns?.includes(`Service default/${name}`),
    )
    return finding ? `doctor reports ${finding.code} for ${name}, which the client always reaches` : []
  })
  return [...missed.map((name) => `doctor exits with 0, although requests to ${name} fail`), ...falseAlarms]
}

/** The test's own faults keep the warning `nodeFlapping` up for an hour, which must not pass for the report of an outage. */
function seesNoPresentProblem({ exitStatus, findings }: DoctorVerdict): boolean {
  const problems = findings.filter(({ severity }) => severity !== 'note')
  return exitStatus === 0 || (problems.length > 0 && problems.every(({ code }) => code === 'nodeFlapping'))
}

/** Reports whether a line names the current path of a Service, and not only its other ports or its successor. */
export function isListedAsNotChecked(service: string, lines: readonly string[]): boolean {
  return lines.some((line) => !isAboutOtherPath(line) && line.split(/[\s,.:;]+/).includes(service))
}

function isAboutOtherPath(line: string): boolean {
  return line.includes(UNPROBED_PORTS_REASON) || mention('after a failover').test(line)
}

/** Returns the names of the Services of which an address fails at the end of the span. */
export function listFailingServices({ addresses, failures, toMs }: ClientRecord): string[] {
  const recent = Map.groupBy(
    failures.filter(({ atMs }) => atMs >= toMs - RECENT_MS),
    ({ ip }) => ip,
  )
  const isFailing = (ip: string) => (recent.get(ip)?.length ?? 0) >= MIN_FAILED_REQUESTS
  return [...addresses].flatMap(([name, ips]) => (ips.some(isFailing) ? name : []))
}
