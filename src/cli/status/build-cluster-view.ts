// SPDX-License-Identifier: Apache-2.0
/** Builds the view that the diagnostics read, by filling caches like the controller's from listed objects. */

import * as v from 'valibot'
import { type ClusterView, findLostNodes } from '../../cluster-state/cluster-view.ts'
import type { ControllerReport } from '../../cluster-state/controller-report.ts'
import { NodeNetworkIndex } from '../../cluster-state/node-networks.ts'
import { buildAllocationTable } from '../../cluster-state/responses/service-dry-run.ts'
import { ServiceCache } from '../../cluster-state/service-cache.ts'
import { ConfigStore } from '../../daemon/config-store.ts'
import { ALLOCATED_FROM_POOL_ANNOTATION } from '../../ipam/converge-service.ts'
import { ReservationStore } from '../../ipam/reservation-store.ts'
import { ADDRESS_ASSIGNED_CONDITION } from '../../ipam/service-status.ts'
import { BGP_PEERS, CONFIGURATION_STATES } from '../../kube/api-resources.ts'
import { ObjectTrimmer } from '../../kube/trim-cached-objects.ts'
import type { Clock } from '../../lib/clock.ts'
import { findCondition, type KubeObject } from '../../lib/kube-object.ts'
import { parseConfigurationState } from '../../model/configuration-state.ts'
import { ServiceSpecFields } from '../../model/object-schemas.ts'
import { listPasswordSecretKeys } from '../../model/peer/bgp-passwords-secret.ts'
import { buildPlaceholderSecret } from '../../model/peer/redact-bgp-passwords.ts'
import { NO_LB_CLASS } from '../../model/service/service.ts'
import type { ClusterObjects, ReadFailures } from './list-cluster-objects.ts'

export type ViewInputs = Readonly<{
  namespace: string
  clock: Clock
  objects: ClusterObjects
  report: ControllerReport | null
  hasLeader: boolean
  failures: ReadFailures
  /**
   * Reads the serialized last known good configuration. It is called only if the current configuration has an error.
   */
  readLastGood(): Promise<string | null>
}>

/**
 * Builds the view by replaying the listed objects into the controller's own cache classes, as if a watch had delivered
 * them. The addresses of Services are those in their status, because nothing is allocated here.
 */
export async function buildClusterView(inputs: ViewInputs): Promise<ClusterView> {
  const { namespace, clock, objects, report } = inputs
  const configuration = new ConfigStore(namespace)
  const services = new ServiceCache({
    classes: report?.loadBalancerClasses ?? inferClasses(objects.cached),
    compatibility: report?.compatibility,
    fillDefaults: false,
  })
  const reservationStore = new ReservationStore(namespace)
  const networks = new NodeNetworkIndex({ namespace, clock, onChange: () => {} })

  const trimmer = new ObjectTrimmer(CONFIGURATION_STATES)
  const states = objects.configurationStates?.flatMap((state) => trimmer.trim(state) ?? []) ?? []
  const bgpObjects = resolveBgpObjects(inputs)
  for (const object of [...objects.cached, ...states, ...bgpObjects]) {
    const event = { type: 'applied', object } as const
    configuration.apply(event)
    for (const cache of [services, reservationStore, networks]) cache.onEvent(event)
  }

  // While the configuration has an error, the daemons keep using the last known good one, so the view does too.
  configuration.reload()
  const hasConfigError = configuration.staleParts.length > 0
  const lastGood = hasConfigError ? await inputs.readLastGood() : null
  if (lastGood !== null) configuration.restoreLastGood(lastGood)
  const model = lastGood === null ? configuration.model : configuration.reload()

  if (model) objects.announcements?.setLostNodes(findLostNodes(model, states.map(parseConfigurationState)))
  const announcers = objects.announcements?.all() ?? null

  const getExcludedAddresses = () => networks.getExcludedAddresses(model, report?.controlPlane)
  const view = { configuration, services, reservationStore, getExcludedAddresses }
  const table = model && (await buildAllocationTable(view, model))
  const counters = table?.getCounters() ?? []

  // A stale report still tells which address is a VIP, but not which node owns the VIP.
  const isStale = inputs.failures.reasons.ControllerReport !== undefined
  const controlPlane = (report?.controlPlane ?? []).map((vip) => (isStale ? { ...vip, observations: [] } : vip))

  return {
    ...view,
    isLeader: () => inputs.hasLeader,
    getPoolCounters: () => counters,
    listFreeAddresses: (pool, family) => (table?.pool(pool) ? table.listFree(pool, family) : []),
    listAnnouncers: () => announcers,
    listUnconfirmedServices: () => report?.unconfirmedServices ?? [],
    getFindings: () => report?.findings ?? [],
    readControlPlane: () => Promise.resolve(controlPlane),
  }
}

/** Returns the classes of the Services that a controller has written to, as a substitute for its `--lb-class` flag. */
function inferClasses(objects: readonly KubeObject[]): readonly string[] {
  const classes = objects
    .filter(isHandledService)
    .map(({ spec }) => v.parse(ServiceSpecFields, spec).loadBalancerClass || NO_LB_CLASS)
  return [...new Set(classes)]
}

function isHandledService(object: KubeObject): boolean {
  if (object.kind !== 'Service') return false
  if (ALLOCATED_FROM_POOL_ANNOTATION in object.metadata.annotations) return true
  return 'status' in findCondition(object, ADDRESS_ASSIGNED_CONDITION)
}

/**
 * Returns the objects of the BGP configuration, although a viewer may not read all of them:
 *
 * - The BGPPeers are the listed ones, or the redacted copies in the controller's report if the list has failed.
 * - The CLI never reads the password Secrets and the ConfigMap bgpextras. A current report has redacted copies of them.
 * - A Secret that the report does not cover is assumed to be valid, and gets a placeholder.
 *
 * Updates `failures` with what remains unknown.
 */
function resolveBgpObjects({ namespace, objects, report, hasLeader, failures }: ViewInputs): readonly KubeObject[] {
  const { reasons } = failures
  const reportedPeers = report?.redactedObjects?.filter(({ kind }) => kind === 'BGPPeer') ?? []
  const isReportCurrent = reasons.ControllerReport === undefined
  const currentCopies = isReportCurrent ? (report?.redactedObjects ?? null) : null
  revisePeerFailure(failures, { hasCurrentCopies: currentCopies !== null, hasLeader })

  const peers = objects.peers ?? reportedPeers

  // The report covers a Secret if the BGPPeers in the report refer to every key that `peers` need from that Secret.
  const coveredKeysBySecret = listPasswordSecretKeys(currentCopies ? reportedPeers : [])
  const neededKeysBySecret = listPasswordSecretKeys(peers)
  const placeholderSecrets = [...neededKeysBySecret]
    .filter(([name, keys]) => !keys.isSubsetOf(coveredKeysBySecret.get(name) ?? new Set()))
    .map(([name, keys]) => buildPlaceholderSecret({ namespace, name }, keys))
  if (placeholderSecrets.length > 0) {
    reasons.Secret =
      reasons.ControllerReport ?? 'the controller has not checked the password Secret of at least one BGPPeer'
  }

  const reportedSecretsAndExtras = currentCopies?.filter(({ kind }) => kind !== 'BGPPeer') ?? []
  return [...peers, ...reportedSecretsAndExtras, ...placeholderSecrets]
}

/**
 * Clears a failure to list the BGPPeers if the report has current copies of them. If it has none and no controller is
 * the leader, adds the missing leader to the failure's message.
 */
function revisePeerFailure(
  { reasons, missingCrds }: ReadFailures,
  { hasCurrentCopies, hasLeader }: Readonly<{ hasCurrentCopies: boolean; hasLeader: boolean }>,
): void {
  // A missing BGPPeer CRD remains a failure even if the report has copies of the BGPPeers. The controller keeps its
  // last BGPPeers while the CRD is missing, so the copies do not prove that the BGPPeers still exist.
  if (missingCrds.has(`${BGP_PEERS.plural}.${BGP_PEERS.group}`)) return

  if (hasCurrentCopies) {
    delete reasons.BGPPeer
  } else if (!hasLeader && reasons.BGPPeer !== undefined) {
    reasons.BGPPeer +=
      '. The controller cannot supply a copy of the BGPPeers either, because no controller is the leader'
  }
}
