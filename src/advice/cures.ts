// SPDX-License-Identifier: Apache-2.0
import { EXCLUDE_LABEL } from '../model/node.ts'
import type { Unannounced } from '../plan/unannounced.ts'

/**
 * What the user can do, per reason; '' where the message says it, or where nothing has to be done. NODE stands for the first
 * node that the reason is about.
 */
const CURES: Readonly<Record<Unannounced['reason'], string>> = {
  serviceDeleted: '',
  notLoadBalancer: '',
  noIPAllocated: '',
  invalidIP: 'set spec.loadBalancerClass, so that only one load balancer writes the status',
  ipNotAllowed: '',
  notOwner: '',
  objectTooLarge: 'make that field smaller',
  noMatchingAdvertisement:
    'create an L2Advertisement or a BGPAdvertisement for the pool, or correct the selectors of one',
  sharedByClusters: 'create a BGPAdvertisement for the pool',
  announceFailed: 'correct spec.interfaces of the L2Advertisement',
  sharedIPWithServiceSelector: '',
  clusterWithdrawn: '',
  conflictingAdvertisements: '',
  nodeNetworkUnavailable: 'repair the network plugin of the node',
  nodeLabeledExcludeBalancers: `remove it where traffic should come in: run kubectl label node NODE ${EXCLUDE_LABEL}-`,
  nodeLeaving:
    'if the node should stay, remove the taint that marks it, or end its drain: run kubectl metallb undrain NODE',
  healthCheckFailing: 'check what listens on that port of the node',
  noLocalEndpoints: 'run Pods of the Service on nodes that may announce it, or use externalTrafficPolicy Cluster',
  noEndpoints: 'check whether its Pods are ready, and its spec.selector',
  noPeer: 'add a BGPPeer for the node, or correct spec.peers of the advertisement',
  noSession: 'check the BGPPeer, and the configuration of the router',
  speakerSilent: '',
  speakersForbidden: '',
}

/** The reason with what the user can do about it, for the places where people look: conditions, events and logs. */
export function withCure(why: Unannounced): Unannounced {
  const cure = CURES[why.reason].replace('NODE', why.nodes?.[0] ?? 'NODE')
  return cure === '' ? why : { ...why, message: `${why.message}; ${cure}` }
}

/** `reason` is the state of the speaker's Pod as kubectl shows it. Returns that state with what mends it. */
export function podCure(reason: string, node: string): string {
  const state = `its Pod is in ${reason}`
  if (reason.includes('Image')) return `${state}: load the image on ${node}, or let the node reach the registry`
  const hasRun = ['CrashLoopBackOff', 'Error'].includes(reason)
  return `${state}: ${hasRun ? 'read the log of its last run' : 'if that lasts, read the events of the Pod'}`
}
