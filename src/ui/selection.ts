// SPDX-License-Identifier: Apache-2.0
/**
 * Stores the web UI's selected object in the URL fragment (`#service/default/web`), so that ordinary links change the
 * selection and can be shared.
 */

export type UiSelection = Readonly<{
  /** A kind that `explain` accepts, `incident`, or '' if nothing is selected. */
  kind: string
  name: string
}>

/** Returns the URL fragment that selects an object in the web UI. */
export function buildSelectionHref(kind: string, name: string): string {
  return `#${kind}/${encodeURI(name)}`
}

/** Parses the object that is selected in the web UI from the URL fragment (`location.hash`). */
export function parseSelection(hash: string): UiSelection {
  const [, kind = '', name = ''] = /^#([a-z]+)\/(.+)$/.exec(hash) ?? []
  return { kind, name: decodeUriOrKeep(name) }
}

/** Percent-decodes text, or returns it unchanged if it is malformed, as a hand-typed URL may be. */
function decodeUriOrKeep(text: string): string {
  try {
    return decodeURI(text)
  } catch {
    return text
  }
}
