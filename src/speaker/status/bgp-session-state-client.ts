// SPDX-License-Identifier: Apache-2.0
import { omitsAllCapabilities } from '../../bgp/capability-fallback.ts'
import { checkObjectExists, ignoreNotFound, type KubeApi, KubeError } from '../../kube/api.ts'
import { BGP_SESSION_STATES } from '../../kube/api-resources.ts'
import { createObject, deleteObject, listPage, patchObject } from '../../kube/objects.ts'
import type { ResourceVersionTracker } from '../../kube/resource-versions.ts'
import type { OwnerReference } from '../../kube/status-writer.ts'
import { buildObjectKey } from '../../lib/kube-object.ts'
import type { Peer } from '../../model/peer/peer.ts'
import { type BgpSessionStatus, formatPeerLabel } from './bgp-session-state-content.ts'
import type { SessionStateClient } from './bgp-session-state-reconciler.ts'
import type { ClusterRateLimiter } from './cluster-rate-limiter.ts'
import { STATUS_OBJECT_NODE_LABEL } from './service-status-diff.ts'

const PEER_LABEL = 'metallb.io/peer'

export type SessionStateClientOptions = Readonly<{
  api: KubeApi
  namespace: string
  /** Records the resourceVersions of the speaker's writes, so that older watch events are ignored. */
  versions: Pick<ResourceVersionTracker, 'recordWrite'>
  /** Returns the speaker's Pod, if known. It owns the objects, so they are garbage-collected with it. */
  owner(): OwnerReference | null
  /**
   * The write rate limiter. The caller has already waited for the first request of a write, and each further request
   * waits for another slot.
   */
  rateLimiter: Pick<ClusterRateLimiter, 'waitForSlot'>
}>

/** Creates the API client for this node's BGPSessionState objects. */
export function createSessionStateClient(options: SessionStateClientOptions): SessionStateClient {
  const { api, namespace, versions, owner, rateLimiter } = options
  const { kind } = BGP_SESSION_STATES

  const create = async (name: string, { node, peer, vrf }: BgpSessionStatus) => {
    const pod = owner()
    const labels = { [STATUS_OBJECT_NODE_LABEL]: node, [PEER_LABEL]: peer, 'metallb.io/vrf': vrf }
    const metadata = { name, namespace, labels, ...(pod ? { ownerReferences: [pod] } : {}) }
    await createObject(api, BGP_SESSION_STATES, { namespace, object: { metadata } })
  }

  const patch = async (name: string, status: BgpSessionStatus) => {
    // A merge patch keeps omitted fields and removes fields that are null.
    const body = { status: { omittedCapabilities: null, ...status } }
    const { metadata } = await patchObject(api, BGP_SESSION_STATES, {
      namespace,
      name,
      subresource: 'status',
      patch: body,
    })
    versions.recordWrite(buildObjectKey(kind, namespace, name), metadata?.resourceVersion ?? '')
  }

  return {
    async write(name, state) {
      const isPatched = await checkObjectExists(patch(name, state))
      if (isPatched) return

      // The object does not exist. Creating it cannot set the status subresource, so a second patch must follow.
      await rateLimiter.waitForSlot()
      await create(name, state)
      await rateLimiter.waitForSlot()
      await patch(name, state)
    },
    async delete(name) {
      await ignoreNotFound(deleteObject(api, BGP_SESSION_STATES, { namespace, name }))
    },
  }
}

/** All speakers need the same OPEN for a given router, so a few objects are sufficient. */
const LIST_LIMIT = { limit: '20' }
const LIST_TIMEOUT_MS = 5000

/**
 * Returns whether a BGPSessionState shows that the given router accepted a BGP OPEN without capabilities, from another
 * node or from the previous process on this node. Returns false if the API request fails.
 */
export async function hasAcceptedOpenWithoutCapabilities(
  peer: Peer,
  { api, namespace }: Pick<SessionStateClientOptions, 'api' | 'namespace'>,
): Promise<boolean> {
  const query = { ...LIST_LIMIT, labelSelector: `${PEER_LABEL}=${formatPeerLabel(peer)}` }
  try {
    const { items } = await listPage(api, BGP_SESSION_STATES, { namespace, query, timeoutMs: LIST_TIMEOUT_MS })
    return items.some(
      ({ status }) => status?.bgpPeer === peer.name && omitsAllCapabilities(status.omittedCapabilities ?? []),
    )
  } catch (thrown) {
    if (thrown instanceof KubeError) return false
    throw thrown
  }
}
