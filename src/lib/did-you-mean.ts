// SPDX-License-Identifier: Apache-2.0

/** Maximum length of an input for which a suggestion is computed. Longer input cannot be a misspelled name. */
const MAX_WORD_LENGTH = 64
/** Maximum edit distance at which a candidate is still suggested. */
const MAX_EDIT_DISTANCE = 2

/**
 * Returns the candidate that a misspelled word most likely means, or undefined. The case-insensitive edit distance must
 * be at most 2 and at most a third of the word's length. The first candidate wins a tie.
 */
export function findClosestMatch(word: string, candidates: Iterable<string>): string | undefined {
  if (word.length > MAX_WORD_LENGTH) return undefined

  let best: string | undefined
  let bestDistance = Math.min(MAX_EDIT_DISTANCE, Math.floor(word.length / 3)) + 1
  for (const candidate of candidates) {
    if (Math.abs(candidate.length - word.length) >= bestDistance) continue
    const distance = computeEditDistance(word.toLowerCase(), candidate.toLowerCase())
    if (distance < bestDistance) {
      best = candidate
      bestDistance = distance
    }
  }
  return best
}

/**
 * Computes the Damerau-Levenshtein distance (insertions, deletions, substitutions and adjacent swaps), one table row at
 * a time.
 */
function computeEditDistance(a: string, b: string): number {
  let beforePrevious: number[] = []
  let previous = Array.from({ length: b.length + 1 }, (_, column) => column)

  for (let row = 1; row <= a.length; row++) {
    const current = [row]
    for (let column = 1; column <= b.length; column++) {
      const deleted = (previous[column] ?? 0) + 1
      const inserted = (current[column - 1] ?? 0) + 1
      const replaced = (previous[column - 1] ?? 0) + (a[row - 1] === b[column - 1] ? 0 : 1)
      const isSwapped = row > 1 && a[row - 1] === b[column - 2] && a[row - 2] === b[column - 1]
      const swapped = isSwapped ? (beforePrevious[column - 2] ?? 0) + 1 : replaced
      current.push(Math.min(replaced, swapped, deleted, inserted))
    }

    beforePrevious = previous
    previous = current
  }

  return previous[b.length] ?? 0
}
