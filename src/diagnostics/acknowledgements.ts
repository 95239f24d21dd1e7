// SPDX-License-Identifier: Apache-2.0
/** Decides which warnings an administrator has acknowledged, and builds the command that acknowledges one. */

import { type Finding, getAffectedObjectNames } from '../findings/finding.ts'
import { ACKNOWLEDGED_WARNINGS_ANNOTATION, type KubeObject } from '../lib/kube-object.ts'
import { quoteShellArgument } from '../lib/shell-argument.ts'
import { listAcknowledgedCodes } from '../model/config/acknowledgement-annotation.ts'

/** The part of a finding or of a configuration problem that decides whether it is acknowledged. */
export type Warning = Pick<Finding, 'severity' | 'concerns' | 'pools'> & Readonly<{ code: string }>

/** Maximum number of objects in one suggested command. After it has run, the next ones are suggested. */
const MAX_ANNOTATED_OBJECTS = 20

/** Reports whether only administrators can write an object, so that its annotation may acknowledge warnings. */
function canAcknowledge({ apiVersion, kind, metadata }: KubeObject, namespace: string): boolean {
  return kind === 'Node'
    ? apiVersion === 'v1'
    : apiVersion.startsWith('metallb.io/') && metadata.namespace === namespace
}

/** Looks up acknowledgements on the Nodes and on the metallb.io objects in the installation's namespace. */
export class Acknowledgements {
  readonly #objects: ReadonlyMap<string, KubeObject>
  readonly #firstPool: KubeObject | undefined
  /** The first pool that acknowledges each code. Searching all pools for each warning would take quadratic time. */
  readonly #poolByCode: ReadonlyMap<string, KubeObject>
  readonly #findPool: (service: string) => string | null

  /** `findPool` returns the pool of a Service (`namespace/name`), or null if it has none. */
  constructor(objects: readonly KubeObject[], namespace: string, findPool: (service: string) => string | null) {
    const trusted = objects.filter((object) => canAcknowledge(object, namespace))
    this.#objects = new Map(trusted.map((object) => [formatObject(object), object]))

    const pools = trusted.filter(({ kind }) => kind === 'IPAddressPool')
    this.#firstPool = pools[0]
    // A later entry of a Map replaces an earlier one, so the reversal lets the first pool win.
    this.#poolByCode = new Map(
      pools.toReversed().flatMap((pool) => listAcknowledgedCodes(pool).map((code) => [code, pool] as const)),
    )

    this.#findPool = findPool
  }

  /** Returns the objects that acknowledge a warning, as `Kind name`. Returns undefined for errors and notes. */
  find(warning: Warning): string | undefined {
    if (warning.severity !== 'warning') return undefined

    const isAcknowledgedBy = (object: KubeObject) => listAcknowledgedCodes(object).includes(warning.code)
    const acknowledging = this.#listOptions(warning).find((objects) => objects.every(isAcknowledgedBy))
    return acknowledging?.map(formatObject).join(', ')
  }

  /** Returns the command that acknowledges all of these warnings, which have one code, or '' if no object can. */
  buildCommand(warnings: readonly Warning[]): string {
    const code = warnings[0]?.code ?? ''
    const suggested = new Set(warnings.flatMap((warning) => this.#listOptions(warning)[0] ?? []))
    const targets = [...suggested]
      .filter((object) => !listAcknowledgedCodes(object).includes(code))
      .slice(0, MAX_ANNOTATED_OBJECTS)

    // One kubectl command annotates objects of one kind with one value.
    const formatValue = (object: KubeObject) => [...listAcknowledgedCodes(object), code].join(',')
    const groups = Map.groupBy(targets, (object) => `${object.kind} ${formatValue(object)}`)

    const commands = [...groups.values()].flatMap((objects) => {
      const [first] = objects
      if (!first) return []

      const scope = first.kind === 'Node' ? [] : ['-n', first.metadata.namespace]
      const names = objects.map(({ metadata }) => metadata.name)
      const annotation = `${ACKNOWLEDGED_WARNINGS_ANNOTATION}=${formatValue(first)}`
      const args = [...scope, 'annotate', '--overwrite', first.kind.toLowerCase(), ...names, annotation]
      return `kubectl ${args.map(quoteShellArgument).join(' ')}`
    })
    return commands.join(' && ')
  }

  /**
   * Returns the ways to acknowledge a warning. Each way is a group of objects that must all have the annotation: the
   * pools that the warning names, the affected objects of one kind, or the pools of the affected Services.
   *
   * The first group is the one to suggest. Configuration objects come before Nodes, because their annotation also
   * covers nodes that join later.
   */
  #listOptions(warning: Warning): readonly (readonly KubeObject[])[] {
    const { concerns = [], pools = [] } = warning
    const lookUp = (keys: readonly string[]) => keys.flatMap((key) => this.#objects.get(key) ?? [])
    const lookUpPools = (names: readonly string[]) => lookUp([...new Set(names)].map((name) => `IPAddressPool ${name}`))

    const servicePools = getAffectedObjectNames(warning, 'Service').flatMap((key) => this.#findPool(key) ?? [])
    const affectedByKind = [...Map.groupBy(lookUp(concerns), ({ kind }) => kind).values()]
    const configObjectGroups = affectedByKind.filter((objects) => objects[0]?.kind !== 'Node')
    const nodeGroups = affectedByKind.filter((objects) => objects[0]?.kind === 'Node')

    const candidates = [lookUpPools(pools), ...configObjectGroups, ...nodeGroups, lookUpPools(servicePools)]
    const options = candidates.filter((objects) => objects.length > 0)
    if (options.length > 0) return options

    // A warning about the installation, or about a Service without a pool, has no object of its own. Any pool will do.
    const pool = this.#poolByCode.get(warning.code) ?? this.#firstPool
    return pool ? [[pool]] : []
  }
}

function formatObject({ kind, metadata }: KubeObject): string {
  return `${kind} ${metadata.name}`
}
