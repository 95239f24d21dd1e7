// SPDX-License-Identifier: Apache-2.0
/** Builds the controller's report for the CLI (cluster-state/controller-report.ts). */

import * as v from 'valibot'
import { type ControllerReport, hashBackendSpec, MAX_LIST_ITEMS } from '../../cluster-state/controller-report.ts'
import { prioritizeForPodCheck } from '../../cluster-state/pod-check-order.ts'
import type { StatusSources } from '../../cluster-state/status-sources.ts'
import { extractStrictArpSettings } from '../../findings/kube-proxy-strict-arp.ts'
import { findPodToDiagnose, type PodSummary, type ServiceBackends } from '../../findings/service-backends.ts'
import type { Clock } from '../../lib/clock.ts'
import type { KubeObject } from '../../lib/kube-object.ts'
import { COMMIT, VERSION } from '../../lib/version.ts'
import type { VipReport } from '../../model/node/vip-report.ts'
import { StringMap } from '../../model/object-schemas.ts'
import type { ControllerView } from '../controller.ts'
import type { BackendPodProber } from './backend-pod-prober.ts'
import type { InstallationReader } from './installation-facts-reader.ts'

export type ReportSources = Pick<StatusSources, 'leader' | 'certificate'> &
  Readonly<{
    view: ControllerView
    clock: Pick<Clock, 'wallMs'>
    classes: readonly string[]
    readInstallation: InstallationReader
    probePods: BackendPodProber
    /** Returns the BGPPeers and the Secrets that they reference, without passwords. */
    listRedactedPeersAndSecrets(): readonly KubeObject[]
  }>

/** The part of the report that costs API requests and probes. */
export type ReportLookups = Pick<
  ControllerReport,
  | 'at'
  | 'kubeProxy'
  | 'obsoleteKinds'
  | 'webhookError'
  | 'speakerAccess'
  | 'isGuardEnforced'
  | 'unconfirmedServices'
  | 'backends'
>

/** Together these limits keep the report below the 1 MiB that a ConfigMap may hold. */
const MAX_OBJECTS_BYTES = 600_000
const MAX_BACKEND_ENTRY_BYTES = 10_000

const ANONYMOUS_POD = { name: '', address: '', waitingReason: '', schedulingError: '', nodeSelector: {}, ports: [] }

/**
 * Runs the lookups and Pod probes of the report. `focus` is a Service (`namespace/name`) whose Pods are checked first.
 * Without `refresh`, lookups of the last 10 s are reused.
 */
export async function runReportLookups(
  { view, readInstallation, probePods, clock }: ReportSources,
  { refresh, focus = '' }: Readonly<{ refresh: boolean; focus?: string }>,
): Promise<ReportLookups> {
  const services = prioritizeForPodCheck(view, focus)
  const [installation, probed] = await Promise.all([readInstallation(refresh), probePods(services)])
  const { kubeProxy, ...lookups } = installation

  const backends = services.flatMap((object) => {
    const service = `${object.metadata.namespace}/${object.metadata.name}`
    const found = probed.get(service)
    if (!found) return []

    const entry = { service, specHash: hashBackendSpec(object), backends: reduceBackends(found) }
    return measureJsonBytes(entry) <= MAX_BACKEND_ENTRY_BYTES ? entry : []
  })

  const unconfirmedServices = view.listUnconfirmedServices().slice(0, MAX_LIST_ITEMS)
  return {
    at: new Date(clock.wallMs()).toISOString(),
    kubeProxy: 'value' in kubeProxy ? { value: extractStrictArpSettings(kubeProxy.value) } : kubeProxy,
    ...lookups,
    ...(unconfirmedServices.length > 0 && { unconfirmedServices }),
    backends,
  }
}

/** Combines the results of the lookups with the controller's current settings and cached objects. */
export function buildControllerReport(
  sources: ReportSources,
  lookups: ReportLookups,
  controlPlane: readonly VipReport[] = [],
): ControllerReport {
  const configMaps = sources.view.configuration.objects.filter(({ kind }) => kind === 'ConfigMap')
  const objects = [...sources.listRedactedPeersAndSecrets(), ...configMaps.map(redactBgpExtras)]
  const doObjectsFit = measureJsonBytes(objects) <= MAX_OBJECTS_BYTES

  const { compatibility } = sources.view.services
  const findings = sources.view.getFindings()

  return {
    version: VERSION,
    commit: COMMIT,
    leader: sources.leader() ?? '',
    loadBalancerClasses: sources.classes,
    ...(compatibility.length > 0 && { compatibility }),
    certificate: sources.certificate(),
    ...lookups,
    diagnosedOtherServices: listDiagnosedOtherServices(sources.view),
    ...(findings.length > 0 && { findings }),
    ...(controlPlane.length > 0 && { controlPlane }),
    redactedObjects: doObjectsFit ? objects : null,
  }
}

/** Returns the report's field `diagnosedOtherServices`. */
export function listDiagnosedOtherServices({ services: { diagnosedOtherServices } }: ControllerView): string[] | null {
  return diagnosedOtherServices.size <= MAX_LIST_ITEMS ? [...diagnosedOtherServices].toSorted() : null
}

/** FRR configuration can contain passwords, and only its presence is validated. */
function redactBgpExtras({ apiVersion, kind, metadata: { name, namespace }, data }: KubeObject): KubeObject {
  const extras = v.parse(StringMap, data)['extras'] ? 'redacted' : ''
  return { apiVersion, kind, metadata: { name, namespace, labels: {}, annotations: {} }, data: { extras } }
}

/** Keeps the details of the one Pod that a diagnosis names, and only the readiness of the other Pods. */
function reduceBackends(backends: ServiceBackends): ServiceBackends {
  const hasReadyPod = backends.pods.some(({ isReady }) => isReady)
  const diagnosed = hasReadyPod ? undefined : findPodToDiagnose(backends.pods)

  const others = backends.pods.filter((pod) => pod !== diagnosed)
  const pods: PodSummary[] = others.map(({ isReady }) => ({ ...ANONYMOUS_POD, isReady }))
  if (diagnosed) pods.unshift({ ...diagnosed, address: '', ports: [], udpPorts: [] })
  return { ...backends, pods }
}

function measureJsonBytes(value: unknown): number {
  return Buffer.byteLength(JSON.stringify(value))
}
