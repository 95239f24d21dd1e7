// SPDX-License-Identifier: Apache-2.0
/**
 * Logic shared by ServiceL2Status and ServiceBGPStatus (see metallb-crds), the objects through which a node reports how
 * it announces a Service. They are identified by three labels, and their status is written after their creation.
 * Performs no I/O; service-status-reconciler.ts applies the computed actions.
 */
import type { KubeObject } from '../../lib/kube-object.ts'
import { asRecord, type UnstructuredObject } from '../../lib/unstructured.ts'
import type { ServiceStatusKind } from './service-status-kinds.ts'

export const STATUS_OBJECT_NODE_LABEL = 'metallb.io/node'
export const STATUS_OBJECT_SERVICE_NAME_LABEL = 'metallb.io/service-name'
export const STATUS_OBJECT_SERVICE_NAMESPACE_LABEL = 'metallb.io/service-namespace'

/** An existing ServiceL2Status or ServiceBGPStatus. `status` is null if it has not been written yet. */
export type ServiceStatusObject<Content> = Readonly<{ name: string; node: string; status: Content | null }>

/** An API call that reconciles a ServiceL2Status or ServiceBGPStatus. */
export type ServiceStatusAction<Content> =
  | Readonly<{ type: 'create' }>
  | Readonly<{ type: 'write'; name: string; content: Content }>
  | Readonly<{ type: 'delete'; name: string }>

/** Input for reconciling one Service's status objects: the name of this node and the known objects of all nodes. */
export type ServiceStatusDiffInput<Content> = Readonly<{
  statusKind: Pick<ServiceStatusKind<Content>, 'same'>
  node: string
  known: readonly ServiceStatusObject<Content>[]
}>

/**
 * Returns the ordered API actions that leave exactly one status object with the given content for a Service, or none if
 * `content` is null. An announcing node deletes its duplicates and the known objects of other nodes. A node that does
 * not announce deletes only its own objects, so that two nodes that briefly disagree do not fight.
 */
export function diffServiceStatus<Content>(
  content: Content | null,
  { statusKind, node, known }: ServiceStatusDiffInput<Content>,
): readonly ServiceStatusAction<Content>[] {
  const local = known.filter((status) => status.node === node).toSorted(compareCompleteFirst)
  if (content === null) return local.map(toDeleteAction)

  const [kept, ...duplicates] = local
  const actions: ServiceStatusAction<Content>[] = []
  if (!kept) {
    actions.push({ type: 'create' })
  } else if (kept.status === null || !statusKind.same(kept.status, content)) {
    actions.push({ type: 'write', name: kept.name, content })
  }

  const others = known.filter((status) => status.node !== node)
  return [...actions, ...duplicates.map(toDeleteAction), ...others.map(toDeleteAction)]
}

/**
 * Parses a ServiceL2Status or ServiceBGPStatus into its Service key (`namespace/name`) and status. Returns null if its
 * identifying labels are missing, because then no speaker created it.
 */
export function parseL2OrBgpStatusObject<Content>(
  statusKind: Pick<ServiceStatusKind<Content>, 'read'>,
  object: KubeObject,
): Readonly<{ service: string; status: ServiceStatusObject<Content> }> | null {
  const { name, labels } = object.metadata
  const node = labels[STATUS_OBJECT_NODE_LABEL]
  const service = labels[STATUS_OBJECT_SERVICE_NAME_LABEL]
  const namespace = labels[STATUS_OBJECT_SERVICE_NAMESPACE_LABEL]
  if (!node || !service || !namespace) return null

  const fields = asRecord(object['status'])
  const isStatusWritten = Object.hasOwn(fields, 'node') // Every status that a speaker writes has this field.
  const status = isStatusWritten ? statusKind.read(fields) : null
  return { service: `${namespace}/${service}`, status: { name, node, status } }
}

/** Builds the body of a Service status object's status subresource. */
export function buildServiceStatusBody<Content>(
  statusKind: Pick<ServiceStatusKind<Content>, 'fields'>,
  service: string,
  { node, content }: Readonly<{ node: string; content: Content }>,
): UnstructuredObject {
  const [serviceNamespace, serviceName] = service.split('/')
  return { node, serviceName, serviceNamespace, ...statusKind.fields(content) }
}

function toDeleteAction({ name }: ServiceStatusObject<unknown>): ServiceStatusAction<never> {
  return { type: 'delete', name }
}

/** Orders objects with a status first and then by name, so that every reconcile keeps the same object. */
function compareCompleteFirst(a: ServiceStatusObject<unknown>, b: ServiceStatusObject<unknown>): number {
  if (a.status !== null && b.status === null) return -1
  if (a.status === null && b.status !== null) return 1
  return a.name < b.name ? -1 : 1
}
