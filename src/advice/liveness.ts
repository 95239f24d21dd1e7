// SPDX-License-Identifier: Apache-2.0
/** Whose reports still count. A speaker that has lost its power or has crashed cannot take its words back. */
import { textAt } from '../lib/unchecked.ts'
import { parseSpeakerFinding } from './speaker-findings.ts'
import { type NodeRow, type SessionRow, UNKNOWN_STATE } from './status-document.ts'

/** The nodes that Kubernetes has lost, or whose speaker's Pod does not run. */
export function deadAmong(nodes: readonly NodeRow[]): ReadonlySet<string> {
  return new Set(nodes.flatMap(({ name, ready, pod }) => (ready && pod === undefined ? [] : name)))
}

/** The node whose speaker has written this ConfigurationState. */
export function writerOf(state: unknown): string {
  return textAt(state, 'metadata', 'name').replace(/^speaker-/, '')
}

/**
 * The sessions, those that are not established first. Kubernetes takes most of a minute to miss a node, and the other
 * speakers ten seconds. A speaker behind a firewall lives, and reports that it misses the others.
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
