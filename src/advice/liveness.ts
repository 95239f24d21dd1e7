// SPDX-License-Identifier: Apache-2.0
/**
 * Determines which speakers' status reports are stale. A speaker that crashed or lost power cannot retract what it last
 * reported.
 */
import { textAt } from '../lib/unchecked.ts'
import { parseSpeakerFinding } from './speaker-findings.ts'
import { type NodeRow, type SessionRow, UNKNOWN_STATE } from './status-document.ts'

/** Returns the names of the nodes that are not ready or whose speaker Pod is not running. */
export function deadAmong(nodes: readonly NodeRow[]): ReadonlySet<string> {
  return new Set(nodes.flatMap(({ name, ready, pod }) => (ready && pod === undefined ? [] : name)))
}

/** Returns the name of the node whose speaker wrote the given ConfigurationState. */
export function writerOf(state: unknown): string {
  return textAt(state, 'metadata', 'name').replace(/^speaker-/, '')
}

/**
 * Sets the BGP sessions of dead or unreachable speakers to the Unknown state, and sorts sessions that are not
 * established first. It uses the other speakers' reports because they detect a failure in ten seconds, while Kubernetes
 * needs almost a minute. A speaker that itself reports unreachable peers is treated as alive, for example behind a
 * firewall.
 */
export function sessionRows(
  reported: readonly SessionRow[],
  nodes: readonly NodeRow[],
  states: readonly unknown[],
): readonly SessionRow[] {
  const dead = deadAmong(nodes)
  const missed = states.flatMap((state) => {
    const finding = parseSpeakerFinding(state, 'speakerUnreached')
    const names = finding?.cause === 'NoResponse' ? (finding.peerNodes ?? []) : []
    return dead.has(writerOf(state)) ? [] : names.map((name) => ({ name, by: writerOf(state) }))
  })
  const mute = new Set(missed.map(({ name }) => name)).difference(new Set(missed.map(({ by }) => by))).union(dead)
  const unknown = { state: UNKNOWN_STATE, bfd: 'N/A', message: 'its speaker does not answer' }
  const rows = reported.map((row) => (mute.has(row.node) ? { ...row, ...unknown } : row))
  return rows.toSorted((a, b) => Number(a.state === 'Established') - Number(b.state === 'Established'))
}
