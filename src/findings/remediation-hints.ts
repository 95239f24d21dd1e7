// SPDX-License-Identifier: Apache-2.0
import { endSentence } from '../lib/sentences.ts'
import { EXCLUDE_FROM_LB_LABEL } from '../model/node/node.ts'
import type { NotAnnouncedStatus } from '../plan/not-announced-reason.ts'
import { formatRemediation, type Remediation } from './finding.ts'

/** The advice for a BGP session that is down. */
export const BGP_SESSION_HINT = "Check that the BGPPeer matches the router's configuration."

/**
 * Remediation hint for each reason why a Service is not announced. It is '' if the message already contains the hint or
 * no action is needed.
 */
const HINTS: Readonly<Record<NotAnnouncedStatus['reason'], string>> = {
  serviceDeleted: '',
  notLoadBalancer: '',
  noIPAllocated: '',
  invalidIP: 'Set spec.loadBalancerClass, so that only one load balancer writes the status.',
  ipNotAllowed: '',
  notOwner: '',
  objectTooLarge: 'Make that field smaller.',
  noMatchingAdvertisement:
    'Create an L2Advertisement or a BGPAdvertisement for the pool, or correct the selectors of an existing one or the labels that they select.',
  sharedByClusters: 'Create a BGPAdvertisement for the pool.',
  announceFailed: 'Correct spec.interfaces of the L2Advertisement.',
  sharedIPOnOtherNodes: '',
  clusterWithdrawn: '',
  conflictingAdvertisements: '',
  nodeNetworkUnavailable: "Repair the node's network plugin (CNI).",
  nodeLabeledExcludeBalancers: 'Remove the label from the nodes that should receive traffic.',
  nodeNotReady: '',
  bootDelay: '',
  nodeLeaving: 'If the node should stay in service, end its drain or remove the taint that marks it for removal.',
  healthCheckFailing: 'Check the program that should answer the health check on the node.',
  noLocalEndpoints:
    "Move the Service's Pods to a node that may announce the Service, or add the Pods' nodes to the nodeSelectors of the BGPAdvertisement and the BGPPeer.",
  noEndpoints: "Check that the Service's Pods are ready, and that its spec.selector matches them.",
  noPeer:
    'Add a BGPPeer for the node, give the node the labels that a BGPPeer selects, or correct spec.peers of the BGPAdvertisement.',
  noSession: BGP_SESSION_HINT,
  noSpeakerOnEligibleNodes: '',
  speakersForbidden: '',
  scaledToZero: '',
  advertisedExternally: '',
}

/**
 * Returns the remediation for a Service that is not announced: the message with a hint appended, and the fix command.
 */
export function buildNotAnnouncedRemediation({ reason, message, nodes }: NotAnnouncedStatus): Remediation {
  const hint = HINTS[reason]
  const messageWithHint = hint === '' ? message : `${endSentence(message)} ${hint}`
  if (reason !== 'nodeLabeledExcludeBalancers') return { message: messageWithHint, fix: '' }

  const node = nodes?.[0] ?? 'NODE'
  return { message: messageWithHint, fix: `kubectl label node ${node} ${EXCLUDE_FROM_LB_LABEL}-` }
}

/**
 * Appends the remediation hint and fix command to the message of a not-announced result, for use in conditions, Events
 * and logs.
 */
export function appendRemediation(notAnnounced: NotAnnouncedStatus): NotAnnouncedStatus {
  return { ...notAnnounced, message: formatRemediation(buildNotAnnouncedRemediation(notAnnounced)) }
}

/**
 * Says what to do about a container of ours that does not run. `reason` is its status as kubectl shows it, such as
 * `ImagePullBackOff`, and `image` is '' if it is not known.
 */
export function formatContainerHint(reason: string, image: string): string {
  if (['CrashLoopBackOff', 'Error', 'OOMKilled'].includes(reason)) {
    return 'Read the log of its last run with "kubectl logs --previous".'
  }
  if (!reason.includes('Image')) return 'If this lasts, read the events of the Pod.'

  // In a clone of the source, the chart and the manifests use `localhost/` as a placeholder for the registry. No node
  // can pull from it.
  if (image.startsWith('localhost/')) {
    return 'No registry is set for the image. Set the Helm value image.registry, or load the image on the node. Without Helm, set the registry under "images" in your kustomization.'
  }
  return "Check the image's name and tag, the imagePullSecrets, and that the node can reach the registry."
}
