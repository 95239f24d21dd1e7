// SPDX-License-Identifier: Apache-2.0

/** Quotes an argument for a POSIX shell if it contains special characters. */
export function quoteShellArgument(word: string): string {
  return /^[\w./:,=@-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`
}
