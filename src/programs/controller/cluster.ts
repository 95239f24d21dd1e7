// SPDX-License-Identifier: Apache-2.0
/**
 * Wires the controller to a Kubernetes cluster: informers, the status writer and leader election. The replica that
 * holds the Lease reconciles; the other replicas keep their caches warm.
 */
import type { KubeApi } from '../../kube/api.ts'
import { ADDRESS_RESERVATIONS, CONFIGURATION_STATES, NAMESPACES, SECRETS, SERVICES } from '../../kube/resource.ts'
import type { WatchedResource } from '../../kube/source.ts'
import { systemClock as clock, within } from '../../lib/clock.ts'
import type { Log } from '../../lib/log.ts'
import type { KubeObject } from '../../lib/object.ts'
import { supervise } from '../../lib/supervise.ts'
import type { Startable } from '../daemon/daemon.ts'
import { configurationIn, type OpenApi, openApi } from '../daemon/open-api.ts'
import { podOf } from '../daemon/own-pod.ts'
import { type Duties, Replica } from '../daemon/replica.ts'
import type { ControllerFlags } from '../flags/daemon-flags.ts'
import { AddressApprover } from './address-approver.ts'
import { watchAnnouncements } from './announcers.ts'
import { BarredSpeakers } from './barred-speakers.ts'
import type { Controller } from './controller.ts'
import { diagnose } from './diagnose.ts'
import { Keeper } from './keeper.ts'
import { keepSecrets } from './lasting-secrets.ts'
import { warnOfOldKinds } from './old-kinds.ts'
import type { ControllerOptions, StatusReaders } from './options.ts'
import { findWriter } from './other-writer.ts'
import { PasswordCopier } from './password-copier.ts'
import { type ClusterReader, clusterReader } from './questions/cluster-reader.ts'
import { worldOf } from './questions/rehearsal.ts'
import { retireFrr } from './retire-frr.ts'
import { SpeakerSurvey } from './speaker-survey.ts'

const LEASE = 'metallb-controller'
/** Time allowed at shutdown for flushing pending writes. The next leader reconciles whatever remains. */
const MOMENT_MS = 300

/** The controller's dependencies that differ between running in a cluster and running on a manifest directory. */
export type ControllerEnvironment = Pick<
  ControllerOptions,
  'namespace' | 'source' | 'sink' | 'keeper' | 'approver' | 'installation' | 'announcements' | 'findWriter'
> &
  Readonly<{
    /** The Kubernetes API client; null with a manifest directory. */
    api: KubeApi | null
    /** Returns the identity of the current leader, or null if it is unknown or there is no leader election. */
    leader(): string | null
    cluster: ClusterReader
    /** Runs the controller under leader election. The API client stays open after the returned replica stops. */
    join?: (controller: Controller) => Startable
  }>

/**
 * Creates the controller's dependencies for running in a cluster. No request is sent until the replica is started.
 * Throws OperationalError if the credentials cannot be read.
 */
export async function openCluster(flags: ControllerFlags, log: Log): Promise<ControllerEnvironment> {
  const { api, namespace } = await openApi('controller', flags)
  const place = { api, namespace, clock, log }
  const wanted = wantedIn(namespace)
  const replica = new Replica({ ...place, component: 'controller', lease: LEASE, flags, wanted })
  const { sink, installation, signal } = replica
  const mayWrite = () => replica.mayWrite()
  const keeper = new Keeper({ ...place, mayWrite })
  const approver = new AddressApprover({ ...place, mayWrite })
  // The copier wraps the deletion guard, because speakers still need the passwords while the BGPPeer CRD is missing.
  const passwords = new PasswordCopier(replica.source, { ...place, mayWrite })
  const speakers = new SpeakerSurvey(place)
  const barred = new BarredSpeakers(place)

  const join = (controller: Controller): Startable => {
    const start = async () => {
      keepSecrets(flags, place, signal)
      if (flags['webhook-mode'] !== 'onlywebhook') {
        await replica.stand(dutiesOf(controller, { ...place, replica, passwords, retiring: flags['retire-frr'] }))
      }
      if (signal.aborted) return
      const writeEvent = sink.writeEvent.bind(sink)
      supervise('looking for speakers', barred.report({ mayWrite, writeEvent }, signal))
      await controller.start()
      await warnOfOldKinds(api, log)
    }
    const stop = async () => {
      replica.beginToStop()
      const decided = controller.stop().then(() => keeper.close())
      await within(clock, MOMENT_MS, decided)
      controller.follow()
      await replica.leave()
    }
    return { start, stop }
  }
  const announcements: StatusReaders = {
    hear: (hooks) => watchAnnouncements(place, hooks),
    diagnose: (service, model, words) =>
      diagnose(service, { api, speakers, barred, ...words, world: worldOf(model, null) }),
  }
  const readers = { installation, announcements, findWriter: (service: KubeObject) => findWriter(api, service) }
  const cluster = clusterReader({ ...place, speakers, barred, hasWebhooks: flags['webhook-mode'] !== 'disabled' })
  const leader = () => replica.leader
  return { api, namespace, source: passwords, sink, keeper, approver, ...readers, leader, cluster, join }
}

type Led = OpenApi &
  Readonly<{
    replica: Replica
    passwords: PasswordCopier
    /** Name of MetalLB's FRR DaemonSet to remove, or '' if there is none. */
    retiring: string
    log: Log
  }>

/** Returns the leader election callbacks that let the controller reconcile while this replica holds the Lease. */
function dutiesOf(controller: Controller, { replica, passwords, retiring, ...place }: Led): Duties {
  let term = new AbortController()
  const lead = async () => {
    await controller.lead()
    if (!controller.leads) return
    place.log.info('leading', { leader: podOf(replica.leader) })
    passwords.look()
    if (retiring === '') return
    term = new AbortController()
    const hasPeers = () => (controller.view.configuration.model?.peers.length ?? 0) > 0
    const ended = AbortSignal.any([term.signal, replica.signal])
    supervise("taking MetalLB's FRR off the nodes", retireFrr({ ...place, clock, name: retiring, hasPeers }, ended))
  }
  return {
    onLead: () => supervise('beginning to lead', lead()),
    onFollow() {
      term.abort()
      controller.follow()
    },
  }
}

/**
 * Returns the resources that the controller watches: the inputs of its configuration, the objects whose status it
 * writes, and the speakers' network reports.
 */
function wantedIn(namespace: string): readonly WatchedResource[] {
  return [
    { resource: SERVICES },
    { resource: NAMESPACES },
    // Helm stores each release in a Secret of about 100 kB and keeps ten of them.
    { resource: SECRETS, namespace, fieldSelector: 'type!=helm.sh/release.v1' },
    ...configurationIn(namespace),
    { resource: CONFIGURATION_STATES, namespace, optional: true },
    // Only a missing CRD is tolerated: without permission to read reservations, the controller would allocate reserved
    // addresses.
    { resource: ADDRESS_RESERVATIONS, namespace, optional: 'ifUndefined' },
  ]
}
