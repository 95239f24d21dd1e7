// SPDX-License-Identifier: Apache-2.0
import { isUtf8 } from 'node:buffer'
import type { TextDiagnostic } from './problem-codes.ts'

// YAML 1.2 §5.1 and RFC 8259 §7 both forbid these characters. NUL usually indicates UTF-16 without a byte order mark.
// oxlint-disable-next-line no-control-regex
const CONTROL_CHARACTER_PATTERN = /[\u0000-\u0008\u000b\u000c\u000e-\u001f\u007f]/

/**
 * Decodes a manifest file as UTF-8 and drops a byte order mark. `diagnostic` is set if the file has another encoding or
 * contains control characters.
 */
export function decodeManifestText(bytes: Uint8Array): Readonly<{ text: string; diagnostic?: TextDiagnostic }> {
  const utf16 = detectUtf16(bytes)
  if (utf16 !== null) {
    return {
      text: new TextDecoder(utf16).decode(bytes),
      diagnostic: createNotTextError('The file is encoded as UTF-16. Save it as UTF-8.', 0),
    }
  }

  const text = new TextDecoder('utf-8').decode(bytes)
  // Valid UTF-8 may also contain U+FFFD, so the bytes are checked as well.
  const replaced = text.indexOf('\ufffd')
  if (replaced >= 0 && !isUtf8(bytes)) {
    return { text, diagnostic: createNotTextError('These bytes are not UTF-8. Save the file as UTF-8.', replaced) }
  }

  const control = CONTROL_CHARACTER_PATTERN.exec(text)
  if (!control) return { text }

  const code = control[0].charCodeAt(0).toString(16).toUpperCase().padStart(4, '0')
  return {
    text,
    diagnostic: createNotTextError(
      `The control character U+${code} is not allowed in a manifest. Remove it.`,
      control.index,
    ),
  }
}

/** Detects UTF-16 by its byte order mark. */
function detectUtf16(bytes: Uint8Array): 'utf-16le' | 'utf-16be' | null {
  if (bytes[0] === 0xff && bytes[1] === 0xfe) return 'utf-16le'
  if (bytes[0] === 0xfe && bytes[1] === 0xff) return 'utf-16be'
  return null
}

function createNotTextError(message: string, offset: number): TextDiagnostic {
  return { severity: 'error', code: 'notText', message, offset }
}

/** Maximum length of user-supplied text in a message. */
export const MAX_QUOTED_CHARS = 80

/** Formats user-supplied text for use in a message: truncated, on one line, and quoted if necessary. */
export function quoteForMessage(word: string): string {
  if (word.length > MAX_QUOTED_CHARS) return JSON.stringify(`${word.slice(0, MAX_QUOTED_CHARS)}…`)
  return /^[\w./-]+$/.test(word) ? word : JSON.stringify(word)
}
