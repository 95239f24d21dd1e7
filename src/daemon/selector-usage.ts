// SPDX-License-Identifier: Apache-2.0
/** Finds the labels of Nodes and Namespaces that the configuration depends on, so that others cause no reload. */
import type { KubeObject } from '../lib/kube-object.ts'
import { getUntruncatedLabels } from '../model/config/load-config.ts'
import { parseLabelSelector } from '../model/config/parse-selector.ts'
import { ProblemCollector } from '../model/config/problem-collector.ts'
import { SelectorIndex } from '../model/label-index.ts'
import { isControlPlaneNode, parseNode } from '../model/node/node.ts'
import type { IPAddressPoolSpec, L2AdvertisementSpec, LabelSelector } from '../model/resources.generated.ts'

/** The node and namespace selectors of a set of configuration objects. */
export class SelectorUsage {
  readonly #indexes = { Node: new SelectorIndex<string>(), Namespace: new SelectorIndex<string>() }
  /** Identifies each indexed selector by its kind and JSON, because many objects may have the same one. */
  readonly #ids = new Set<string>()

  /** Adds the selectors of a metallb.io object of any kind. */
  add({ spec }: KubeObject): void {
    const fields: Partial<IPAddressPoolSpec & L2AdvertisementSpec> = spec ?? {}
    for (const selector of fields.nodeSelectors ?? []) this.#addSelector('Node', selector)
    for (const { preference } of fields.preferredNodeSelectors ?? []) this.#addSelector('Node', preference)
    for (const selector of fields.serviceAllocation?.namespaceSelectors ?? []) this.#addSelector('Namespace', selector)
  }

  #addSelector(kind: 'Node' | 'Namespace', selector: LabelSelector): void {
    const id = kind + JSON.stringify(selector)
    if (this.#ids.has(id)) return

    // The errors of a selector are reported when the configuration is loaded.
    const ignoredProblems = new ProblemCollector('').forName('', '')
    this.#indexes[kind].add(parseLabelSelector(selector, '', ignoredProblems), id)
    this.#ids.add(id)
  }

  /**
   * Returns a value that differs for two versions of a Node only if the change needs a reload. It is the parsed Node,
   * with the selectors that match it in place of its labels.
   */
  describeNode(object: KubeObject): unknown {
    const node = parseNode(object)
    return { ...node, labels: this.#indexes.Node.find(node.labels), isControlPlane: isControlPlaneNode(node) }
  }

  /** Returns the selectors that match a Namespace, or null if its labels are unknown. None match a missing one. */
  describeNamespace(object: KubeObject | undefined): ReadonlySet<string> | null {
    if (!object) return new Set()

    const labels = getUntruncatedLabels(object)
    return labels && this.#indexes.Namespace.find(labels)
  }
}
