// SPDX-License-Identifier: Apache-2.0
/** Lays out messages that consist of sentences. Nothing but the layout may depend on where a sentence ends. */

/**
 * Matches text up to a full stop or question mark that is followed by a space, and is neither in quotes nor part of an
 * abbreviation or a DNS record. The next sentence may begin with a lower-case name. An escaped quote does not end a
 * quotation, so that a tenant's quoted text cannot get a line of its own and pass for advice.
 */
const SENTENCE = /(?=\S)(?:"(?:[^"\\]|\\.)*"|.)+?(?:$|(?<=[.?])(?<!\be\.g\.|\bi\.e\.)(?= )(?! \d+ IN ))/gs

/**
 * Breaks text into its sentences, so that each can be shown on its own line. Text that is not in sentence form, such as
 * a message from a daemon of another version, is returned in one piece.
 */
export function splitSentences(text: string): readonly [first: string, ...others: string[]] {
  const [first = '', ...others] = text.match(SENTENCE) ?? []
  return [first, ...others]
}

/** Adds a full stop to text that lacks one, so that another sentence can follow it. */
export function endSentence(text: string): string {
  return /[.?]$/.test(text) ? text : `${text}.`
}

/** Turns a phrase into the beginning of a sentence. The phrase must not begin with a name. */
export function capitalize(phrase: string): string {
  return phrase.charAt(0).toUpperCase() + phrase.slice(1)
}
