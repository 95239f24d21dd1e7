// SPDX-License-Identifier: Apache-2.0
/**
 * DOM construction for the web UI. Text from the cluster only becomes text nodes and attribute values and is never
 * parsed as HTML.
 */

export type Child = Element | string
type Attributes = Readonly<Record<string, string | null>>

/** Creates an HTML element with the given attributes and children. Attributes with a null value are omitted. */
export function element(name: string, attributes: Attributes, ...children: readonly Child[]): HTMLElement {
  return filled(document.createElement(name), attributes, children)
}

/** Creates a paragraph of secondary, de-emphasized text. */
export function faint(text: string): HTMLElement {
  return element('p', { class: 'faint' }, text)
}

/** Creates an SVG element with the given attributes and children. Attributes with a null value are omitted. */
export function shape(name: string, attributes: Attributes, ...children: readonly Child[]): SVGElement {
  return filled(document.createElementNS('http://www.w3.org/2000/svg', name), attributes, children)
}

function filled<E extends Element>(made: E, attributes: Attributes, children: readonly Child[]): E {
  for (const [key, value] of Object.entries(attributes)) if (value !== null) made.setAttribute(key, value)
  made.append(...children)
  return made
}

/** Returns the element of the UI's HTML document with this ID. Throws if there is none. */
export function placeOf(id: string): HTMLElement {
  const found = document.getElementById(id)
  if (!found) throw new Error(`page.html has no element ${id}`)
  return found
}

const drawn = new WeakMap<Element, string>()

/**
 * Replaces the content of `container` if `data` has changed since the last call. Keyboard focus stays on the same link.
 */
export function redraw(place: HTMLElement, data: unknown, draw: () => readonly Child[]): void {
  const text = JSON.stringify(data)
  if (drawn.get(place) === text) return
  drawn.set(place, text)
  const active = document.activeElement
  const focused = active && place.contains(active) ? active.getAttribute('href') : null
  place.replaceChildren(...draw())
  if (focused !== null) linksTo(focused, place)[0]?.focus({ preventScroll: true })
}

/** Returns the links inside `container` that have this `href`. */
export function linksTo(href: string, place: ParentNode = document): readonly HTMLElement[] {
  return [...place.querySelectorAll<HTMLElement>(`a[href="${CSS.escape(href)}"]`)]
}
