// SPDX-License-Identifier: Apache-2.0
/** Restores frr-k8s in a revert, and finds out what downtime it causes with BFD. Every function throws KubeError. */
import { hasKubeErrorCode, ignoreNotFound } from '../../../kube/api.ts'
import { BGP_PEERS, DAEMON_SETS, NODES, SERVICE_BGP_STATUSES } from '../../../kube/api-resources.ts'
import { FRR_CONFIGURATIONS, parseDaemonSetExcludedNodes, RETIRED_BY_ANNOTATION } from '../../../kube/frr-k8s.ts'
import { createObject, deleteObject, updateObject } from '../../../kube/objects.ts'
import { getNodesMatchingObjectSelectors } from '../../../model/config/config-error-scope.ts'
import { LabelIndex } from '../../../model/label-index.ts'
import { parseNode } from '../../../model/node/node.ts'
import { type Installation, listIfServed, readFrrDaemonSet, toKubeObjects } from './read-cluster.ts'
import type { RevertTarget } from './target.ts'
import { getServiceKey } from './verification.ts'

/**
 * Undoes an unfinished removal of frr-k8s, and gives its Pods the user's own `affinity` again. Helm alone would keep
 * the controller's exclusions of nodes, and would then restart all FRR Pods because their template differs.
 */
export async function cancelFrrRemoval(
  installation: Installation,
  target: RevertTarget,
  affinity: unknown,
): Promise<void> {
  const { api, namespace } = installation
  const daemonSet = await readFrrDaemonSet(installation, target)
  const { [RETIRED_BY_ANNOTATION]: retiredBy, ...annotations } = daemonSet?.metadata?.annotations ?? {}
  if (!daemonSet || !retiredBy) return

  // FRR returns to these nodes, and must not connect to the routers while our speakers have the sessions.
  for (const node of parseDaemonSetExcludedNodes(daemonSet)) {
    await ignoreNotFound(deleteObject(api, FRR_CONFIGURATIONS, { namespace, name: `metallb-${node}` }))
  }

  // The update comes last, because it erases the list of excluded nodes. A resumed revert needs that list.
  const { metadata, spec } = daemonSet
  const template = { ...spec?.template, spec: { ...spec?.template.spec, affinity } }
  const object = { metadata: { ...metadata, annotations }, spec: { ...spec, template } }
  await updateObject(api, DAEMON_SETS, { namespace, name: metadata?.name ?? '', object })
}

/**
 * Returns why MetalLB's speakers could not hand their routes to frr-k8s yet, or null if they can. A dry run of their
 * write passes through frr-k8s's webhook, whichever workload serves it. Throws KubeError `unavailable` while the API
 * server cannot reach that webhook.
 */
export async function probeFrrWebhook({ api, namespace }: Installation, target: RevertTarget): Promise<string | null> {
  try {
    await createObject(api, FRR_CONFIGURATIONS, {
      namespace: target.frrK8sNamespace ?? namespace,
      query: { dryRun: 'All' },
      object: { metadata: { name: 'metallb-revert-probe' }, spec: {} },
    })
  } catch (thrown) {
    if (hasKubeErrorCode(thrown, 'notFound')) return 'the API server does not serve FRRConfigurations'

    // A denial of this object says nothing about those of the speakers, and waiting would not change it.
    if (!hasKubeErrorCode(thrown, 'forbidden', 'invalid', 'alreadyExists')) throw thrown
  }

  return null
}

/** Returns the nodes on which our speaker has the BFD port, without which the target's frr-k8s cannot become ready. */
export async function listNodesBlockingFrr(
  { api, namespace }: Installation,
  target: RevertTarget,
): Promise<readonly string[]> {
  const peers = await listIfServed(api, BGP_PEERS, namespace)
  const bfdPeers = toKubeObjects(
    BGP_PEERS,
    peers.filter(({ spec }) => spec?.bfdProfile),
  )
  if (target.bgpMode !== 'frr-k8s' || bfdPeers.length === 0) return []

  const nodes = new LabelIndex(toKubeObjects(NODES, await listIfServed(api, NODES)).map(parseNode))
  return [...new Set(bfdPeers.flatMap((peer) => [...getNodesMatchingObjectSelectors(peer, nodes)]))].toSorted()
}

/** Returns the keys of the Services that only one node announces by BGP, if that is one of the `bfdNodes`. */
export async function listSingleNodeServices(
  { api, namespace }: Installation,
  { bfdNodes, skippedNodes }: Record<'bfdNodes' | 'skippedNodes', readonly string[]>,
): Promise<readonly string[]> {
  if (bfdNodes.length === 0) return []

  const statuses = await listIfServed(api, SERVICE_BGP_STATUSES, namespace)
  const counted = statuses.filter(({ status }) => !skippedNodes.includes(status?.node ?? ''))
  return [...Map.groupBy(counted, getServiceKey)].flatMap(([key, [first, ...others]]) =>
    others.length === 0 && bfdNodes.includes(first?.status?.node ?? '') ? key : [],
  )
}
