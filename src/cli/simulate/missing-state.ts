// SPDX-License-Identifier: Apache-2.0
/** Finds what keeps `simulate --fail-on` from judging a change, although all files could be read. */

import { isDeepStrictEqual } from 'node:util'
import { createProblemWithoutObject } from '../../lib/config-problem.ts'
import { type KubeObject, toObjectRef } from '../../lib/kube-object.ts'
import { getNestedList, getNestedString } from '../../lib/unstructured.ts'
import { type ConfigPart, getConfigPart } from '../../model/config/config-error-scope.ts'
import { formatList } from '../../model/message-format.ts'
import { listNamespacesWithUnknownLabels } from '../api-server-defaults.ts'
import { hasNodes, listGivenObjects } from './cluster.ts'
import { createDisruption, type Disruption, formatObjectName } from './disruption.ts'
import type { StepSnapshot } from './simulation.ts'

/** An object that a step adds, changes or deletes. `part` is null if the object is not configuration. */
type Edit = Readonly<{ part: ConfigPart | null; isNew: boolean }>

/** Yields a disruption of the type `unknown` for each missing fact on which the effect of a step may depend. */
export function* listMissingState(before: StepSnapshot, after: StepSnapshot): Generator<Disruption> {
  yield* listAmbiguousServices(before, after)

  const edits = listEdits(before, after)
  for (const { part, hasFallback } of before.held) {
    if (hasFallback || !edits.some((edit) => mayDependOn(edit, part))) continue

    const errors = before.errors.filter(({ object }) => [part, null].includes(getConfigPart(object)))
    const invalid = [...new Set(errors.map(({ object }) => formatObjectName(object)))]
    const message = `The starting state has an error, so the daemons use an earlier configuration, which is unknown. ${errors[0]?.message ?? ''}`
    yield createDisruption('unknown', formatList(invalid), message, invalid)
  }

  // A new Service takes nothing from the others.
  if (edits.every(({ part, isNew }) => isNew && part === null)) return

  for (const [kind, reason] of listMissingKinds(before, after)) {
    const message = `The starting state lacks the ${kind}, but ${reason}. Export them too, or pass --cluster.`
    yield createDisruption('unknown', kind, message, [])
  }
}

/** Yields each kind of object that the starting state lacks, with the reason why it is needed. */
function* listMissingKinds(before: StepSnapshot, after: StepSnapshot): Generator<readonly [string, string]> {
  const hasNodeSelectors = [...before.objects, ...after.objects].some(
    ({ spec }) => getNestedList(spec, 'nodeSelectors').length > 0,
  )
  if (hasNodeSelectors && !hasNodes(before.cluster)) yield ['Nodes', 'nodeSelectors need their labels']

  const running = [...before.services.values()].map(({ service }) => service)
  const unlabeled = listNamespacesWithUnknownLabels(listGivenObjects(after.cluster)).union(
    listNamespacesWithUnknownLabels(listGivenObjects(before.cluster)),
  )
  if (running.some(({ namespace }) => unlabeled.has(namespace))) {
    yield ['Namespaces', 'namespaceSelectors need their labels']
  }

  // Without node selectors, it does not matter on which nodes the endpoints are.
  const hasLocal = [...after.services.values()].some(({ service }) => service.externalTrafficPolicy === 'Local')
  if (hasLocal && hasNodeSelectors && !before.objects.some(({ kind }) => kind === 'EndpointSlice')) {
    yield ['EndpointSlices', 'externalTrafficPolicy Local depends on them']
  }
}

/** Returns whether the effect of an edit may depend on a part of the configuration. */
function mayDependOn(edit: Edit, part: ConfigPart): boolean {
  if (edit.part === part) return true
  if (edit.isNew) return false
  return part === 'pools' || edit.part === 'pools' || edit.part === null
}

function listEdits({ cluster: before }: StepSnapshot, { cluster: after }: StepSnapshot): readonly Edit[] {
  return [...new Map([...before.objects, ...after.objects])].flatMap(([key, { object }]) => {
    const [old, updated] = [before, after].map(({ objects }) => objects.get(key)?.object)
    const isUnchanged = old && updated && isDeepStrictEqual(selectCompared(old), selectCompared(updated))
    return isUnchanged ? [] : { part: getConfigPart(object), isNew: !old }
  })
}

/** Returns what decides about announcements. The API server fills in much of a Service's spec. */
function selectCompared({ kind, metadata, spec }: KubeObject): unknown {
  const isLocal = getNestedString(spec, 'externalTrafficPolicy') === 'Local'
  return [metadata.labels, kind === 'Service' ? isLocal : spec]
}

/** Reports each Service without a namespace that looks new, but may be a running one that the deploying tool places. */
function* listAmbiguousServices(before: StepSnapshot, after: StepSnapshot): Generator<Disruption> {
  const runningByName = Map.groupBy(before.services.values(), ({ service }) => service.name)

  for (const [key, { object, service, from }] of after.cluster.objects) {
    if (service?.namespace !== 'default' || before.cluster.objects.has(key)) continue

    const namesakes = runningByName.get(service.name)?.map((other) => other.service.key)
    if (!namesakes) continue

    // A field that is absent has the position of its parent.
    const [own, parent] = ['metadata.namespace', 'metadata'].map((field) => {
      const { line, column } = from.locate({
        ...createProblemWithoutObject('error', '', ''),
        object: toObjectRef(object),
        field,
      })
      return `${line}:${column}`
    })
    if (own !== parent) continue

    const message = `Its manifest has no namespace, so it may be meant for ${formatList(namesakes)}. Set metadata.namespace.`
    yield createDisruption('unknown', key, message)
  }
}
