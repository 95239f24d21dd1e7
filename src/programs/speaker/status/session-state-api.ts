// SPDX-License-Identifier: Apache-2.0
import { omitsAllCapabilities } from '../../../bgp/offer.ts'
import { isThere, type KubeApi, KubeFault, MERGE_PATCH } from '../../../kube/api.ts'
import { BGP_SESSION_STATES, pathOf } from '../../../kube/resource.ts'
import type { Owner } from '../../../kube/sink.ts'
import type { Versions } from '../../../kube/versions.ts'
import { keyOf } from '../../../lib/object.ts'
import { listAt, textAt } from '../../../lib/unchecked.ts'
import type { Peer } from '../../../model/peer.ts'
import type { Pace } from './pace.ts'
import { NODE_LABEL } from './service-status.ts'
import { labelOf, type SessionState } from './session-state.ts'
import type { SessionStateApi } from './session-states.ts'

const PEER_LABEL = 'metallb.io/peer'

export type SessionStateApiOptions = Readonly<{
  api: KubeApi
  namespace: string
  /** Records the resourceVersions of the speaker's writes, so that older watch events are ignored. */
  versions: Pick<Versions, 'wrote'>
  /** Returns the speaker's Pod, if known. It owns the objects, so they are garbage-collected with it. */
  owner(): Owner | null
  /**
   * The write rate limiter. The caller has already waited for the first request of a write, and each further request
   * waits for another slot.
   */
  pace: Pick<Pace, 'turn'>
}>

/** Creates the API client for this node's BGPSessionState objects. */
export function openSessionStateApi(options: SessionStateApiOptions): SessionStateApi {
  const { api, namespace, versions, owner, pace } = options
  const { group, version, kind } = BGP_SESSION_STATES
  const create = async (name: string, { node, peer, vrf }: SessionState) => {
    const pod = owner()
    const labels = { [NODE_LABEL]: node, [PEER_LABEL]: peer, 'metallb.io/vrf': vrf }
    const metadata = { name, namespace, labels, ...(pod ? { ownerReferences: [pod] } : {}) }
    const body = { apiVersion: `${group}/${version}`, kind, metadata }
    await api.request({ method: 'POST', path: pathOf(BGP_SESSION_STATES, { namespace }), body })
  }
  const patch = async (name: string, status: SessionState) => {
    const path = pathOf(BGP_SESSION_STATES, { namespace, name, subresource: 'status' })
    // A merge patch keeps omitted fields and removes fields that are null.
    const body = { status: { omittedCapabilities: null, ...status } }
    const answer = await api.request({ method: 'PATCH', path, contentType: MERGE_PATCH, body })
    versions.wrote(keyOf(kind, namespace, name), textAt(answer, 'metadata', 'resourceVersion'))
  }
  return {
    async write(name, state) {
      if (await isThere(patch(name, state))) return
      await pace.turn()
      await create(name, state)
      await pace.turn()
      await patch(name, state)
    },
    async delete(name) {
      await isThere(api.request({ method: 'DELETE', path: pathOf(BGP_SESSION_STATES, { namespace, name }) }))
    },
  }
}

/** All speakers need the same OPEN for a given router, so a few objects are sufficient. */
const SOME = { limit: '20' }
const ASKING_MS = 5000

/**
 * Returns whether a BGPSessionState shows that this router accepted an OPEN without capabilities, from another node or
 * from the previous process on this node. Returns false if the API request fails.
 */
export async function tookBareOpen(
  peer: Peer,
  { api, namespace }: Pick<SessionStateApiOptions, 'api' | 'namespace'>,
): Promise<boolean> {
  const query = { ...SOME, labelSelector: `${PEER_LABEL}=${labelOf(peer)}` }
  try {
    const page = await api.request({
      method: 'GET',
      path: pathOf(BGP_SESSION_STATES, { namespace }),
      query,
      timeoutMs: ASKING_MS,
    })
    return listAt(page, 'items').some((item) => {
      return (
        textAt(item, 'status', 'bgpPeer') === peer.name &&
        omitsAllCapabilities(listAt(item, 'status', 'omittedCapabilities'))
      )
    })
  } catch (thrown) {
    if (thrown instanceof KubeFault) return false
    throw thrown
  }
}
