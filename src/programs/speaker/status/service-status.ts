// SPDX-License-Identifier: Apache-2.0
/**
 * Logic shared by ServiceL2Status and ServiceBGPStatus (see metallb-crds), the objects through which a node reports how
 * it announces a Service. They are identified by three labels, and their status is written after their creation.
 * Performs no I/O; service-status-reconciler.ts applies the computed actions.
 */
import type { KubeObject } from '../../../lib/object.ts'
import { type Fields, fieldsOf } from '../../../lib/unchecked.ts'
import type { StatusForm } from './status-forms.ts'

export const NODE_LABEL = 'metallb.io/node'
export const SERVICE_LABEL = 'metallb.io/service-name'
export const NAMESPACE_LABEL = 'metallb.io/service-namespace'

/** An existing ServiceL2Status or ServiceBGPStatus. `status` is null if it has not been written yet. */
export type ServiceStatus<Answer> = Readonly<{ name: string; node: string; status: Answer | null }>

/** An API call that reconciles a ServiceL2Status or ServiceBGPStatus. */
export type StatusStep<Answer> =
  | Readonly<{ type: 'create' }>
  | Readonly<{ type: 'write'; name: string; answer: Answer }>
  | Readonly<{ type: 'delete'; name: string }>

/** Input for reconciling one Service's status objects: the name of this node and the known objects of all nodes. */
export type Situation<Answer> = Readonly<{
  form: Pick<StatusForm<Answer>, 'same'>
  node: string
  known: readonly ServiceStatus<Answer>[]
}>

/**
 * Returns the ordered actions that leave exactly one status object with this content, or none if `content` is null. An
 * announcing node deletes its duplicates and the known objects of other nodes. A node that does not announce deletes
 * only its own objects, so that two nodes that briefly disagree do not fight.
 */
export function decideStatus<Answer>(
  answer: Answer | null,
  { form, node, known }: Situation<Answer>,
): readonly StatusStep<Answer>[] {
  const own = known.filter((status) => status.node === node).toSorted(bestFirst)
  if (answer === null) return own.map(remove)
  const [kept, ...doubles] = own
  const others = known.filter((status) => status.node !== node)
  const steps: StatusStep<Answer>[] = []
  if (!kept) steps.push({ type: 'create' })
  else if (kept.status === null || !form.same(kept.status, answer)) {
    steps.push({ type: 'write', name: kept.name, answer })
  }
  return [...steps, ...[...doubles, ...others].map(remove)]
}

/**
 * Parses a status object into its Service key (`namespace/name`) and status. Returns null if its identifying labels are
 * missing, because then no speaker created it.
 */
export function readStatus<Answer>(
  form: Pick<StatusForm<Answer>, 'read'>,
  object: KubeObject,
): Readonly<{ service: string; status: ServiceStatus<Answer> }> | null {
  const { name, labels } = object.metadata
  const [node, service, namespace] = [labels[NODE_LABEL], labels[SERVICE_LABEL], labels[NAMESPACE_LABEL]]
  if (!node || !service || !namespace) return null
  const fields = fieldsOf(object['status'])
  const status = Object.hasOwn(fields, 'node') ? form.read(fields) : null
  return { service: `${namespace}/${service}`, status: { name, node, status } }
}

/** Builds the body of a Service status object's status subresource. */
export function statusBody<Answer>(
  form: Pick<StatusForm<Answer>, 'fields'>,
  service: string,
  { node, answer }: Readonly<{ node: string; answer: Answer }>,
): Fields {
  const [serviceNamespace, serviceName] = service.split('/')
  return { node, serviceName, serviceNamespace, ...form.fields(answer) }
}

function remove({ name }: ServiceStatus<unknown>): StatusStep<never> {
  return { type: 'delete', name }
}

/** Orders objects with a status first and then by name, so that every reconcile keeps the same object. */
function bestFirst(a: ServiceStatus<unknown>, b: ServiceStatus<unknown>): number {
  return Number(b.status !== null) - Number(a.status !== null) || (a.name < b.name ? -1 : 1)
}
