// SPDX-License-Identifier: Apache-2.0
/**
 * Loads the HTML file of the web UI, which is installed next to the bundle. tools/build/build-ui.ts builds it from the
 * UI sources.
 */
import { join } from 'node:path'
import { readBundledFile } from '../lib/bundled-file.ts'

const MODULE_DIRECTORY = import.meta.dirname
const CANDIDATE_PATHS = [join(MODULE_DIRECTORY, 'page.html'), join(MODULE_DIRECTORY, '../../build/page.html')]

export const UI_MISSING_MESSAGE =
  'the web UI file page.html was not found next to the bundle; in a checkout, run: make build'

/** Returns the HTML of the web UI, or null if it has not been built or the bundle was copied without it. */
export function readUiHtml(): string | null {
  return readBundledFile('page.html', CANDIDATE_PATHS) ?? null
}

/** The element of the web UI into which data is embedded. tools/build/build-ui.ts emits it. */
const DATA_PLACEHOLDER = '<script type="application/json" id="data"></script>'

/** Embeds JSON data in the HTML of the web UI. `<` is escaped, so that the data cannot close its script element. */
export function embedUiData(html: string, data: object): string {
  const text = JSON.stringify(data).replaceAll('<', '\\u003c')
  // The replacements are functions, so that `$` in the data is not read as a replacement pattern.
  const element = DATA_PLACEHOLDER.replace('><', () => `>${text}<`)
  return html.replace(DATA_PLACEHOLDER, () => element)
}
