// SPDX-License-Identifier: Apache-2.0
/** The document `explain` (`/api/v1/explain?kind=service&name=default/web`): why one thing is as it is. Plain JSON. */
import type { Finding, Remedy } from './finding.ts'

export const EXPLAINED_KINDS = ['service', 'address', 'pool', 'peer', 'node'] as const
export type ExplainedKind = (typeof EXPLAINED_KINDS)[number]

export type ExplainDocument = Readonly<{
  /** When the document was made, ISO 8601. */
  at: string
  /** Version of the controller that answers. */
  version: string
  kind: ExplainedKind
  /** As it was asked for; `namespace/name` for a Service. */
  name: string
  /** Whether there is such a thing; if not, `answer` says what was probably meant. */
  found: boolean
  /** The answer in one sentence. */
  answer: string
  /** Whether a finding concerns it. */
  isTrouble: boolean
  /** The findings of the document `status` that concern it. */
  findings: readonly Finding[]
  /** Code of docs/errors.md; null if nothing is wrong. */
  code: string | null
  /** Since when it is so, ISO 8601; null if unknown. */
  since: string | null
  /** What led to the answer, in the order in which it is decided. */
  steps: readonly ExplainStep[]
  /** What the controller did about it, the oldest first. It remembers some of its last decisions. */
  history: readonly Readonly<{ at: string; message: string }>[]
  /**
   * The smallest change that helps, which was tried in memory; null if nothing has to change, or none was found.
   * `addresses`: those that the Service has afterwards.
   */
  remedy: (Remedy & Readonly<{ addresses: readonly string[] }>) | null
}>

export type ExplainStep = Readonly<{ title: string; facts: readonly Fact[] }>

export type Fact = Readonly<{
  /** Whether this is as it should be, or helps; null: neither. */
  holds: boolean | null
  /** What it is about, such as the name of a pool or of nodes; '' for the subject of the question. */
  about: string
  text: string
}>
