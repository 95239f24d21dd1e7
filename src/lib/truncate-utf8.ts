// SPDX-License-Identifier: Apache-2.0

/** Returns the longest start of a text that takes at most `maxBytes` in UTF-8. It never splits a character. */
export function truncateUtf8(text: string, maxBytes: number): string {
  const { read } = new TextEncoder().encodeInto(text, new Uint8Array(maxBytes))
  return text.slice(0, read)
}
