// SPDX-License-Identifier: Apache-2.0
/**
 * Loads the HTML file of the web UI, which is installed next to the bundle. tools/page.ts builds it from the UI
 * sources.
 */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

const HERE = import.meta.dirname
const PLACES = [join(HERE, 'page.html'), join(HERE, '../../../build/page.html')]

export const NO_PAGE = 'there is no page.html beside the program; in a checkout, run: make build'

/** Returns the HTML of the web UI, or null if it has not been built or the bundle was copied without it. */
export function readPage(): string | null {
  const path = PLACES.find((place) => existsSync(place))
  return path === undefined ? null : readFileSync(path, 'utf8')
}

/** The element of the web UI into which data is embedded. tools/page.ts emits it. */
const PLACE = '<script type="application/json" id="data"></script>'

/** Embeds JSON data in the HTML of the web UI. `<` is escaped, so that the data cannot close its script element. */
export function pageWith(html: string, data: object): string {
  const text = JSON.stringify(data).replaceAll('<', '\\u003c')
  return html.replace(PLACE, () => PLACE.replace('><', () => `>${text}<`))
}
