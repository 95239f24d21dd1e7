// SPDX-License-Identifier: Apache-2.0
/**
 * Reads the state of BGP sessions from a speaker's JSON log. MetalLB in native mode and metallb-ts both log the `event`
 * sessionUp at level info and sessionDown at level warn, with the router's address in `peer`.
 */

import * as v from 'valibot'
import { splitLines } from '../../../cli/logs.ts'
import { hasKubeErrorCode, KubeError } from '../../../kube/api.ts'
import { streamPodLog } from '../../../kube/objects.ts'
import type { Clock } from '../../../lib/clock.ts'
import { tryParseJson } from '../../../lib/unstructured.ts'
import { boundedText, lenientObject, RawText } from '../../../model/schema.ts'
import type { Installation } from './read-cluster.ts'
import type { BgpReport, MissingEvidence } from './verification.ts'

/** MetalLB logs sessionUp before the router has accepted its OPEN, so a rejected session is up for a moment. */
const MIN_SESSION_AGE_MS = 5000
const MAX_PEERS = 1000

const LogRecord = lenientObject({ event: RawText, peer: boundedText(), bgpPeer: boundedText(), ts: boundedText() })

/** `id` changes when the session is established again. Only metallb-ts logs `bgpPeer`, the name of the BGPPeer. */
type LoggedSession = Readonly<{ id: string; bgpPeer: string }>

/** Returns the sessions whose last event in the log of a speaker Pod is sessionUp, or why they are unknown. */
export async function readLoggedSessions(
  { api, namespace }: Installation,
  name: string,
): Promise<readonly LoggedSession[] | MissingEvidence> {
  const sessions = new Map<string, LoggedSession>()
  let peerLines = 0

  try {
    for await (const line of splitLines(streamPodLog(api, { namespace, name, query: { container: 'speaker' } }))) {
      const { event, peer, bgpPeer, ts } = v.parse(LogRecord, tryParseJson(line))
      if (peer === '') continue
      peerLines++
      if (event === 'sessionDown') sessions.delete(peer)
      // The line's number and timestamp identify the session, so one that is established again gets a new ID.
      if (event === 'sessionUp' && sessions.size < MAX_PEERS) sessions.set(peer, { id: `${peerLines} ${ts}`, bgpPeer })
    }
  } catch (thrown) {
    if (!(thrown instanceof KubeError)) throw thrown
    return {
      error: `cannot read the log of Pod ${name}: ${thrown.reason}`,
      isPermanent: hasKubeErrorCode(thrown, 'forbidden'),
    }
  }

  // Failed attempts to connect name the peer too, so a log that names no peer says nothing about BGP.
  return peerLines > 0 ? [...sessions.values()] : { error: `the log of Pod ${name} names no BGP peer` }
}

/** Measures the age of sessions between reads of the log, because the node's clock may differ from the local one. */
export class SessionAgeTracker {
  readonly #installation: Installation
  readonly #clock: Clock
  #firstSeenMs = new Map<string, number>()

  constructor(installation: Installation, clock: Clock) {
    this.#installation = installation
    this.#clock = clock
  }

  /** Counts the sessions of a speaker Pod that an earlier call found at least 5 s ago, and that have stayed up. */
  async countStableSessions(pod: string): Promise<BgpReport> {
    const startMs = this.#clock.monotonicMs()
    const sessions = await readLoggedSessions(this.#installation, pod)
    if ('error' in sessions) return sessions

    // A session keeps the time at which it was first seen, and those that have ended are forgotten.
    this.#firstSeenMs = new Map(sessions.map(({ id }) => [id, this.#firstSeenMs.get(id) ?? this.#clock.monotonicMs()]))
    const stable = [...this.#firstSeenMs.values()].filter((firstSeenMs) => startMs - firstSeenMs >= MIN_SESSION_AGE_MS)
    return { sessions: stable.length }
  }
}
