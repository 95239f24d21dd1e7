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

/** Creates a folded section. It stays open across redraws for as long as its `key` is the same. */
export function createFold(title: string, children: readonly DomChild[], key = title): HTMLElement {
  return createElement('details', {}, createElement('summary', { 'data-key': key }, title), ...children)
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
 * Replaces the content of `container` if `data` has changed since the last call. The focus, the selected text, the
 * unfolded sections and the scroll position of a list are restored if the new content still has them.
 */
export function redrawIfChanged(container: HTMLElement, data: unknown, draw: () => readonly DomChild[]): void {
  const text = JSON.stringify(data)
  if (lastRendered.get(container) === text) return
  lastRendered.set(container, text)

  const selection = getSelection()
  const { anchorNode, anchorOffset = 0, focusNode, focusOffset = 0 } = selection?.type === 'Range' ? selection : {}
  const nodes = [document.activeElement, anchorNode, focusNode, ...container.querySelectorAll('[open] > summary')]
  const finders = nodes.map((node) => trackNode(container, node))
  const scrollTop = container.firstElementChild?.scrollTop ?? 0

  container.replaceChildren(...draw())
  if (scrollTop > 0) container.firstElementChild?.scrollTo({ top: scrollTop })

  const [focused, start, end, ...summaries] = finders.map((find) => find())
  for (const summary of summaries) summary?.parentElement?.setAttribute('open', '')
  if (focused instanceof HTMLElement) focused.focus({ preventScroll: true })
  const wasSelectionReplaced = start !== anchorNode || end !== focusNode
  if (wasSelectionReplaced && start && end) selection?.setBaseAndExtent(start, anchorOffset, end, focusOffset)
}

/** Returns a function that finds the node that has taken the place of `node` after a redraw of `container`. */
function trackNode(container: Node, node?: Node | null): () => Node | null | undefined {
  if (!node || !container.contains(node)) return () => node

  const key = getNodeKey(node)
  const listMatches = (parent: Node): Node[] =>
    [...parent.childNodes].flatMap((child) => (getNodeKey(child) === key ? child : listMatches(child)))
  const index = listMatches(container).indexOf(node)
  return () => listMatches(container)[index]
}

function getNodeKey(node: Node): string {
  const key = node instanceof Element ? (node.getAttribute('href') ?? node.getAttribute('data-key')) : null
  return `${node.nodeName} ${key ?? node.textContent}`
}
