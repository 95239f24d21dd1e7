// SPDX-License-Identifier: Apache-2.0
/**
 * Wires up one fleet controller replica. All replicas of a cluster watch, probe and evaluate, and only the elected
 * leader writes.
 */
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
} from '../../kube/resource.ts'
import type { WatchedResource } from '../../kube/source.ts'
import { bootMs, type Clock, within } from '../../lib/clock.ts'
import { formatIp, type Ip } from '../../lib/ip.ts'
import type { ObjectEvent } from '../../lib/object.ts'
import { supervise } from '../../lib/supervise.ts'
import { fieldsOf } from '../../lib/unchecked.ts'
import type { DaemonBase, Startable } from '../daemon/daemon.ts'
import type { OpenApi } from '../daemon/open-api.ts'
import { podOf } from '../daemon/own-pod.ts'
import { watchIssuer } from '../daemon/permit-issuer.ts'
import { Replica } from '../daemon/replica.ts'
import { Writer } from '../daemon/writer.ts'
import type { FleetFlags } from '../flags/daemon-flags.ts'
import type { Documents } from '../listeners/documents.ts'
import { ClusterStates } from './cluster-states.ts'
import { fleetDocuments } from './documents.ts'
import { Fleet } from './fleet.ts'
import { registerFleetMetrics } from './metrics.ts'
import { LEASE } from './others/other-cluster.ts'
import { CLUSTER_LABEL, OtherClusters } from './others/other-clusters.ts'
import { OwnCluster } from './own-cluster.ts'
import { PoolWatch } from './pool-watch.ts'
import { Prober } from './probing/prober.ts'
import { Witness } from './probing/witness.ts'
import { dnsSetupOf, openPublishers, type PublishersOptions } from './publishers.ts'
import { Results } from './results.ts'
import { SERVER_LABEL, ServerPods } from './servers/server-pods.ts'
import { IssuerPublisher } from './strict/issuer-publisher.ts'
import { isForLeases, LeaseServers } from './strict/lease-servers.ts'
import { Strict } from './strict/strict.ts'

/** Time allowed at shutdown for flushing pending writes. The next leader recomputes whatever remains. */
const MOMENT_MS = 300

type Around = OpenApi & Pick<DaemonBase, 'log' | 'metrics' | 'history' | 'clock'>

/**
 * Creates a fleet controller replica and its admin API endpoints. It sends no requests until it is started, and leaves
 * the API client open when it stops.
 */
export function openReplica(flags: FleetFlags, around: Around): Startable & Readonly<{ documents: Documents }> {
  const { log, metrics, history, api, namespace, clock } = around
  const place = { api, namespace, clock, log }
  const wanted = wantedIn(namespace)
  const replica = new Replica({ ...place, component: 'fleet', lease: LEASE, flags, wanted })
  const writer = new Writer(replica.sink, log, clock)
  const leads = () => !replica.signal.aborted && replica.mayWrite()
  const pods = new ServerPods()
  let isInitial = true
  // Without an API server there is no leader, but DNS and the balancer must still be kept up to date.
  const podsOf: Common['podsOf'] = (server) => (isInitial || replica.follows() ? null : pods.of(server))
  // In that case the last leader keeps renewing the Leases of strict GlobalServices.
  let hasLed = false
  const ledLast = () => {
    hasLed ||= replica.isNamedHolder
    return hasLed && !replica.follows()
  }
  const parts = openParts(flags, { ...place, writer, leads, podsOf, ledLast })
  const { own, others, leaseServers, fleet, pools, issuer } = parts
  const sources = {
    ...parts,
    self: flags.cluster,
    startedMs: clock.wallMs(),
    leads,
    leader: () => replica.leader,
    witnessAddress: flags.witness ? formatIp(flags.witness.address) : '',
  }
  registerFleetMetrics(metrics, sources)

  const onEvents = (events: readonly ObjectEvent[]) => {
    pods.take(events)
    const secrets = events.filter(({ object }) => object.kind === SECRETS.kind)
    others.take(secrets.filter(({ object }) => !isForLeases(object)))
    for (const event of secrets) leaseServers.take(event)
    for (const { type, object } of events) {
      if (object.kind !== CONFIGURATION_STATES.kind) continue
      pools.take(type === 'applied' ? fieldsOf(object['status']) : null)
      // The ConfigurationState is garbage-collected with the Pod that created it, and must then be recreated.
      fleet.change(null)
    }
    own.take(events, isInitial)
    issuer.apply(events)
    isInitial = false
  }
  const start = async () => {
    await replica.stand({
      onLead() {
        log.info('leading', { leader: podOf(replica.leader) })
        hasLed = true
        fleet.begin()
        issuer.reconcile()
        // After an API server outage, the watches may back off for longer than the Lease duration.
        const { leaderSince, source } = replica
        supervise(
          'reading our own cluster again',
          source.refresh().then(() => fleet.confirm(leaderSince)),
        )
      },
      // Another replica is the leader now. Pending writes would be stale if this replica became the leader again.
      onFollow: () => writer.drop(),
    })
    if (!replica.signal.aborted) await replica.source.start({ onEvents, onProblems: () => {} })
    fleet.start()
  }
  const stop = async () => {
    replica.beginToStop()
    parts.close()
    await replica.source.stop()
    await within(clock, MOMENT_MS, writer.flushed())
    writer.close()
    await replica.leave()
  }
  return { documents: fleetDocuments({ ...sources, history }), start, stop }
}

type Common = Omit<Around, 'metrics' | 'history'> &
  Pick<PublishersOptions, 'podsOf'> &
  Readonly<{ writer: Writer; leads(): boolean; ledLast(): boolean }>

/**
 * Creates the components that watch, probe and evaluate. They notify the reconciler of changes, and it updates the
 * other components.
 */
function openParts(flags: FleetFlags, place: Common) {
  const { clock, log } = place
  const common = { ...place, self: flags.cluster }
  const onChange = (service: string | null) => fleet.change(service)
  const states = new ClusterStates(clock, log)
  const pools = new PoolWatch(common)
  const own = new OwnCluster({ ...place, onChange })
  const others = new OtherClusters({ ...common, onChange })
  const onSight = (member: string) => onChange(member.slice(0, member.lastIndexOf('/')))
  const prober = new Prober({ clock, random: Math.random, onChange: onSight })
  const witness = openWitness(flags, clock, onChange)
  const leaseServers = new LeaseServers()
  const strict: Strict = new Strict({
    ...common,
    servers: leaseServers,
    // While the local API server is slow, a new leader may be unable to redirect the speakers. The replica that they
    // request permits from keeps renewing.
    writes: () => place.ledLast() || issuer.isPublished,
    podIp: flags['pod-ip'],
    bootMs,
    onChange,
  })
  const issuer = new IssuerPublisher({ ...place, issuer: strict.issuer })
  const results = new Results({ ...common, onDue: onChange })
  const { 'cluster-networks': services, 'cluster-node-networks': nodes } = flags
  const borders = { services, nodes, around: (ip: Ip) => own.around(ip) }
  const dns = dnsSetupOf(flags, { others, borders, log })
  const publishers = openPublishers(flags, { ...common, own, others, dns, onChange })
  const parts = { own, others, borders, states, pools, prober, witness, strict, results, publishers }
  const fleet: Fleet = new Fleet({ ...common, ...parts })
  const close = () => {
    fleet.stop()
    for (const part of [own, others, prober, witness, strict, issuer, leaseServers, results, ...publishers])
      part?.close()
  }
  return { own, others, leaseServers, states, pools, witness, publishers, dns, fleet, issuer, close }
}

function openWitness({ witness }: FleetFlags, clock: Clock, onChange: (service: null) => void): Witness | null {
  if (!witness) return null
  return new Witness({ address: formatIp(witness.address), port: witness.port, clock, onChange: () => onChange(null) })
}

function wantedIn(namespace: string): readonly WatchedResource[] {
  return [
    { resource: PODS, namespace, labelSelector: SERVER_LABEL },
    { resource: GLOBAL_SERVICES },
    { resource: SERVICES },
    { resource: ENDPOINT_SLICES, labelSelector: 'kubernetes.io/service-name' },
    { resource: NODES },
    { resource: SERVICE_CIDRS, optional: true },
    { resource: IP_ADDRESS_POOLS, namespace },
    { resource: BGP_ADVERTISEMENTS, namespace, optional: true },
    { resource: BGP_SESSION_STATES, namespace, optional: true },
    { resource: SECRETS, namespace, labelSelector: CLUSTER_LABEL },
    { resource: CONFIGURATION_STATES, namespace, fieldSelector: 'metadata.name=fleet', optional: true },
    watchIssuer(namespace),
  ]
}
