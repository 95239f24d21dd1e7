// SPDX-License-Identifier: Apache-2.0
/** Implements the diagnostics' ClusterReader with objects that are already listed, and with the controller's report. */
import type { V1NetworkPolicy } from '@kubernetes/client-node'
import type { ClusterView } from '../../cluster-state/cluster-view.ts'
import { type ControllerReport, hashBackendSpec, type ReportedLookup } from '../../cluster-state/controller-report.ts'
import {
  type ClusterReader,
  parseAddressConflictEvents,
  parseGlobalServiceRow,
  parseSessionRow,
} from '../../cluster-state/diagnostics/cluster-reader.ts'
import { findSpeakerCreationFailure } from '../../cluster-state/pod-security-check.ts'
import { SpeakerInventoryBuilder } from '../../cluster-state/speaker-inventory.ts'
import { isSpeakerPod } from '../../daemon/speaker-pods.ts'
import type { FetchedValueOrThrow, InstallationState } from '../../diagnostics/checks/check.ts'
import { findComponentWorkload, isWithinRolloutGrace, parseComponentPod } from '../../diagnostics/rollout.ts'
import { EVENTS, NETWORK_POLICIES } from '../../kube/api-resources.ts'
import { listObjects, listPage } from '../../kube/objects.ts'
import type { Clock } from '../../lib/clock.ts'
import { OperationalError } from '../../lib/errors.ts'
import type { Json } from '../../lib/kube-json.ts'
import type { KubeObject } from '../../lib/kube-object.ts'
import type { Endpoint } from '../../model/endpoint-slice.ts'
import { isFleetManaged } from '../../model/fleet-annotations.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { describeError } from '../cluster/describe-error.ts'
import { FLEET_CONTROLLER_LEASE, readLeader } from '../cluster/installation.ts'
import { listAccessReports } from './daemon-access.ts'
import type { ClusterObjects, ReadFailures } from './list-cluster-objects.ts'

export type ReaderInputs = Readonly<{
  view: ClusterView
  objects: ClusterObjects
  /** The controller's report, or null if it is missing or stale. */
  report: ControllerReport | null
  /** The endpoints of the Service that is being explained, if any. */
  endpoints: readonly Endpoint[] | null
  failures: ReadFailures
  clock: Clock
  nowMs: number
}>

/** Creates the reader, after listing the objects that only some clusters need. It requests only NetworkPolicies later. */
export async function createListedClusterReader(cluster: Cluster, inputs: ReaderInputs): Promise<ClusterReader> {
  const { view, objects, report, failures, nowMs } = inputs
  const isShared = Iterator.from(view.services.values()).some(({ service }) => isFleetManaged(service))
  // Without a shared Service, GlobalServices are listed only to find out whether their CRD is missing.
  if (!isShared) delete failures.reasons.GlobalService
  const globalServices = isShared ? objects.globalServices : []
  const installation = await readInstallation(cluster, inputs)
  const builder = new SpeakerInventoryBuilder()
  for (const pod of objects.pods ?? []) builder.addPod(pod)
  for (const state of objects.configurationStates ?? []) builder.addConfigurationState(state)
  const speakers = objects.pods && builder.build()
  const rollout = speakers && {
    pods: speakers.pods,
    speakers: findComponentWorkload(objects.workloads, 'speaker'),
    controllers: findComponentWorkload(objects.workloads, 'controller'),
  }
  const globalRows = globalServices?.map(parseGlobalServiceRow) ?? null
  return {
    speakers: () => Promise.resolve(speakers?.running ?? null),
    notRunningSpeakers: () => Promise.resolve(speakers?.notRunning ?? null),
    rollout: () => Promise.resolve(rollout),
    sessions: () => Promise.resolve(objects.sessionStates?.flatMap(parseSessionRow) ?? null),
    conflicts: () =>
      Promise.resolve(objects.conflictEvents && parseAddressConflictEvents(objects.conflictEvents, nowMs)),
    states: () => Promise.resolve(objects.configurationStates),
    installation: () => Promise.resolve(installation),
    moves: () => Promise.resolve(null),
    endpoints: () => Promise.resolve(inputs.endpoints),
    pods: (services) => Promise.resolve(selectReportedBackends(report, services)),
    serviceCidrs: () => Promise.resolve(objects.serviceCidrs),
    networkPolicies: (namespace) => listNetworkPolicies(cluster, namespace),
    globalServices: (one) =>
      Promise.resolve(globalRows?.filter(({ service }) => !one || service === `${one.namespace}/${one.name}`) ?? null),
  }
}

const MAX_NETWORK_POLICIES = 100

/** Returns null if the list fails or is too long. A failed probe then remains a finding, so nothing is unknown. */
async function listNetworkPolicies(
  { api }: Cluster,
  namespace: string,
): Promise<readonly Json<V1NetworkPolicy>[] | null> {
  try {
    const query = { limit: String(MAX_NETWORK_POLICIES) }
    const { items, metadata } = await listPage(api, NETWORK_POLICIES, { namespace, query })
    return metadata?.continue ? null : items
  } catch (error) {
    if (error instanceof OperationalError) return null
    throw error
  }
}

async function readInstallation(cluster: Cluster, inputs: ReaderInputs): Promise<InstallationState> {
  const { view, objects, report, failures } = inputs
  const { namespace } = view.configuration
  const filter = { namespace, fieldSelector: 'reason=FailedCreate,involvedObject.kind=DaemonSet' }
  const hasSpeakers = objects.pods?.some(isSpeakerPod) ?? false
  const events =
    hasSpeakers && !isSpeakerPodOverdue(inputs)
      ? []
      : objects.pods && (await failures.tolerate('Event', listObjects(cluster.api, EVENTS, filter)))
  const creationError = events && { value: findSpeakerCreationFailure(events, namespace, hasSpeakers) }
  const unreported = { error: failures.reasons.ControllerReport ?? '' }
  return {
    speakerCreationError: toAccessor(creationError ?? { error: failures.reasons.Pod ?? failures.reasons.Event ?? '' }),
    kubeProxy: toAccessor(report?.kubeProxy ?? unreported),
    obsoleteKinds: toAccessor(report?.obsoleteKinds ?? unreported),
    webhookError: toAccessor(report?.webhookError ?? unreported),
    speakerAccess: toAccessor(report?.speakerAccess ?? unreported),
    isGuardEnforced: report?.isGuardEnforced && toAccessor(report.isGuardEnforced),
    accessReports: listAccessReports(objects, inputs.nowMs),
    missingCrds: [...failures.missingCrds.keys()],
    ...(await readFleetController(cluster, inputs)),
  }
}

/** Events outlive their cause, so they count only while the DaemonSet has lacked a Pod for longer than a rollout explains. */
function isSpeakerPodOverdue({ objects, nowMs }: ReaderInputs): boolean {
  const { desired = 0, changedMs = 0 } = findComponentWorkload(objects.workloads, 'speaker') ?? {}
  return desired > (objects.pods?.filter(isSpeakerPod).length ?? 0) && !isWithinRolloutGrace(changedMs, nowMs)
}

/** Reads the fleet controller's Lease, but only if Kubernetes has acted on its Deployment or on one of its Pods. */
async function readFleetController(
  cluster: Cluster,
  { objects, clock }: ReaderInputs,
): Promise<Pick<InstallationState, 'fleet'>> {
  const workload = findComponentWorkload(objects.workloads, 'fleet')
  const hasPod = objects.pods?.map(parseComponentPod).some((pod) => pod?.component === 'fleet' && pod.isReady !== null)
  if (!objects.pods || (!workload && !hasPod)) return {}
  try {
    return {
      fleet: { workload, leader: toAccessor({ value: await readLeader(cluster, clock, FLEET_CONTROLLER_LEASE) }) },
    }
  } catch (error) {
    if (!(error instanceof OperationalError)) throw error
    return { fleet: { workload, leader: toAccessor<null>({ error: describeError(error) }) } }
  }
}

function toAccessor<T>(lookup: ReportedLookup<T>): FetchedValueOrThrow<T> {
  return () => {
    if ('error' in lookup) throw new OperationalError({ code: 'unread' }, lookup.error)
    return lookup.value
  }
}

/** Omits the result for a Service whose selector or ports have changed since the controller checked its Pods. */
function selectReportedBackends(report: ControllerReport | null, services: readonly KubeObject[]) {
  const byKey = new Map(services.map((object) => [`${object.metadata.namespace}/${object.metadata.name}`, object]))
  return new Map(
    report?.backends.flatMap(({ service, specHash, backends }) => {
      const object = byKey.get(service)
      return object && hashBackendSpec(object) === specHash ? [[service, backends] as const] : []
    }),
  )
}
