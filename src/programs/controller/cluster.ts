// SPDX-License-Identifier: Apache-2.0
/**
 * The controller in a cluster: the API server is source and sink, and the replica that holds the Lease decides. The
 * other replicas keep all objects in memory.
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
/** At shutdown, time limit for decisions that are not written yet. The next leader makes the remaining ones again. */
const MOMENT_MS = 300

/** What differs between a controller in a cluster and one on a directory of manifests. */
export type ControllerEnvironment = Pick<
  ControllerOptions,
  'namespace' | 'source' | 'sink' | 'keeper' | 'approver' | 'installation' | 'announcements' | 'findWriter'
> &
  Readonly<{
    /** Null for a directory. */
    api: KubeApi | null
    /** Identity of the leader, if known; null where there is no election. */
    leader(): string | null
    cluster: ClusterReader
    /** Makes the controller one of several replicas, of which one leads. The API client stays open after its stop. */
    join?: (controller: Controller) => Startable
  }>

/** Sends nothing before the replica is started. Throws Fault if the credentials cannot be read. */
export async function openCluster(flags: ControllerFlags, log: Log): Promise<ControllerEnvironment> {
  const { api, namespace } = await openApi('controller', flags)
  const place = { api, namespace, clock, log }
  const wanted = wantedIn(namespace)
  const replica = new Replica({ ...place, component: 'controller', lease: LEASE, flags, wanted })
  const { sink, installation, signal } = replica
  const mayWrite = () => replica.mayWrite()
  const keeper = new Keeper({ ...place, mayWrite })
  const approver = new AddressApprover({ ...place, mayWrite })
  // The copier wraps LastingSource: while the definition of BGPPeers is missing, speakers still need the passwords.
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
    /** DaemonSet of MetalLB's FRR; '': there is none. */
    retiring: string
    log: Log
  }>

/** Lets the controller decide while this replica holds the Lease. */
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

/** The objects that the model reads, those whose status the controller writes, and what speakers know of networks. */
function wantedIn(namespace: string): readonly WatchedResource[] {
  return [
    { resource: SERVICES },
    { resource: NAMESPACES },
    // Helm stores each release in a Secret of 100 kB, and keeps ten of them.
    { resource: SECRETS, namespace, fieldSelector: 'type!=helm.sh/release.v1' },
    ...configurationIn(namespace),
    { resource: CONFIGURATION_STATES, namespace, optional: true },
    // A controller that may not read the reservations would hand out reserved addresses.
    { resource: ADDRESS_RESERVATIONS, namespace, optional: 'ifUndefined' },
  ]
}
