// SPDX-License-Identifier: Apache-2.0
/**
 * Defines the stored history of incidents, which the leading controller writes and the CLI reads. Every later release
 * must read this format. A release may add causes and optional fields. Any other change needs a new version.
 */
import * as v from 'valibot'
import { boundedList, boundedText, Count, lenientObject, Name, orElse, parseOrNull } from '../model/schema.ts'

export const HISTORY_CONFIG_MAP = 'metallb-history'
/** Each line is one incident, so that damage to one does not cost the others. */
const INCIDENTS_KEY = 'incidents.jsonl'
const HEADER_KEY = 'header.json'
const HISTORY_VERSION = 1

export const HISTORY_RETENTION_MS = 30 * 24 * 3_600_000
export const MAX_SERVICES_PER_INCIDENT = 1000
/** A node that is lost this often within the window is flapping. */
export const MIN_FLAPPING_LOSSES = 3
const NODE_LOSS_WINDOW_MS = 3_600_000

const Time = v.pipe(
  v.string(),
  v.isoTimestamp(),
  v.check((text) => !Number.isNaN(Date.parse(text))),
)
const Amount = v.pipe(v.number(), v.safeInteger(), v.minValue(0))

const AFFECTED_SERVICE_FIELDS = {
  /** `namespace/name`. A Service is listed once for each effect. */
  name: Name,
  /**
   * `moved`: another node took its Layer 2 address over. `unannounced`: no node announced it. `rerouted`: it lost the
   * BGP routes of one node, and kept those of others.
   */
  effect: v.picklist(['moved', 'unannounced', 'rerouted']),
  /** The node to which it moved. */
  to: v.exactOptional(Name),
  /** When it last became unannounced. */
  since: v.exactOptional(Time),
  /** Set while it is still unannounced. */
  isDown: v.exactOptional(v.literal(true)),
  /** For how long no node announced it, without an outage that still lasts. Absent if that was not measured. */
  gapMilliseconds: v.exactOptional(Amount),
}
const AffectedService = v.object(AFFECTED_SERVICE_FIELDS)
export type AffectedService = Readonly<v.InferOutput<typeof AffectedService>>

const INCIDENT_FIELDS = {
  /** Unique and stable. It has no further meaning. */
  id: v.pipe(boundedText(400), v.nonEmpty()),
  /** A `failure` is unplanned. A `workload` incident concerns one Service, whose own Pods are the cause. */
  kind: v.picklist(['failure', 'planned', 'workload']),
  /** A cause of a move, `noSession` or `allSpeakersDown`. A later version may know more causes, so any code is accepted. */
  cause: boundedText(64),
  /** The cause as a clause, such as "node-1 stopped responding". */
  message: boundedText(400),
  /** The node that the cause concerns, if there is one. */
  node: v.exactOptional(Name),
  /** The BGPPeer that has lost its sessions. */
  peer: v.exactOptional(Name),
  start: Time,
  /** Set if no speaker saw the start. With `late`, the incident began at an unknown time before `start`. */
  startEstimate: v.exactOptional(v.picklist(['close', 'late'])),
  /** When the cause ended. Absent while it lasts, and equal to `start` if it has no duration. */
  end: v.exactOptional(Time),
  /** Set if no speaker saw the end. `end` then says when the controller noticed it. */
  isEndEstimated: v.exactOptional(v.literal(true)),
  /** How many `workload` incidents were merged into this one, whose gap is their sum. Absent if it is 1. */
  count: v.exactOptional(Amount),
  /** How many further Services were affected, but are not listed for lack of space. */
  omittedServices: v.exactOptional(Amount),
  /** For how long a dead node's Pods stayed ready in LoadBalancer Services. Absent without Pods, or while they stay. */
  podsStayedMilliseconds: v.exactOptional(Amount),
  /** Set if the node returned before its Pods had left their Services. */
  podsStayedThroughout: v.exactOptional(v.literal(true)),
  /** The Helm value `controller.markDeadNodePods` at the time of a node's death. */
  marksDeadNodePods: v.exactOptional(v.boolean()),
  /** Refers to the journal of the speaker that follows the incident to its end. */
  witness: v.exactOptional(boundedText(64)),
}

/** Parses an incident, and drops its unknown fields. */
export const Incident = v.object({
  ...INCIDENT_FIELDS,
  services: boundedList<AffectedService>(AffectedService, MAX_SERVICES_PER_INCIDENT),
})
export type Incident = Readonly<v.InferOutput<typeof Incident>>

/** Keeps the fields of a later release, so that they survive a rollback. */
const StoredIncident = v.looseObject({
  ...INCIDENT_FIELDS,
  services: boundedList(v.looseObject(AFFECTED_SERVICE_FIELDS), Number.POSITIVE_INFINITY),
})

const Header = lenientObject({
  version: Count,
  /** When the recording began, or null if that is not known. */
  since: orElse(Time, null),
  /** What is missing from the past 30 days. Incidents that have only expired do not count. */
  dropped: lenientObject({
    /** The incidents of each kind that were dropped for lack of space. */
    failure: Count,
    planned: Count,
    workload: Count,
    /** The speakers' reports that never reached a controller, and the stored lines that were damaged. */
    unread: Count,
    /** Nothing that began after this time is missing. Null if nothing is missing at all. */
    until: orElse(Time, null),
  }),
  /** The number of the last report that was merged from each speaker's journal. */
  cursors: orElse(v.record(v.string(), Amount), {}),
})

/** `incidents` are sorted by their start, the newest first. */
export type IncidentHistory = Readonly<
  Omit<v.InferOutput<typeof Header>, 'version' | 'cursors'> & {
    cursors: Readonly<Record<string, number>>
    incidents: readonly Incident[]
  }
>

/** `damagedLines` could not be read, and are missing from the history. */
export type ParsedHistory =
  Readonly<{ ok: true; history: IncidentHistory; damagedLines: number }> | Readonly<{ ok: false; message: string }>

export const EMPTY_HISTORY: IncidentHistory = {
  since: null,
  dropped: { failure: 0, planned: 0, workload: 0, unread: 0, until: null },
  cursors: {},
  incidents: [],
}

/** Parses the `data` of the ConfigMap. It fails only if a later release has changed the format. */
export function parseHistory(data: Readonly<Record<string, string>> = {}): ParsedHistory {
  const rawHeader = parseJson(data[HEADER_KEY] ?? '{}')
  const { version, ...header } = v.parse(Header, rawHeader)
  if (version > HISTORY_VERSION) {
    const message = `ConfigMap ${HISTORY_CONFIG_MAP} has format ${version}, which only a later release of metallb-ts can read`
    return { ok: false, message }
  }

  const lines = (data[INCIDENTS_KEY] ?? '').split('\n').filter((line) => line.trim() !== '')
  const incidents = lines.flatMap((line) => parseOrNull<Incident>(StoredIncident, parseJson(line)) ?? [])
  const damagedLines = lines.length - incidents.length + (rawHeader === undefined ? 1 : 0)
  return { ok: true, history: { ...header, incidents: sortNewestFirst(incidents) }, damagedLines }
}

/** Returns the `data` of the ConfigMap. */
export function encodeHistory({ incidents, ...header }: IncidentHistory): Record<string, string> {
  return {
    [HEADER_KEY]: JSON.stringify({ version: HISTORY_VERSION, ...header }),
    [INCIDENTS_KEY]: incidents.map((incident) => `${JSON.stringify(incident)}\n`).join(''),
  }
}

/** Returns the value of a JSON text, or undefined if the text is invalid. */
export function parseJson(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}

export function sortNewestFirst(incidents: readonly Incident[]): readonly Incident[] {
  return incidents.toSorted((a, b) => Date.parse(b.start) - Date.parse(a.start))
}

/** Counts the unplanned losses of each node in the past hour. Other nodes have no entry. */
export function countRecentNodeLosses(incidents: readonly Incident[], nowMs: number): ReadonlyMap<string, number> {
  const losses = new Map<string, number>()
  for (const { kind, cause, node, start } of incidents) {
    const isRecent = nowMs - Date.parse(start) < NODE_LOSS_WINDOW_MS
    const isLoss = kind === 'failure' && cause === 'speakerDied'
    if (isLoss && node && isRecent) losses.set(node, (losses.get(node) ?? 0) + 1)
  }
  return losses
}
