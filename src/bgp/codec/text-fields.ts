// SPDX-License-Identifier: Apache-2.0
/**
 * Encodes and decodes human-readable text in BGP messages: hostnames, software versions and shutdown communications.
 * Received text is untrusted, and its length field is one byte.
 */

const DECODER = new TextDecoder('utf-8', { ignoreBOM: true })
const ENCODER = new TextEncoder()

/** Decodes UTF-8 text from a BGP peer, replacing invalid sequences and terminal control characters with U+FFFD. */
export function decodeSanitizedText(bytes: Uint8Array): string {
  return DECODER.decode(bytes).replaceAll(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, '\u{fffd}')
}

/**
 * Encodes text as a length byte followed by UTF-8, truncated at a character boundary to at most `maxBytes` bytes (255
 * or fewer).
 */
export function encodeLengthPrefixedText(text: string, maxBytes: number): Uint8Array {
  const buffer = new Uint8Array(maxBytes)
  const { written } = ENCODER.encodeInto(text, buffer)
  return Uint8Array.of(written, ...buffer.subarray(0, written))
}
