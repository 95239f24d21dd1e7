// SPDX-License-Identifier: Apache-2.0
import { isUtf8 } from 'node:buffer'
import type { TextDiagnostic } from './problem-codes.ts'

// YAML 1.2 §5.1 and RFC 8259 §7 both forbid these characters. NUL usually indicates UTF-16 without a byte order mark.
// oxlint-disable-next-line no-control-regex
const CONTROL_CHARACTER_PATTERN = /[\u0000-\u0008\u000b\u000c\u000e-\u001f]/

const ENCODINGS_BY_BYTE_ORDER_MARK: Readonly<Record<string, string>> = { '255,254': 'utf-16le', '254,255': 'utf-16be' }

/**
 * Decodes a file as kubectl does: as UTF-16 if it starts with that byte order mark, and otherwise as UTF-8.
 * `diagnostic` is an error for a control character, or a warning for bytes that are not UTF-8, which become U+FFFD.
 */
export function decodeManifestText(bytes: Uint8Array): Readonly<{ text: string; diagnostic?: TextDiagnostic }> {
  const encoding = ENCODINGS_BY_BYTE_ORDER_MARK[bytes.subarray(0, 2).join()]
  const text = new TextDecoder(encoding).decode(bytes)

  const control = CONTROL_CHARACTER_PATTERN.exec(text)
  if (control) {
    const code = control[0].charCodeAt(0).toString(16).toUpperCase().padStart(4, '0')
    const message = `The control character U+${code} is not allowed. Remove it, or save the file as UTF-8.`
    return { text, diagnostic: { severity: 'error', code: 'notText', message, offset: control.index } }
  }

  if (encoding || isUtf8(bytes)) return { text }
  const message = 'These bytes are not UTF-8, so they are read as U+FFFD. Save the file as UTF-8.'
  return { text, diagnostic: { severity: 'warning', code: 'notText', message, offset: text.indexOf('\ufffd') } }
}

/** Maximum length of user-supplied text in a message. */
export const MAX_QUOTED_CHARS = 80

/** Formats user-supplied text for use in a message: truncated, on one line, and quoted if necessary. */
export function quoteForMessage(word: string): string {
  if (word.length > MAX_QUOTED_CHARS) return JSON.stringify(`${word.slice(0, MAX_QUOTED_CHARS)}…`)
  return /^[\w./-]+$/.test(word) ? word : JSON.stringify(word)
}
