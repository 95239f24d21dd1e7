// SPDX-License-Identifier: Apache-2.0
/** Predicts which BGP sessions a change of the configuration resets or ends, by the rule that the speaker applies. */

import { isDeepStrictEqual } from 'node:util'
import { type BgpSessionSettings, requiresNewSession } from '../bgp/session-reset.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import { asRecord, type UnstructuredObject } from '../lib/unstructured.ts'
import type { ConfigModel } from '../model/config/config-model.ts'
import { parseReplacedNames } from '../model/config/replaces-annotation.ts'
import { BGP_PEER_API_V1BETA2, convertBgpPeer } from '../model/peer/convert-bgp-peer-version.ts'
import { DEFAULT_PASSWORD_SECRET_KEY } from '../model/peer/parse-bgp-password.ts'
import { formatPeerTarget, type Peer } from '../model/peer/peer.ts'
import { describePeerEndpoint } from '../model/peer/peer-conflicts.ts'
import { hasUnknownPassword } from '../model/peer/redact-bgp-passwords.ts'
import type { BGPPeerSpec } from '../model/resources.generated.ts'
import { buildDialOptions, buildSessionConfig } from '../plan/bgp-session.ts'

/** A configuration, and the objects from which it was loaded. */
export type Configuration = Readonly<{ model: Pick<ConfigModel, 'peers'>; objects: readonly KubeObject[] }>

/**
 * The sessions of one BGPPeer that a change interrupts. After a `reset` they start again, and after an `end` they do
 * not. `fields` names the causes, and is empty if the BGPPeer is deleted.
 */
export type SessionChange = Readonly<{
  peer: string
  effect: 'reset' | 'end'
  nodes: readonly string[]
  fields: readonly string[]
}>

/** The fields from which each property of a session is parsed. Of several, the first one that has changed is the cause. */
const SPEC_FIELDS = new Map<keyof Peer, readonly (keyof BGPPeerSpec)[]>([
  ['address', ['peerAddress']],
  ['interface', ['interface']],
  ['dynamicAddress', ['dynamicAddress']],
  ['port', ['peerPort']],
  ['sourceAddress', ['sourceAddress']],
  ['vrf', ['vrf']],
  ['ttlSecurityHops', ['ttlSecurityHops']],
  ['password', ['password', 'passwordSecret']],
  ['myAsn', ['myASN']],
  ['localAsn', ['localASN']],
  ['remoteAs', ['peerASN', 'dynamicASN']],
  ['routerId', ['routerID']],
  ['holdMs', ['holdTime', 'keepaliveTime']],
  ['dualStackAddressFamily', ['dualStackAddressFamily']],
  ['gracefulRestart', ['enableGracefulRestart', 'gracefulRestart']],
  ['bfd', ['bfdProfile']],
  ['ebgpMultiHop', ['ebgpMultiHop']],
])

type PeerVersion = Readonly<{ peer: Peer; object: KubeObject | undefined }>

/** Returns the sessions that the change from `before` to `after` interrupts. Yields wherever it may be interrupted. */
export function* listSessionChanges(before: Configuration, after: Configuration): Generator<void, SessionChange[]> {
  const versions = listPeerVersions(after)
  const byName = new Map(versions.map((version) => [version.peer.name, version]))
  const byEndpoint = Map.groupBy(versions, ({ peer }) => describePeerEndpoint(peer))

  const changes: SessionChange[] = []
  for (const old of listPeerVersions(before)) {
    const { name, nodes: oldNodes } = old.peer

    // A node's session passes to the BGPPeer of the same name, or else to one that leads to the same router.
    const candidates = [byName.get(name), ...(byEndpoint.get(describePeerEndpoint(old.peer)) ?? [])]
    const findSuccessor = (node: string) => candidates.find((candidate) => candidate?.peer.nodes.has(node))

    for (const [successor, nodes] of Map.groupBy([...oldNodes].toSorted(), findSuccessor)) {
      if (!successor) {
        changes.push({ peer: name, effect: 'end', nodes, fields: byName.has(name) ? ['nodeSelectors'] : [] })
        continue
      }

      const fields = listResetFields(old, successor)
      if (fields.length > 0) changes.push({ peer: name, effect: 'reset', nodes, fields })
    }
    yield
  }
  return changes
}

/**
 * Returns whether metallb.io/replaces lets `successor` take over from the pool or peer `old`. Otherwise the webhook
 * admits the successor only once `old` has given up its addresses or sessions.
 */
export function isReplacement(old: Pick<Peer, 'name' | 'overlapsWith'>, successor: KubeObject): boolean {
  const { name } = successor.metadata
  return [old.name, ...(old.overlapsWith ?? [])].includes(name) || parseReplacedNames(successor).includes(old.name)
}

function listPeerVersions({ model, objects }: Configuration): readonly PeerVersion[] {
  const peerObjects = objects.filter(({ kind }) => kind === 'BGPPeer')
  const objectsByName = new Map(peerObjects.map((object) => [object.metadata.name, object]))
  return model.peers.map((peer) => ({ peer, object: objectsByName.get(peer.name) }))
}

/** Returns the fields because of which a session is reset when `updated` takes the place of `old`. */
function listResetFields(old: PeerVersion, updated: PeerVersion): readonly string[] {
  if (updated.object && !isReplacement(old.peer, updated.object)) return ['metadata.name']

  const [oldSpec, newSpec] = [getSpec(old), getSpec(updated)]
  const isEdited = (field: string) => !isDeepStrictEqual(oldSpec[field], newSpec[field])

  // An unknown password is assumed to change if, and only if, it comes from another place.
  const before = old.peer
  const isPasswordAssumed = [before, updated.peer].some(hasUnknownPassword) && before.password && updated.peer.password
  const assumedPassword = isSameSecretKey(oldSpec, newSpec) ? before.password : `not ${before.password}`
  const after = isPasswordAssumed ? { ...updated.peer, password: assumedPassword } : updated.peer
  if (!interruptsSession(before, after)) return []

  // A property is a cause if it resets the session as the first edit or as the last one. One can mask another, as
  // localASN does myASN.
  const causes = [...SPEC_FIELDS].filter(
    ([property]) =>
      interruptsSession(before, { ...before, [property]: after[property] }) ||
      interruptsSession({ ...after, [property]: before[property] }, after),
  )
  // A reset must be reported even if SPEC_FIELDS lacks its cause.
  if (causes.length === 0) return ['spec']

  // If no field has changed, the content of the Secret has.
  return causes.flatMap(([, fields]) => fields.find(isEdited) ?? fields.slice(-1))
}

function getSpec({ object }: PeerVersion): UnstructuredObject {
  return asRecord(object && convertBgpPeer(object, BGP_PEER_API_V1BETA2).spec)
}

function isSameSecretKey(...specs: readonly UnstructuredObject[]): boolean {
  const references = specs.map(({ passwordSecret }) => {
    const { name = '', key = DEFAULT_PASSWORD_SECRET_KEY } = asRecord(passwordSecret)
    return JSON.stringify([name, key])
  })
  return new Set(references).size === 1
}

function interruptsSession(before: Peer, after: Peer): boolean {
  // The speaker keeps the BGP session when its BFD session ends, but FRR and BIRD take that end for a failure.
  const endsBfd = before.bfd !== null && (after.bfd === null || after.ebgpMultiHop !== before.ebgpMultiHop)
  return endsBfd || requiresNewSession(buildSettings(before), buildSettings(after))
}

/** Builds the settings of a session, with fixed stand-ins for what each node finds out by itself. */
function buildSettings(peer: Peer): BgpSessionSettings {
  const config = buildSessionConfig(peer, { node: '', routerId: Number(peer.routerId?.bits ?? 0) })
  return { config, dial: buildDialOptions(peer, formatPeerTarget(peer)) }
}
