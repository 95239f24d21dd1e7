// SPDX-License-Identifier: Apache-2.0
/**
 * Splits and joins the sentences of messages. Sentence boundaries may be used only for layout, never for other
 * decisions.
 */

/**
 * Matches one sentence, which ends at a full stop or question mark that is followed by a space. Punctuation in quotes,
 * in an abbreviation or in a DNS record does not end a sentence. The next sentence may begin with a lower-case name.
 *
 * An escaped quote does not end a quotation. Otherwise, quoted text from a tenant could get a line of its own and look
 * like our advice.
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
