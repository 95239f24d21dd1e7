// SPDX-License-Identifier: Apache-2.0
/** Lays out messages that consist of sentences. Nothing but the layout may depend on where a sentence ends. */

/** Matches the space after a full stop or a question mark. The next sentence may begin with a lower-case name. */
const SENTENCE_BREAK = /(?<=[.?])(?<!\be\.g\.|\bi\.e\.) +(?=\S)/

/**
 * Breaks text into its sentences, so that each can be shown on its own line. Text that is not in sentence form, such as
 * a message from a daemon of another version, is returned in one piece.
 */
export function splitSentences(text: string): readonly [first: string, ...others: string[]] {
  const [first = '', ...others] = text.split(SENTENCE_BREAK)
  return [first, ...others]
}

/** Adds a full stop to text that lacks one, so that another sentence can follow it. */
export function endSentence(text: string): string {
  return /[.?]$/.test(text) ? text : `${text}.`
}
