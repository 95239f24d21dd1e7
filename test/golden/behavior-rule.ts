// SPDX-License-Identifier: Apache-2.0
/**
 * Defines a behaviour rule for mutation testing: one user-visible guarantee, and the smallest source change that would
 * break it.
 */

/**
 * A source mutation that replaces `find` with `replace`. `find` must occur exactly once in `file`, a path relative to
 * the repository root.
 */
export type Mutant = Readonly<{ file: string; find: string; replace: string }>

/**
 * A user-visible guarantee and the mutant that breaks it. Golden cases refer to it by `id`, which is the area followed
 * by a short name.
 */
export type BehaviorRule = Readonly<{ id: string; description: string; mutant: Mutant }>

type RuleRow = readonly [id: string, says: string, find: string, replace: string]

/**
 * Builds the behaviour rules of one area whose mutants are all in one source file. Each row has the ID without the area
 * prefix, the description, and the search and replacement texts.
 */
export function defineRules(area: string, file: string, rows: readonly RuleRow[]): BehaviorRule[] {
  return rows.map(([id, description, find, replace]) => ({
    id: `${area}-${id}`,
    description,
    mutant: { file, find, replace },
  }))
}
