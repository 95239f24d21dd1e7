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

  const maxDistance = Math.min(MAX_EDIT_DISTANCE, Math.floor(word.length / 3))

  let best: string | undefined
  // Starting just above the maximum lets only candidates within the maximum win.
  let bestDistance = maxDistance + 1
  for (const candidate of candidates) {
    // The edit distance is at least the difference in length.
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
 * Computes the Damerau-Levenshtein distance: the number of insertions, deletions, substitutions and adjacent swaps that
 * turn `a` into `b`.
 *
 * It fills a table in which the cell at (row, column) is the distance between the first `row` characters of `a` and the
 * first `column` characters of `b`. A cell depends only on its own row and the two above it, so only those are kept.
 */
function computeEditDistance(a: string, b: string): number {
  let twoRowsAbove: number[] = []
  // In row 0, the empty string becomes `column` characters by that many insertions.
  let rowAbove = Array.from({ length: b.length + 1 }, (_, column) => column)

  for (let row = 1; row <= a.length; row++) {
    // In column 0, `row` characters become the empty string by that many deletions.
    const currentRow = [row]

    for (let column = 1; column <= b.length; column++) {
      const isSameCharacter = a[row - 1] === b[column - 1]
      const areLastTwoSwapped = row > 1 && a[row - 1] === b[column - 2] && a[row - 2] === b[column - 1]

      const byDeletion = (rowAbove[column] ?? 0) + 1
      const byInsertion = (currentRow[column - 1] ?? 0) + 1
      const bySubstitution = (rowAbove[column - 1] ?? 0) + (isSameCharacter ? 0 : 1)
      const bySwap = areLastTwoSwapped ? (twoRowsAbove[column - 2] ?? 0) + 1 : bySubstitution
      currentRow.push(Math.min(bySubstitution, bySwap, byDeletion, byInsertion))
    }

    twoRowsAbove = rowAbove
    rowAbove = currentRow
  }

  return rowAbove[b.length] ?? 0
}
