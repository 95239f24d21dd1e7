// SPDX-License-Identifier: Apache-2.0
/**
 * Explains a Service to a user who may read only its namespace. Only the Service, its EndpointSlices and its Events are
 * read. The daemons have already redacted the messages in them (model/service/tenant-redaction.ts).
 */

import type { CoreV1Event, V1Endpoint, V1EndpointSlice, V1Service } from '@kubernetes/client-node'
import {
  buildFact,
  type ExplainFact,
  type ExplainResponse,
  WITHOUT_ENDPOINTS_FACT,
} from '../../diagnostics/explain-response.ts'
import {
  DATA_PATH_EVENT_INTERVAL_MS,
  DATA_PATH_FAILED_CODE,
  DATA_PATH_PROBE_ANNOTATION,
  DATA_PATH_REPORT_INTERVAL_MS,
} from '../../findings/data-path-result.ts'
import { ADDRESS_ASSIGNED_CONDITION, ANNOUNCED_CONDITION } from '../../ipam/service-status.ts'
import { type ApiResource, ENDPOINT_SLICES, EVENTS, SERVICES } from '../../kube/api-resources.ts'
import { getObject, listObjects } from '../../kube/objects.ts'
import type { Clock } from '../../lib/clock.ts'
import { parseConditionReason } from '../../lib/event-condition-reason.ts'
import { type Json, readServerTimeMs } from '../../lib/kube-json.ts'
import { formatTime } from '../../lib/time-format.ts'
import { isAnnouncedWithoutEndpoints } from '../../model/service/compatibility.ts'
import { parseIp } from '../../net/ip.ts'
import { isIntentionallyNotAnnounced } from '../../plan/not-announced-reason.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { getClusterTimeMs } from '../cluster/installation.ts'
import { ignoreForbidden } from '../cluster/permissions.ts'
import type { NamespacedName } from '../object-arguments.ts'

/** What a tenant can read about a Service. A list is null if the user may not read it. */
export type TenantView = Readonly<{
  service: Json<V1Service> | null
  endpointSlices: readonly Json<V1EndpointSlice>[] | null
  events: readonly Json<CoreV1Event>[] | null
  missingPermissions: readonly string[]
}>

type Verdict = Pick<ExplainResponse, 'summary' | 'isUnhealthy' | 'code' | 'since'>
type Condition = Readonly<{ isTrue: boolean; code: string; message: string; since: string | null }>
type EndpointCount = Readonly<{ ready: number; total: number }>

/**
 * These limits bound untrusted input: other users of the namespace can write Events, and other controllers can write
 * conditions.
 */
const MAX_TEXT_CHARS = 1000
const MAX_EVENTS = 10
const MAX_ADDRESSES = 4
const LIMITED_VIEW =
  'The controller, the announcing nodes and the pools were not checked. To check them, ask an administrator for the role metallb-viewer.'

/** Reads and explains a Service with the permissions of the `view` role in its namespace. Throws KubeError. */
export async function explainServiceAsTenant(
  cluster: Cluster,
  { namespace, name }: NamespacedName,
  clock: Clock,
): Promise<ExplainResponse> {
  const missingPermissions: string[] = []
  const list = <T>(resource: ApiResource<T>, selectors: Readonly<{ labelSelector?: string; fieldSelector?: string }>) =>
    ignoreForbidden(listObjects(cluster.api, resource, { namespace, ...selectors }), (missing) =>
      missingPermissions.push(missing),
    )

  const [service, endpointSlices, events] = await Promise.all([
    getObject(cluster.api, SERVICES, { namespace, name }),
    list(ENDPOINT_SLICES, { labelSelector: `kubernetes.io/service-name=${name}` }),
    list(EVENTS, { fieldSelector: `involvedObject.kind=Service,involvedObject.name=${name}` }),
  ])

  const view = { service, endpointSlices, events, missingPermissions: missingPermissions.toSorted() }
  return buildTenantExplanation(`${namespace}/${name}`, view, getClusterTimeMs(cluster, clock))
}

/** Builds the explanation of the Service `name` (`namespace/name`). `view.service` is null if it does not exist. */
export function buildTenantExplanation(name: string, view: TenantView, nowMs: number): ExplainResponse {
  const at = new Date(nowMs).toISOString()
  const base = { at, version: '', kind: 'service', name, findings: [], remediation: null } as const
  if (view.service === null) {
    const summary = `Service ${name} does not exist`
    return { ...base, found: false, summary, isUnhealthy: false, code: null, since: null, steps: [], history: [] }
  }

  const endpoints = view.endpointSlices && countEndpoints(view.endpointSlices)
  // A Service may ask to be announced without ready endpoints. Their absence is then not a problem.
  const toleratesNoEndpoints =
    endpoints?.ready === 0 &&
    isAnnouncedWithoutEndpoints({
      annotations: view.service.metadata?.annotations ?? {},
      externalTrafficPolicy: view.service.spec?.externalTrafficPolicy === 'Local' ? 'Local' : 'Cluster',
      // A tenant cannot read the --compatibility flag, so the kube-vip mode is assumed to be on. If the mode is in fact
      // off, the Service's condition still reports the missing endpoints.
      compatibility: ['kube-vip'],
    })

  const endpointFacts: ExplainFact[] = []
  if (endpoints) endpointFacts.push(toleratesNoEndpoints ? WITHOUT_ENDPOINTS_FACT : describeEndpoints(endpoints))
  const steps = [
    { title: 'Address', facts: [describeAddress(view.service)] },
    { title: 'Announcement', facts: describeAnnouncement(view.service) },
    { title: 'Endpoints', facts: endpointFacts },
    { title: 'Not checked', facts: [LIMITED_VIEW, ...view.missingPermissions].map((text) => buildFact('note', text)) },
  ].filter(({ facts }) => facts.length > 0)

  // The Events of the data path probes are consulted only if the Service itself shows no problem.
  const verdict = evaluateService(view.service, toleratesNoEndpoints ? null : endpoints)
  const probeFailure = verdict.isUnhealthy ? null : findDataPathFailure(view, nowMs)
  return { ...base, found: true, ...(probeFailure ?? verdict), steps, history: listHistory(view) }
}

/** Returns the failure of a data path probe, unless a later Event reports a recovery or a new announcing node. */
function findDataPathFailure({ service, events }: TenantView, nowMs: number): Verdict | null {
  const areProbesDisabled = service?.metadata?.annotations?.[DATA_PATH_PROBE_ANNOTATION]?.toLowerCase() === 'false'
  if (areProbesDisabled) return null

  // A speaker repeats the Event while a failure persists, so an Event that is overdue for its repetition is ignored.
  const maxAgeMs = DATA_PATH_EVENT_INTERVAL_MS + DATA_PATH_REPORT_INTERVAL_MS
  const last = (events ?? [])
    .filter((event) => (event.involvedObject?.uid ?? '') === (service?.metadata?.uid ?? ''))
    .filter((event) => ['DataPathFailed', 'DataPathRecovered', 'nodeAssigned'].includes(truncate(event.reason)))
    .filter((event) => nowMs - getTimeMs(event) <= maxAgeMs)
    .toSorted((a, b) => getTimeMs(a) - getTimeMs(b))
    .at(-1)
  if (last?.reason !== 'DataPathFailed') return null

  const summary = `a test connection failed, and no recovery is reported. ${truncate(last.message)}`
  return { ...createProblem(summary), code: DATA_PATH_FAILED_CODE }
}

function getTimeMs(event: Json<CoreV1Event>): number {
  return readServerTimeMs(event, 'lastTimestamp', event.lastTimestamp ?? event.eventTime)
}

/**
 * Returns the first problem of a Service, checking its type, address, announcement and endpoints in turn. `endpoints`
 * is null if they are unknown or do not matter.
 */
function evaluateService(service: Json<V1Service>, endpoints: EndpointCount | null): Verdict {
  const addresses = listAddresses(service).join(', ')
  const assigned = readCondition(service, ADDRESS_ASSIGNED_CONDITION)
  const announced = readCondition(service, ANNOUNCED_CONDITION)
  const type = truncate(service.spec?.type)

  if (type !== 'LoadBalancer') {
    return createProblem(`it has type ${type}, but only a LoadBalancer Service gets an address`)
  }

  if (addresses === '') {
    if (assigned?.isTrue === false) return createProblem(`it has no address. ${assigned.message}`, assigned)
    const className = truncate(service.spec?.loadBalancerClass)
    const cause = className === '' ? 'is running' : `handles its loadBalancerClass ${className}`
    return createProblem(
      `it has no address, and no reason is reported. Ask an administrator whether a controller ${cause}.`,
    )
  }

  if (announced && isAnnouncementFailing(announced)) {
    return createProblem(`it has ${addresses}, but is not announced. ${announced.message}`, announced)
  }
  if (assigned && assigned.code !== 'Assigned') {
    return createProblem(`it keeps ${addresses}, but has a problem. ${assigned.message}`, assigned)
  }
  if (endpoints?.ready === 0 && announced?.code !== 'scaledToZero') {
    return createProblem(`it has ${addresses}, but no ready endpoint`)
  }
  return { summary: `it has ${addresses}, and no problem is reported`, isUnhealthy: false, code: null, since: null }
}

function createProblem(summary: string, condition?: Condition): Verdict {
  return { summary, isUnhealthy: true, code: condition?.code ?? null, since: condition?.since ?? null }
}

function describeAddress(service: Json<V1Service>): ExplainFact {
  const addresses = listAddresses(service).join(', ')
  if (addresses === '') return buildFact('problem', 'none is assigned')

  const assigned = readCondition(service, ADDRESS_ASSIGNED_CONDITION)
  return buildFact('ok', assigned?.code === 'Assigned' ? `${addresses} ${assigned.message}` : addresses)
}

/**
 * Describes the Announced condition. That condition is set only after a failure, and does not change while no
 * controller runs, so it never proves success.
 */
function describeAnnouncement(service: Json<V1Service>): readonly ExplainFact[] {
  if (listAddresses(service).length === 0) return []

  const announced = readCondition(service, ANNOUNCED_CONDITION)
  if (announced?.isTrue !== false) return [buildFact('note', 'no failure is reported')]
  if (isAnnouncementFailing(announced)) return [buildFact('problem', 'no node announces the address')]
  return [buildFact('note', announced.message)]
}

function isAnnouncementFailing({ isTrue, code }: Condition): boolean {
  return !isTrue && !isIntentionallyNotAnnounced(code)
}

function describeEndpoints({ ready, total }: EndpointCount): ExplainFact {
  if (total === 0) {
    return buildFact('problem', "there are none. Check that the Service's selector matches running Pods.")
  }
  return buildFact(ready > 0 ? 'ok' : 'problem', `${ready} of ${total} ready`)
}

/** A dual-stack Pod is in one slice of each family, and counts once. An unset `ready` means ready. */
function countEndpoints(slices: readonly Json<V1EndpointSlice>[]): EndpointCount {
  const endpoints = slices.flatMap((slice) => slice.endpoints ?? [])
  const ready = endpoints.filter((endpoint) => endpoint.conditions?.ready !== false)
  return { ready: countPods(ready), total: countPods(endpoints) }
}

function countPods(endpoints: readonly Json<V1Endpoint>[]): number {
  return new Set(endpoints.map((endpoint) => endpoint.targetRef?.name || endpoint.addresses?.[0])).size
}

/** Returns the latest Events, oldest first, without those of a deleted Service of the same name. */
function listHistory({ service, events }: TenantView): ExplainResponse['history'] {
  const uids = new Set(['', service?.metadata?.uid ?? ''])
  return (events ?? [])
    .filter((event) => uids.has(event.involvedObject?.uid ?? ''))
    .flatMap((event) => toHistoryEntry(event) ?? [])
    .toSorted((a, b) => Date.parse(a.at) - Date.parse(b.at))
    .slice(-MAX_EVENTS)
}

/** Converts an Event to an entry of the history. Returns null if the Event has no valid time. */
function toHistoryEntry(event: Json<CoreV1Event>): ExplainResponse['history'][number] | null {
  const at = normalizeTime(event.lastTimestamp) ?? normalizeTime(event.eventTime)
  if (at === null) return null

  // A repeated Event is listed at the time of its last occurrence, so the message mentions the earlier occurrences.
  const isRepeated = (event.count ?? 1) > 1
  const repeats = isRepeated ? ` (${event.count} times since ${formatTime(event.firstTimestamp ?? '')})` : ''
  return { at, message: `${truncate(event.reason)}: ${truncate(event.message)}${repeats}` }
}

function listAddresses(service: Json<V1Service>): readonly string[] {
  const ingress = (service.status?.loadBalancer?.ingress ?? []).slice(0, MAX_ADDRESSES)
  return ingress.map((entry) => entry.ip ?? '').filter((ip) => parseIp(ip))
}

function readCondition(service: Json<V1Service>, type: string): Condition | null {
  const found = (service.status?.conditions ?? []).find((condition) => condition.type === type)
  if (found === undefined) return null
  return {
    isTrue: found.status === 'True',
    code: parseConditionReason(truncate(found.reason)),
    message: truncate(found.message),
    since: normalizeTime(found.lastTransitionTime),
  }
}

function truncate(text: string | undefined): string {
  return (text ?? '').slice(0, MAX_TEXT_CHARS)
}

function normalizeTime(time: string | undefined): string | null {
  const timeMs = Date.parse(time ?? '')
  return Number.isNaN(timeMs) ? null : new Date(timeMs).toISOString()
}
