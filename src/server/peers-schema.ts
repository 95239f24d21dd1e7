// SPDX-License-Identifier: Apache-2.0
/**
 * Defines the admin API's `peers` response. The daemon may have another version, and `only` omits fields, so whatever
 * is missing or invalid is read as empty. Lists and texts are not cut, because every route is printed, and the CLI
 * escapes text when it prints it. The daemons import only types from this file.
 */
import * as v from 'valibot'
import { asRecord } from '../lib/unstructured.ts'
import { Flag, lenientObject, listOf, orElse, parsedBy, type Schema } from '../model/schema.ts'

/** Returns a schema that reads anything but an object as `{}`. `schema` must accept every object. */
function orEmpty<T>(schema: Schema<T>) {
  return parsedBy((value) => v.parse(schema, asRecord(value)))
}

function objectOrNull<Entries extends v.ObjectEntries>(entries: Entries) {
  return orElse(v.object(entries), null)
}

const Text = orElse(v.string(), '')
const TextOrNull = orElse(v.string(), null)
const OptionalText = v.fallback(v.optional(v.string()), undefined)
const Texts = listOf(v.string())
const NumberOrZero = orElse(v.number(), 0)
const NumberOrNull = orElse(v.number(), null)

const Socket = objectOrNull({ address: Text, port: NumberOrZero })
export type Socket = v.InferOutput<typeof Socket>

/** `at`, like `since` elsewhere, is an ISO 8601 timestamp. */
const SessionError = objectOrNull({ reason: Text, at: Text, source: OptionalText })
export type SessionError = v.InferOutput<typeof SessionError>

const MESSAGE_COUNTS = {
  open: NumberOrZero,
  update: NumberOrZero,
  notification: NumberOrZero,
  keepalive: NumberOrZero,
  routeRefresh: NumberOrZero,
}
/** Unknown message types are kept, so that they count towards the total. */
const MessageCounts = orEmpty<Record<keyof typeof MESSAGE_COUNTS, number>>(
  v.objectWithRest(MESSAGE_COUNTS, NumberOrZero),
)

const BFD_TIMERS = { transmitMs: NumberOrZero, receiveMs: NumberOrZero, detectMult: NumberOrZero, echoMs: NumberOrNull }

/** The fields that the CLI reads. BfdSessionStatus in bfd/session-manager.ts describes them and the others. */
const BfdFields = v.object({
  address: Text,
  local: Text,
  link: TextOrNull,
  device: TextOrNull,
  profile: Text,
  state: Text,
  since: Text,
  diag: Text,
  remoteState: Text,
  remoteDiag: Text,
  intervalMs: NumberOrZero,
  detectMs: NumberOrZero,
  localDiscriminator: NumberOrZero,
  remoteDiscriminator: NumberOrZero,
  timers: lenientObject({ ...BFD_TIMERS, passive: Flag }),
  remoteTimers: objectOrNull(BFD_TIMERS),
  echo: objectOrNull({ intervalMs: NumberOrZero }),
  error: TextOrNull,
  portMismatch: TextOrNull,
  counters: lenientObject({
    controlIn: NumberOrNull,
    controlOut: NumberOrNull,
    echoIn: NumberOrNull,
    echoOut: NumberOrNull,
  }),
  upEvents: NumberOrNull,
  downEvents: NumberOrNull,
  lastDown: SessionError,
})
export type BfdFields = v.InferOutput<typeof BfdFields>

const BfdEntry = lenientObject({ peers: Texts, ...BfdFields.entries })
export type BfdEntry = v.InferOutput<typeof BfdEntry>

const PeerIdentity = v.object({
  name: Text,
  address: TextOrNull,
  interface: TextOrNull,
  port: NumberOrNull,
  vrf: TextOrNull,
  /** An AS number, `internal` or `external`. */
  expectedAsn: orElse(v.union([v.number(), v.string()]), null),
  passive: Flag,
  multihop: Flag,
  bfdProfile: TextOrNull,
  /** `spec.keepaliveTime` and `spec.connectTime`, if they are set. */
  keepaliveTimeMs: NumberOrNull,
  connectTimeMs: NumberOrNull,
})
export type PeerIdentity = v.InferOutput<typeof PeerIdentity>

const NegotiatedFields = v.object({
  families: Texts,
  staleFamilies: Texts,
  timers: lenientObject({
    offeredHoldMs: NumberOrNull,
    peerHoldMs: NumberOrNull,
    holdMs: NumberOrNull,
    keepaliveMs: NumberOrNull,
    leftMs: orEmpty(v.record(v.string(), NumberOrNull)),
  }),
  capabilities: lenientObject({
    sent: Texts,
    received: v.nullish(Texts, null),
    omitted: Texts,
    missing: Texts,
  }),
})
export type NegotiatedFields = v.InferOutput<typeof NegotiatedFields>

/** See BgpSessionStatus in bgp/session-status.ts and BgpPeerStatus in bgp/peer-config.ts. */
const SessionFields = v.object({
  state: Text,
  since: Text,
  enabled: Flag,
  dialBlocker: objectOrNull({ reason: Text, message: Text }),
  local: Socket,
  remote: Socket,
  initiatedBy: TextOrNull,
  localAsn: NumberOrNull,
  peerAsn: NumberOrNull,
  routerId: Text,
  peerRouterId: TextOrNull,
  ...NegotiatedFields.entries,
  lastError: SessionError,
  lastDown: SessionError,
  attempts: NumberOrZero,
  flaps: NumberOrZero,
  waitingBytes: NumberOrZero,
  counters: lenientObject({
    sent: MessageCounts,
    received: MessageCounts,
    ups: NumberOrZero,
    downs: NumberOrZero,
    malformed: NumberOrZero,
    updateErrors: NumberOrZero,
  }),
  routes: lenientObject({ sent: NumberOrNull, pending: NumberOrZero }),
  received: lenientObject({ announced: NumberOrZero, withdrawn: NumberOrZero }),
})
export type SessionFields = v.InferOutput<typeof SessionFields>

const PeerEntry = lenientObject({
  ...PeerIdentity.entries,
  ...SessionFields.entries,
  limits: TextOrNull,
  conflict: TextOrNull,
  bfd: orElse(BfdFields, null),
})
export type PeerEntry = v.InferOutput<typeof PeerEntry>

const RouteEntry = lenientObject({
  /** Only planned routes have `service` and `node`. */
  service: OptionalText,
  node: OptionalText,
  peer: Text,
  prefix: Text,
  nextHops: Texts,
  asPath: Text,
  origin: OptionalText,
  med: NumberOrNull,
  localPref: NumberOrNull,
  communities: Texts,
  largeCommunities: Texts,
})
export type RouteEntry = v.InferOutput<typeof RouteEntry>

const SuppressedRouteEntry = lenientObject({ peer: Text, prefix: Text, reason: Text })
export type SuppressedRouteEntry = v.InferOutput<typeof SuppressedRouteEntry>

const PeersResponse = lenientObject({
  node: Text,
  /** True for a controller, which has planned routes but no BGP sessions. */
  planned: Flag,
  peers: listOf(PeerEntry),
  conflictCheckFailure: OptionalText,
  bfd: listOf(BfdEntry),
  routes: listOf(RouteEntry),
  suppressedRoutes: listOf(SuppressedRouteEntry),
})
export type PeersResponse = v.InferOutput<typeof PeersResponse>

/** A response as its producer builds it: a list may be a generator, which the admin API streams. */
type Streamed<T> = { readonly [K in keyof T]: T[K] extends readonly (infer Item)[] ? T[K] | Generator<Item> : T[K] }

export type SpeakerPeersResponse = Streamed<Omit<PeersResponse, 'planned'>> &
  Readonly<{ bfdDropped?: Readonly<Record<string, number>> }>
export type ControllerPeersResponse = Streamed<Pick<PeersResponse, 'planned' | 'peers' | 'routes'>>

/** Parses a `peers` response, and never throws. The items of its top-level lists keep their indexes. */
export function parsePeersResponse(response: unknown): PeersResponse {
  return v.parse(PeersResponse, response)
}
