// SPDX-License-Identifier: Apache-2.0
/**
 * Generates YAML that is as expensive to parse as its length allows, for testing commands that read untrusted files.
 */

const SERVICE = 'apiVersion: v1\nkind: Service\nmetadata: {name: s}\nspec:\n  type: LoadBalancer\n  loadBalancerIP: x\n'

type RepeatPattern = readonly [before: string, piece: string, after: string]

// biome-ignore format: the fragments are easier to compare side by side
const BLOCK_FRAGMENTS = [
  '- a\n', 'a: b\n', '? a\n', '- - a\n', '- ? a\n', '- []\n', ': \n', '- \n', '...\n', '#\n', ' \n', 'a\n---\n',
  'a: b\n---\n', 'a\n...\n', '%a\n---\n', '- "a"\n', '- &a x\n- *a\n', '- port: 80\n',
]
const BLOCK_PATTERNS = BLOCK_FRAGMENTS.map((piece): RepeatPattern => ['', piece, ''])

const FLOW_PATTERNS: readonly RepeatPattern[] = [
  'a,',
  '[1],',
  '[],',
  '{},',
  '{a: 1},',
  '"",',
  ',',
  '[1],    ',
  '&a b,',
  '? a,',
].map((piece): RepeatPattern => ['[', piece, ']'])

/** Objects whose errors are found only after parsing, in documents that are expensive to parse a second time. */
const INVALID_OBJECT_PATTERNS: readonly RepeatPattern[] = [
  [`${SERVICE}  x: [1`, ',[1]    ', ']\n'],
  [`${SERVICE}  ports:\n`, '  - port: 80\n', ''],
  ['', `---\n${SERVICE}  x: [1${',[1]    '.repeat(1000)}]\n`, ''],
]

/** Pairs of a description and a function that generates worst-case YAML of about a given length. */
export const WORST_CASE_YAML: readonly Readonly<{ name: string; buildText: (length: number) => string }>[] = [
  ...BLOCK_PATTERNS,
  ...FLOW_PATTERNS,
  ...INVALID_OBJECT_PATTERNS,
].map(([before, piece, after]) => ({
  name: JSON.stringify(`${before}${piece}`.slice(-40)),
  buildText: (length) => before + piece.repeat(Math.ceil((length - before.length) / piece.length)) + after,
}))
