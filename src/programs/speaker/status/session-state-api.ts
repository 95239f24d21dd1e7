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
  /** Gets the versions of our writes, so that older events are ignored. */
  versions: Pick<Versions, 'wrote'>
  /** The own Pod, if it is known: the API server deletes the objects with it. */
  owner(): Owner | null
  /** The caller has waited for the first request of a write. Each further one waits for a turn of its own. */
  pace: Pick<Pace, 'turn'>
}>

/** Requests for the BGPSessionStates of this node. */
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
    // A merge patch keeps a field that it does not mention, and removes one that is null.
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

/** The speakers of a router all need the same OPEN, so a few of them tell enough. */
const SOME = { limit: '20' }
const ASKING_MS = 5000

/**
 * Whether a BGPSessionState says that this router has a session whose OPEN had no capabilities: that of another node, or
 * that of the previous process on this one. False if the API server does not answer.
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
