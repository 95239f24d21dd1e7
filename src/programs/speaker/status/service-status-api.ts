// SPDX-License-Identifier: Apache-2.0
import { isThere, type KubeApi, MERGE_PATCH } from '../../../kube/api.ts'
import { pagesOf } from '../../../kube/list.ts'
import { pathOf, type Resource } from '../../../kube/resource.ts'
import type { Owner } from '../../../kube/sink.ts'
import type { KubeObject } from '../../../lib/object.ts'
import { fieldAt, fieldsOf, textAt } from '../../../lib/unchecked.ts'
import { NAMESPACE_LABEL, NODE_LABEL, SERVICE_LABEL, statusBody } from './service-status.ts'
import type { ServiceStatusApi } from './service-statuses.ts'
import type { StatusForm } from './status-forms.ts'

const PAGE_SIZE = 500

export type StatusApiOptions = Readonly<{
  api: KubeApi
  namespace: string
  node: string
  /** Returns the speaker's Pod, if known. It owns the status objects, so they are garbage-collected with it. */
  owner(): Owner | null
}>

/** Creates the API client for one kind of Service status object (ServiceL2Status or ServiceBGPStatus). */
export function openStatusApi<Answer>(
  form: StatusForm<Answer>,
  { api, namespace, node, owner }: StatusApiOptions,
): ServiceStatusApi<Answer> {
  const { resource, generateName } = form
  return {
    async create(service) {
      const [serviceNamespace = '', serviceName = ''] = service.split('/')
      const labels = { [NODE_LABEL]: node, [SERVICE_LABEL]: serviceName, [NAMESPACE_LABEL]: serviceNamespace }
      const pod = owner()
      const metadata = { generateName, namespace, labels, ...(pod ? { ownerReferences: [pod] } : {}) }
      const apiVersion = `${resource.group}/${resource.version}`
      const body = { apiVersion, kind: resource.kind, metadata, spec: {} }
      return textAt(
        await api.request({ method: 'POST', path: pathOf(resource, { namespace }), body }),
        'metadata',
        'name',
      )
    },
    async write(service, name, answer) {
      const path = pathOf(resource, { namespace, name, subresource: 'status' })
      const body = { status: statusBody(form, service, { node, answer }) }
      return isThere(api.request({ method: 'PATCH', path, contentType: MERGE_PATCH, body }))
    },
    async delete(name) {
      await isThere(api.request({ method: 'DELETE', path: pathOf(resource, { namespace, name }) }))
    },
    async others(service) {
      const [ofNamespace = '', ofName = ''] = service?.split('/') ?? []
      const ofService = service === null ? '' : `,${SERVICE_LABEL}=${ofName},${NAMESPACE_LABEL}=${ofNamespace}`
      const query = { labelSelector: `${NODE_LABEL}!=${node}${ofService}`, limit: String(PAGE_SIZE) }
      const path = pathOf(resource, { namespace })
      const objects: KubeObject[] = []
      for await (const page of pagesOf(api, () => ({ method: 'GET', path, query }))) {
        objects.push(...page.map((item) => bare(item, resource)))
      }
      return objects
    },
  }
}

/** Reduces another node's status object to its name, namespace and labels. */
function bare(item: unknown, { group, version, kind }: Resource): KubeObject {
  const labels = Object.keys(fieldsOf(fieldAt(item, 'metadata', 'labels'))).map((key) => {
    return [key, textAt(item, 'metadata', 'labels', key)] as const
  })
  const [name, namespace] = [textAt(item, 'metadata', 'name'), textAt(item, 'metadata', 'namespace')]
  const metadata = { name, namespace, labels: Object.fromEntries(labels), annotations: {} }
  return { apiVersion: `${group}/${version}`, kind, metadata }
}
