// SPDX-License-Identifier: Apache-2.0
/** Reads and writes the annotation of the speaker DaemonSet that records an unfinished revert, so that a rerun resumes. */
import type { KubeApi } from '../../kube/api.ts'
import { DAEMON_SETS } from '../../kube/api-resources.ts'
import { type ObjectName, patchObject } from '../../kube/objects.ts'
import { OperationalError } from '../../lib/errors.ts'
import { getNestedField, getNestedList, getNestedString, tryParseJson } from '../../lib/unstructured.ts'
import { isRevertInProgress, REVERT_ANNOTATION } from '../cluster/revert-state.ts'

/** Maximum number of Layer 2 Services that are verified per node. All annotations of an object share 256 KiB. */
export const MAX_RECORDED_SERVICES = 500
const MAX_RECORDED_NODES = 500
const NODE_NAME = /^[a-z0-9][a-z0-9.-]{0,252}$/
const SERVICE_KEY = /^[a-z0-9-]{1,63}\/[a-z0-9-]{1,63}$/

/** What a node announced before its speaker was deleted, and so has to announce again. */
export type NodeBaseline = Readonly<{
  node: string
  /** Number of BGP peers that had an established session and routes. */
  bgpPeers: number
  /** Keys (`namespace/name`) of the Services that the node announced on Layer 2. */
  layer2Services: readonly string[]
}>

/** `pending` is the node whose new speaker is not verified yet. `unverifiedNodes` were passed without verification. */
export type Checkpoint = Readonly<{ pending: NodeBaseline | null; unverifiedNodes: readonly string[] }>

/** Returns the checkpoint of a revert in progress, or null. Throws an OperationalError with code `badCheckpoint`. */
export function readCheckpoint(daemonSet: unknown): Checkpoint | null {
  if (!isRevertInProgress(daemonSet)) return null
  const stored = tryParseJson(getNestedString(daemonSet, 'metadata', 'annotations', REVERT_ANNOTATION))
  const pending = getNestedField(stored, 'pending')
  const unverifiedNodes = getNestedList(stored, 'unverifiedNodes').flatMap((name) =>
    typeof name === 'string' && NODE_NAME.test(name) ? name : [],
  )
  if (pending === null) return { pending, unverifiedNodes }
  const [node, bgpPeers] = [getNestedString(pending, 'node'), getNestedField(pending, 'bgpPeers')]
  const keys = getNestedList(pending, 'layer2Services').slice(0, MAX_RECORDED_SERVICES)
  const layer2Services = keys.filter(isServiceKey)
  const isValid = NODE_NAME.test(node) && layer2Services.length === keys.length
  if (isValid && typeof bgpPeers === 'number' && Number.isInteger(bgpPeers) && bgpPeers >= 0)
    return { pending: { node, bgpPeers, layer2Services }, unverifiedNodes }
  const name = getNestedString(daemonSet, 'metadata', 'name')
  const message = `the annotation ${REVERT_ANNOTATION} of DaemonSet ${name} is malformed; remove it and run the command again`
  throw new OperationalError({ code: 'badCheckpoint' }, message)
}

/** Returns whether a value has the form `namespace/name` of a valid Service. */
export function isServiceKey(value: unknown): value is string {
  return typeof value === 'string' && SERVICE_KEY.test(value)
}

/** Stores a checkpoint on the speaker DaemonSet, or removes it if it is null. Throws KubeError. */
export async function writeCheckpoint(
  api: KubeApi,
  daemonSet: ObjectName,
  checkpoint: Checkpoint | null,
): Promise<void> {
  const unverifiedNodes = checkpoint?.unverifiedNodes.slice(0, MAX_RECORDED_NODES)
  const annotations = { [REVERT_ANNOTATION]: checkpoint && JSON.stringify({ ...checkpoint, unverifiedNodes }) }
  await patchObject(api, DAEMON_SETS, { ...daemonSet, patch: { metadata: { annotations } } })
}
