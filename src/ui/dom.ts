// SPDX-License-Identifier: Apache-2.0
/**
 * DOM construction for the web UI. Text from the cluster only becomes text nodes and attribute values and is never
 * parsed as HTML.
 */

export type DomChild = Element | string
type Attributes = Readonly<Record<string, string | null>>

/** Creates an HTML element with the given attributes and children. Attributes with a null value are omitted. */
export function createElement(name: string, attributes: Attributes, ...children: readonly DomChild[]): HTMLElement {
  return populate(document.createElement(name), attributes, children)
}

/** Creates a paragraph of secondary, de-emphasized text. */
export function createMutedParagraph(text: string): HTMLElement {
  return createElement('p', { class: 'faint' }, text)
}

/** Creates an SVG element with the given attributes. Attributes with a null value are omitted. */
export function createSvgElement(name: string, attributes: Attributes): SVGElement {
  return populate(document.createElementNS('http://www.w3.org/2000/svg', name), attributes, [])
}

function populate<E extends Element>(node: E, attributes: Attributes, children: readonly DomChild[]): E {
  for (const [key, value] of Object.entries(attributes)) {
    if (value !== null) node.setAttribute(key, value)
  }
  node.append(...children)
  return node
}

/** Returns the element of the UI's HTML document with this ID. Throws if there is none. */
export function requireElementById(id: string): HTMLElement {
  const found = document.getElementById(id)
  if (!found) throw new Error(`page.html has no element ${id}`)
  return found
}

const lastRendered = new WeakMap<Element, string>()

/**
 * Replaces the content of `container` if `data` has changed since the last call. Keyboard focus stays on the same link,
 * and unfolded sections stay open.
 */
export function redrawIfChanged(container: HTMLElement, data: unknown, draw: () => readonly DomChild[]): void {
  const text = JSON.stringify(data)
  if (lastRendered.get(container) === text) return
  lastRendered.set(container, text)

  const active = document.activeElement
  const focusedHref = active && container.contains(active) ? active.getAttribute('href') : null
  const wereOpen = Array.from(container.querySelectorAll('details'), ({ open }) => open)

  container.replaceChildren(...draw())

  for (const [index, details] of container.querySelectorAll('details').entries()) {
    details.open = wereOpen[index] ?? false
  }
  if (focusedHref !== null) findAnchorsByHref(focusedHref, container)[0]?.focus({ preventScroll: true })
}

/** Returns the hyperlinks inside the web UI element `container` that have the given `href`. */
export function findAnchorsByHref(href: string, container: ParentNode = document): readonly HTMLElement[] {
  return [...container.querySelectorAll<HTMLElement>(`a[href="${CSS.escape(href)}"]`)]
}
