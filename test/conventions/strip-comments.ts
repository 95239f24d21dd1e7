// SPDX-License-Identifier: Apache-2.0
/**
 * Removes the comments from source code and preserves line numbers. This is an approximation for convention checks:
 * `//` inside a string also removes the rest of the line.
 */
export function stripComments(source: string): string {
  return source
    .replaceAll(/\/\*[\s\S]*?\*\//g, (comment) => comment.replaceAll(/[^\n]/g, ''))
    .replaceAll(/(?<!:)\/\/.*$/gm, '')
}
