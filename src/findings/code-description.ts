// SPDX-License-Identifier: Apache-2.0

/**
 * - `error`: something is broken.
 * - `warning`: it works, but with less redundancy or probably not as intended.
 * - `note`: it works as configured, and is worth knowing.
 */
export type Severity = 'error' | 'warning' | 'note'

/** An entry of the catalogue: what holds for all findings with one code. */
export type CodeDescription<Code extends string = string> = Readonly<{
  /**
   * The severity that `createFinding` gives the finding. Absent if the severity depends on the case, or comes with a
   * configuration problem.
   */
  severity?: Severity
  /** The codes of findings anywhere in the cluster that explain this one. See `Finding.causedBy`. */
  causedBy?: readonly Code[]
  /** The codes of findings that explain this one if they concern one of its objects. */
  causedOnSameObjectBy?: readonly Code[]
  /**
   * Merges findings whose messages differ, such as those that each speaker reports from its own point of view.
   * - `cause`: if their `cause` and `pools` are equal.
   * - `peer`: if they concern the same BGPPeer.
   */
  mergeBy?: 'cause' | 'peer'
  /** How many different messages a merged finding shows. The default is 1. */
  maxMessages?: number
  /**
   * If the Service's Pods were read, a diagnosis of them is appended to the message. A finding with such a diagnosis is
   * not merged with other findings.
   */
  hasPodDiagnosis?: true
  /** The text may come from the controller's published report, and can thus outlast its fix by minutes. */
  mayBeStale?: true
  /**
   * The commands that a speaker may suggest. All others are dropped, because a speaker may be compromised and
   * administrators run these commands. The pattern must keep names from being parsed as flags.
   */
  allowedCommand?: RegExp
  /** The fix is a command for a shell on the affected node. */
  fixRunsOnNode?: true
  /** The planned work during which a speaker's finding is only a note. `own` is the reporting node. */
  expectedDuring?: readonly ('anyRestart' | 'anyDrain' | 'ownRestartOrDrain')[]
  /** How often a speaker repeats its node checks while it has this finding, if more often than by default. */
  pollIntervalMs?: number
}>

export type CodeDescriptions = Readonly<Record<string, CodeDescription>>
