// SPDX-License-Identifier: Apache-2.0
import { EXCLUDE_LABEL } from '../model/node.ts'
import type { Unannounced } from '../plan/unannounced.ts'
import { type Remedy, sentenceFor } from './finding.ts'

/**
 * What the user can do, per reason; '' where the message says it, or where nothing has to be done.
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
  nodeLabeledExcludeBalancers: 'remove it where traffic should come in',
  nodeLeaving: 'if the node should stay, remove the taint that marks it, or end its drain',
  healthCheckFailing: 'check what listens on that port of the node',
  noLocalEndpoints: 'run Pods of the Service on nodes that may announce it, or use externalTrafficPolicy Cluster',
  noEndpoints: 'check whether its Pods are ready, and its spec.selector',
  noPeer: 'add a BGPPeer for the node, or correct spec.peers of the advertisement',
  noSession: 'check the BGPPeer, and the configuration of the router',
  speakerSilent: '',
  speakersForbidden: '',
}

/** Builds the command that fixes a reason, from the first node that the reason is about. */
const COMMANDS: Readonly<Partial<Record<Unannounced['reason'], (node: string) => string>>> = {
  nodeLabeledExcludeBalancers: (node) => `kubectl label node ${node} ${EXCLUDE_LABEL}-`,
  nodeLeaving: (node) => `kubectl metallb undrain ${node}`,
}

/** Returns the message with the advice for its reason and, separately, the command that fixes it. */
export function buildRemedy({ reason, message, nodes }: Unannounced): Remedy {
  const advice = CURES[reason]
  return {
    message: advice === '' ? message : `${message}; ${advice}`,
    fix: COMMANDS[reason]?.(nodes?.[0] ?? 'NODE') ?? '',
  }
}

/** The reason with what the user can do about it, for the places where people look: conditions, events and logs. */
export function withCure(why: Unannounced): Unannounced {
  return { ...why, message: sentenceFor(buildRemedy(why)) }
}

/** `reason` is the state of the speaker's Pod as kubectl shows it. Returns that state with what mends it. */
export function podCure(reason: string, node: string): string {
  const state = `its Pod is in ${reason}`
  if (reason.includes('Image')) return `${state}: load the image on ${node}, or let the node reach the registry`
  const hasRun = ['CrashLoopBackOff', 'Error'].includes(reason)
  return `${state}: ${hasRun ? 'read the log of its last run' : 'if that lasts, read the events of the Pod'}`
}
