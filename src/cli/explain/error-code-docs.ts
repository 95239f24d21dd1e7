// SPDX-License-Identifier: Apache-2.0
/** Reads the descriptions of error codes from docs/reference/errors.md. */
import { join } from 'node:path'
import { readBundledFile } from '../../lib/bundled-file.ts'

const MODULE_DIR = import.meta.dirname
const ERROR_REFERENCE_PATHS = [join(MODULE_DIR, 'errors.md'), join(MODULE_DIR, '../../../docs/reference/errors.md')]
const MARKDOWN_LINK = /\[([^\]]+)\]\([^)]+\)/g
const SUBJECT_LINE = /^\*[^*]+\*$/

/**
 * Loads docs/reference/errors.md, which is shipped next to the bundle, as a map from error code to Markdown paragraphs
 * without links. Returns an empty map if the file is missing, as when only the bundle was copied.
 */
export function loadErrorCodeDocs(): ReadonlyMap<string, readonly string[]> {
  return parseErrorCodeDocs(readBundledFile('errors.md', ERROR_REFERENCE_PATHS) ?? '')
}

/**
 * Parses the Markdown of docs/reference/errors.md into paragraphs by error code. A section ends at the next heading.
 * Subject lines, such as `*IPAddressPool*`, are left out.
 */
export function parseErrorCodeDocs(markdown: string): ReadonlyMap<string, readonly string[]> {
  const sections = new Map<string, readonly string[]>()
  for (const section of markdown.split(/^(?=#)/m)) {
    const code = /^## `(\w+)`\n/.exec(section)?.[1]
    if (code === undefined) continue

    const [_heading, ...paragraphs] = section.split(/\n{2,}/)
    const plainParagraphs = paragraphs
      .map((text) => text.trim().replaceAll(MARKDOWN_LINK, '$1'))
      .filter((text) => text !== '' && !SUBJECT_LINE.test(text))
    sections.set(code, plainParagraphs)
  }
  return sections
}
