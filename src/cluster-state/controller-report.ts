// SPDX-License-Identifier: Apache-2.0
/**
 * Defines the report in which the leading controller publishes what the CLI cannot read from other API objects
 * (docs/dev/decisions/0029-controller-report.md). The built-in `view` role can read it, so it must contain no secret.
 */

import { createHash } from 'node:crypto'
import { type AccessProblem, parseAccessProblems } from '../diagnostics/access-problems.ts'
import type { PodSummary, ServiceBackends, TargetPortProbe } from '../diagnostics/backend-checks.ts'
import type { ClusterSnapshot } from '../diagnostics/checks/check.ts'
import { type ControlPlaneReport, parseControlPlaneReports } from '../diagnostics/control-plane-report.ts'
import { DEFAULT_POOL_CODES, type DefaultPoolWarning } from '../diagnostics/doctor-codes.ts'
import type { Remediation } from '../diagnostics/finding.ts'
import { BGP_PEERS, CONFIG_MAPS, SECRETS } from '../kube/api-resources.ts'
import { ObjectTrimmer } from '../kube/trim-cached-objects.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import { getNestedField, getNestedList, getNestedString, toStringMap } from '../lib/unstructured.ts'
import { COMPATIBILITY_MODES, type CompatibilityMode } from '../model/compatibility.ts'

export const CONTROLLER_REPORT_CONFIG_MAP = 'metallb-controller-report'
export const CONTROLLER_REPORT_KEY = 'report.json'
/** Interval at which the leader repeats its lookups and probes, and rewrites the report. */
export const REPORT_INTERVAL_MS = 300_000
/** Age at which a report is stale. It allows for one missed write and a minute of clock skew. */
export const MAX_REPORT_AGE_MS = 2 * REPORT_INTERVAL_MS + 60_000

/** The result of one of the controller's lookups, or why it failed. */
export type ReportedLookup<T> = Readonly<{ value: T } | { error: string }>

export type ControllerReport = Readonly<{
  version: string
  /** Time of the lookups and probes (ISO 8601). */
  at: string
  /** The leader election identity of the leader at that time. */
  leader: string
  /** The effective value of --lb-class. */
  loadBalancerClasses: readonly string[]
  /** The value of --compatibility. It is absent if that is empty. */
  compatibility?: readonly CompatibilityMode[]
  /**
   * The BGPPeers, the Secrets that they reference and the ConfigMap bgpextras, with placeholders for all secret values.
   * It is null if they do not fit into the report.
   */
  redactedObjects: readonly KubeObject[] | null
  /** The lines of the kube-proxy configuration that `checkStrictArp` reads. */
  kubeProxy: ReportedLookup<string>
  obsoleteKinds: ReportedLookup<readonly Remediation[]>
  webhookError: ReportedLookup<string | null>
  /** The missing permission that keeps the speakers from writing their ConfigurationStates, if any. */
  speakerAccess: ReportedLookup<readonly AccessProblem[]>
  /** It is absent without --check-guard-policy. */
  isGuardEnforced?: ReportedLookup<boolean | null>
  certificate: ClusterSnapshot['certificate']
  /** Up to MAX_LIST_ITEMS Services for which speakers have long reported nothing. It is absent if there are none. */
  unconfirmedServices?: readonly string[]
  /** Why the default pool differs from --addresses. It is absent without that flag. */
  defaultPoolWarnings?: readonly DefaultPoolWarning[]
  /** The VIPs of the API server, which the leader checks more often than `at` says. It is absent if there are none. */
  controlPlane?: readonly ControlPlaneReport[]
  /** The Pods of some Services. An entry applies only while the Service has the same `hashBackendSpec`. */
  backends: readonly Readonly<{ service: string; specHash: string; backends: ServiceBackends }>[]
}>

const MAX_TEXT_CHARS = 1000
export const MAX_LIST_ITEMS = 100
const PROBE_RESULTS = ['open', 'refused', 'undeclared', 'timeout'] as const
const SECRET_NAME = /^[a-z0-9][-a-z0-9.]{0,252}$/

/** Returns a hash of the fields of a Service on which the check of its Pods depends. */
export function hashBackendSpec({ spec }: KubeObject): string {
  const fields = [getNestedField(spec, 'selector'), getNestedField(spec, 'ports')]
  return createHash('sha256').update(JSON.stringify(fields)).digest('hex').slice(0, 16)
}

/** Parses a report, which another version may have written, and bounds its fields. Returns null if it is no report. */
export function parseControllerReport(report: unknown): ControllerReport | null {
  const [version, atMs] = [readText(report, 'version'), Date.parse(readText(report, 'at'))]
  if (version === '' || Number.isNaN(atMs)) return null
  const objects = getNestedField(report, 'redactedObjects')
  const unconfirmedServices = readList(report, 'unconfirmedServices').map((key) => readText(key))
  const compatibility = COMPATIBILITY_MODES.filter((mode) => readList(report, 'compatibility').includes(mode))
  const controlPlane = parseControlPlaneReports(readList(report, 'controlPlane'))
  return {
    version,
    at: new Date(atMs).toISOString(),
    leader: readText(report, 'leader'),
    loadBalancerClasses: readList(report, 'loadBalancerClasses').map((name) => readText(name)),
    ...(compatibility.length > 0 && { compatibility }),
    redactedObjects: Array.isArray(objects) ? parseRedactedObjects(objects) : null,
    kubeProxy: parseLookup(report, 'kubeProxy', (value) => readText(value)),
    obsoleteKinds: parseLookup(report, 'obsoleteKinds', (value) =>
      readList(value).map((item) => ({ message: readText(item, 'message'), fix: readText(item, 'fix') })),
    ),
    webhookError: parseLookup(report, 'webhookError', (value) => (value === null ? null : readText(value))),
    speakerAccess: parseLookup(report, 'speakerAccess', (value) => parseAccessProblems(readList(value))),
    ...(getNestedField(report, 'isGuardEnforced') !== undefined && {
      isGuardEnforced: parseLookup(report, 'isGuardEnforced', (value) => (value === null ? null : value === true)),
    }),
    certificate: parseCertificate(getNestedField(report, 'certificate')),
    ...(unconfirmedServices.length > 0 && { unconfirmedServices }),
    ...(getNestedField(report, 'defaultPoolWarnings') !== undefined && {
      defaultPoolWarnings: readList(report, 'defaultPoolWarnings').flatMap(parseDefaultPoolWarning),
    }),
    ...(controlPlane.length > 0 && { controlPlane }),
    backends: readList(report, 'backends').map((entry) => ({
      service: readText(entry, 'service'),
      specHash: readText(entry, 'specHash'),
      backends: parseBackends(getNestedField(entry, 'backends')),
    })),
  }
}

function readText(value: unknown, ...path: readonly string[]): string {
  return getNestedString(value, ...path).slice(0, MAX_TEXT_CHARS)
}

function readList(value: unknown, ...path: readonly string[]): readonly unknown[] {
  return getNestedList(value, ...path).slice(0, MAX_LIST_ITEMS)
}

function parseDefaultPoolWarning(warning: unknown): readonly DefaultPoolWarning[] {
  const code = DEFAULT_POOL_CODES.find((known) => known === getNestedField(warning, 'code'))
  return code === undefined ? [] : [{ code, message: readText(warning, 'message') }]
}

function parseLookup<T>(report: unknown, field: string, parse: (value: unknown) => T): ReportedLookup<T> {
  const value = getNestedField(report, field, 'value')
  if (value !== undefined) return { value: parse(value) }
  return { error: readText(report, field, 'error') || `the controller's report has no field ${field}` }
}

function parseRedactedObjects(objects: readonly unknown[]): readonly KubeObject[] {
  const trimmers = new Map([BGP_PEERS, SECRETS, CONFIG_MAPS].map((type) => [type.kind, new ObjectTrimmer(type)]))
  return objects.flatMap((object) => trimmers.get(getNestedString(object, 'kind'))?.trim(object) ?? [])
}

function parseCertificate(certificate: unknown): ControllerReport['certificate'] {
  const [endMs, secret] = [getNestedField(certificate, 'endMs'), readText(certificate, 'secret')]
  if (typeof endMs !== 'number' || Number.isNaN(new Date(endMs).getTime())) return null
  // The name becomes part of a suggested command.
  return { endMs, secret: SECRET_NAME.test(secret) ? secret : '' }
}

const parsePod = (pod: unknown): PodSummary => ({
  name: readText(pod, 'name'),
  address: '',
  isReady: getNestedField(pod, 'isReady') === true,
  waitingReason: readText(pod, 'waitingReason'),
  schedulingError: readText(pod, 'schedulingError'),
  nodeSelector: toStringMap(getNestedField(pod, 'nodeSelector')),
  ports: [],
})

function parseBackends(backends: unknown): ServiceBackends {
  return {
    selector: toStringMap(getNestedField(backends, 'selector')),
    pods: readList(backends, 'pods').map(parsePod),
    isComplete: getNestedField(backends, 'isComplete') === true,
    ports: readList(backends, 'ports').flatMap(parsePortProbe),
  }
}

function parsePortProbe(probe: unknown): readonly TargetPortProbe[] {
  const [target, openPort] = [getNestedField(probe, 'target'), getNestedField(probe, 'openPort')]
  const result = PROBE_RESULTS.find((name) => name === getNestedField(probe, 'result'))
  if (result === undefined) return []
  const refusingPod = readText(getNestedField(probe, 'refusingPod'))
  return [
    {
      target: typeof target === 'number' ? target : readText(target),
      result,
      ...(typeof openPort === 'number' && { openPort }),
      ...(refusingPod !== '' && { refusingPod }),
    },
  ]
}
