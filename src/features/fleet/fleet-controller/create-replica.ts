// SPDX-License-Identifier: Apache-2.0
/**
 * Wires up one fleet controller replica. All replicas of a cluster watch, probe and evaluate, and only the elected
 * leader writes.
 */

import type { DaemonKubeClient } from '../../../daemon/kube-client.ts'
import { LeaderElectedReplica } from '../../../daemon/leader-elected-replica.ts'
import type { DaemonContext, Startable } from '../../../daemon/lifecycle.ts'
import { buildPermitIssuerWatch } from '../../../daemon/permit-issuer-configmap.ts'
import { getLeaderPodName } from '../../../daemon/self-pod.ts'
import { StatusWriteQueue } from '../../../daemon/status-write-queue.ts'
import {
  BGP_ADVERTISEMENTS,
  BGP_SESSION_STATES,
  CONFIGURATION_STATES,
  ENDPOINT_SLICES,
  GLOBAL_SERVICES,
  IP_ADDRESS_POOLS,
  NODES,
  PODS,
  SECRETS,
  SERVICE_CIDRS,
  SERVICES,
} from '../../../kube/api-resources.ts'
import type { WatchedResource } from '../../../kube/informer-set.ts'
import { runInBackground } from '../../../lib/background-task.ts'
import { awaitWithTimeout, type Clock, getTimeSinceBootMs } from '../../../lib/clock.ts'
import type { ObjectWatchEvent } from '../../../lib/kube-object.ts'
import { asRecord } from '../../../lib/unstructured.ts'
import { KUBECONFIG_SECRET_CLUSTER_LABEL } from '../../../model/fleet/fleet-objects.ts'
import { formatIp, type Ip } from '../../../net/ip.ts'
import type { AdminApiHandlers } from '../../../server/admin-endpoints.ts'
import type { FleetFlags } from '../flags.ts'
import { buildFleetReport, createFleetAdminEndpoints } from './admin-endpoints.ts'
import { LocalClusterCache } from './local-cluster-cache.ts'
import { registerFleetMetrics } from './metrics.ts'
import { PoolOverlapChecker } from './pool-overlap-check.ts'
import { MemberHealthProber } from './probing/health-prober.ts'
import { WitnessProbe } from './probing/witness-probe.ts'
import {
  buildFleetDnsConfig,
  createTrafficTargetPublishers,
  type PublishersOptions,
} from './publish/create-publishers.ts'
import { DNS_HAPROXY_POD_ROLE_LABEL, DnsOrHaproxyPodCache } from './publish/dns-haproxy-pod-cache.ts'
import { isLeaseKubeconfigSecret, LeaseApiServerSet } from './quorum/lease-api-servers.ts'
import { PermitIssuerPublisher } from './quorum/permit-issuer-publisher.ts'
import { SingleActiveCoordinator } from './quorum/single-active-coordinator.ts'
import { GlobalServiceReconciler } from './reconciler.ts'
import { ClusterConnectivityTracker } from './remote/connectivity.ts'
import { FLEET_LEADER_ELECTION_LEASE_NAME } from './remote/remote-cluster.ts'
import { RemoteClusterManager } from './remote/remote-cluster-manager.ts'
import { publishFleetReports } from './report-publisher.ts'
import { GlobalServiceStatusWriter } from './status-writer.ts'

/** Time allowed at shutdown for flushing pending writes. The next leader recomputes whatever remains. */
const FLUSH_TIMEOUT_MS = 300
/**
 * Shorter than the controller's, because a new leader must renew the Leases of strict GlobalServices before they
 * expire, and this Lease before other clusters consider this one down.
 */
const LEADER_ELECTION_TIMING = { leaseDurationMs: 4000, renewDeadlineMs: 3000, retryPeriodMs: 1000 }

type ReplicaDeps = DaemonKubeClient & Pick<DaemonContext, 'log' | 'metrics' | 'flightRecorder' | 'clock'>

/**
 * Creates a fleet controller replica and its admin API endpoints. It sends no requests until it is started, and leaves
 * the API client open when it stops.
 */
export function createFleetReplica(
  flags: FleetFlags,
  deps: ReplicaDeps,
): Startable & Readonly<{ documents: AdminApiHandlers }> {
  const { log, metrics, flightRecorder, api, namespace, clock } = deps
  const baseDeps = { api, namespace, clock, log }
  const resources = listWatchedResources(namespace)
  const replica = new LeaderElectedReplica({
    ...baseDeps,
    component: 'fleet',
    lease: FLEET_LEADER_ELECTION_LEASE_NAME,
    timing: LEADER_ELECTION_TIMING,
    flags,
    resources,
  })
  const writer = new StatusWriteQueue(replica.sink, log, clock)
  const isLeader = () => !replica.signal.aborted && replica.mayWrite()
  const pods = new DnsOrHaproxyPodCache()
  let isInitial = true
  // Without an API server there is no leader, but DNS and the balancer must still be kept up to date.
  const listServerPods: ComponentDeps['listServerPods'] = (server) =>
    isInitial || replica.isFollower() ? null : pods.list(server)
  // In that case the last leader keeps renewing the Leases of strict GlobalServices.
  let hasLed = false
  const wasLastLeader = () => {
    hasLed ||= replica.isNamedHolder
    return hasLed && !replica.isFollower()
  }
  const components = createComponents(flags, { ...baseDeps, writer, isLeader, listServerPods, wasLastLeader })
  const { local, remotes, leaseServers, fleet, pools, issuer } = components
  const sources = {
    ...components,
    self: flags.cluster,
    startedMs: clock.wallMs(),
    isLeader,
    leader: () => replica.leader,
    history: flightRecorder,
    witnessAddress: flags.witness ? formatIp(flags.witness.address) : '',
  }
  registerFleetMetrics(metrics, sources)
  const buildReport = () => (isLeader() && remotes.hasSynced ? buildFleetReport(sources) : null)

  const onEvents = (events: readonly ObjectWatchEvent[]) => {
    pods.applyEvents(events)
    const secrets = events.filter(({ object }) => object.kind === SECRETS.kind)
    remotes.applyEvents(secrets.filter(({ object }) => !isLeaseKubeconfigSecret(object)))
    for (const event of secrets) leaseServers.applyEvents(event)
    for (const { type, object } of events) {
      if (object.kind !== CONFIGURATION_STATES.kind) continue
      pools.setStoredStatus(type === 'applied' ? asRecord(object['status']) : null)
      // The ConfigurationState is garbage-collected with the Pod that created it, and must then be recreated.
      fleet.enqueue(null)
    }
    local.applyEvents(events, isInitial)
    issuer.apply(events)
    isInitial = false
  }
  const start = async () => {
    await replica.joinElection({
      onStartedLeading() {
        log.info('leading', { leader: getLeaderPodName(replica.leader) })
        hasLed = true
        fleet.onStartedLeading()
        issuer.reconcile()
        // After an API server outage, the watches may back off for longer than the Lease duration.
        const { leaderSince, source } = replica
        runInBackground(
          'relisting the local cluster',
          source.refresh().then(() => fleet.confirmLeadership(leaderSince)),
        )
      },
      // Another replica is the leader now. Pending writes would be stale if this replica became the leader again.
      onStoppedLeading: () => writer.dropPending(),
    })
    if (!replica.signal.aborted) await replica.source.start({ onEvents, onProblems: () => {} })
    fleet.start()
    publishFleetReports({ ...baseDeps, buildReport }, replica.signal)
  }
  const stop = async () => {
    replica.beginShutdown()
    components.close()
    await replica.source.stop()
    await awaitWithTimeout(clock, FLUSH_TIMEOUT_MS, writer.waitForFlush())
    writer.close()
    await replica.resign()
  }
  return { documents: createFleetAdminEndpoints(sources), start, stop }
}

type ComponentDeps = Omit<ReplicaDeps, 'metrics' | 'flightRecorder'> &
  Pick<PublishersOptions, 'listServerPods'> &
  Readonly<{ writer: StatusWriteQueue; isLeader(): boolean; wasLastLeader(): boolean }>

/**
 * Creates the components that watch, probe and evaluate. They notify the reconciler of changes, and it updates the
 * other components.
 */
function createComponents(flags: FleetFlags, baseDeps: ComponentDeps) {
  const { clock, log } = baseDeps
  const common = { ...baseDeps, self: flags.cluster }
  const onChange = (service: string | null) => fleet.enqueue(service)
  const connectivity = new ClusterConnectivityTracker(clock, log)
  const pools = new PoolOverlapChecker(common)
  const local = new LocalClusterCache({ ...baseDeps, onChange })
  const remotes = new RemoteClusterManager({ ...common, onChange })
  const onHealthChange = (member: string) => onChange(member.slice(0, member.lastIndexOf('/')))
  const prober = new MemberHealthProber({ clock, random: Math.random, onChange: onHealthChange })
  const witness = createWitnessProbe(flags, clock, onChange)
  const leaseServers = new LeaseApiServerSet()
  const singleActive: SingleActiveCoordinator = new SingleActiveCoordinator({
    ...common,
    servers: leaseServers,
    // While the local API server is slow, a new leader may be unable to redirect the speakers. The replica that they
    // request permits from keeps renewing.
    mayWrite: () => baseDeps.wasLastLeader() || issuer.isPublished,
    podIp: flags['pod-ip'],
    bootMs: getTimeSinceBootMs,
    onChange,
  })
  const issuer = new PermitIssuerPublisher({ ...baseDeps, issuer: singleActive.issuer })
  const statusWriter = new GlobalServiceStatusWriter({ ...common, onDue: onChange })
  const { 'cluster-networks': services, 'cluster-node-networks': nodes } = flags
  const allowlist = { services, nodes, findProtectedNetworks: (ip: Ip) => local.findProtectedNetworks(ip) }
  const dns = buildFleetDnsConfig(flags, { remotes, allowlist, log })
  const publishers = createTrafficTargetPublishers(flags, { ...common, local, remotes, dns, onChange })
  const components = {
    local,
    remotes,
    allowlist,
    connectivity,
    poolChecker: pools,
    prober,
    witness,
    singleActive,
    statusWriter,
    publishers,
  }
  const fleet: GlobalServiceReconciler = new GlobalServiceReconciler({ ...common, ...components })
  const close = () => {
    fleet.stop()
    for (const part of [
      local,
      remotes,
      prober,
      witness,
      singleActive,
      issuer,
      leaseServers,
      statusWriter,
      ...publishers,
    ])
      part?.close()
  }
  return { local, remotes, leaseServers, states: connectivity, pools, witness, publishers, dns, fleet, issuer, close }
}

function createWitnessProbe(
  { witness }: FleetFlags,
  clock: Clock,
  onChange: (service: null) => void,
): WitnessProbe | null {
  if (!witness) return null
  return new WitnessProbe({
    address: formatIp(witness.address),
    port: witness.port,
    clock,
    onChange: () => onChange(null),
  })
}

function listWatchedResources(namespace: string): readonly WatchedResource[] {
  return [
    { resource: PODS, namespace, labelSelector: DNS_HAPROXY_POD_ROLE_LABEL },
    { resource: GLOBAL_SERVICES },
    { resource: SERVICES },
    { resource: ENDPOINT_SLICES, labelSelector: 'kubernetes.io/service-name' },
    { resource: NODES },
    { resource: SERVICE_CIDRS, optional: true },
    { resource: IP_ADDRESS_POOLS, namespace },
    { resource: BGP_ADVERTISEMENTS, namespace, optional: true },
    { resource: BGP_SESSION_STATES, namespace, optional: true },
    { resource: SECRETS, namespace, labelSelector: KUBECONFIG_SECRET_CLUSTER_LABEL },
    { resource: CONFIGURATION_STATES, namespace, fieldSelector: 'metadata.name=fleet', optional: true },
    buildPermitIssuerWatch(namespace),
  ]
}
