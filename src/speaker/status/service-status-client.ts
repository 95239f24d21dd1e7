// SPDX-License-Identifier: Apache-2.0

import { checkObjectExists, ignoreNotFound, type KubeApi } from '../../kube/api.ts'
import type { ApiResource } from '../../kube/api-resources.ts'
import { createObject, deleteObject, iterateListPages, patchObject } from '../../kube/objects.ts'
import type { OwnerReference } from '../../kube/status-writer.ts'
import type { AnyObject } from '../../lib/kube-json.ts'
import type { KubeObject } from '../../lib/kube-object.ts'
import {
  buildServiceStatusBody,
  STATUS_OBJECT_NODE_LABEL,
  STATUS_OBJECT_SERVICE_NAME_LABEL,
  STATUS_OBJECT_SERVICE_NAMESPACE_LABEL,
} from './service-status-diff.ts'
import type { ServiceStatusKind } from './service-status-kinds.ts'
import type { ServiceStatusClient } from './service-status-reconciler.ts'

const PAGE_SIZE = 500

export type ServiceStatusClientOptions = Readonly<{
  api: KubeApi
  namespace: string
  node: string
  /** Returns the speaker's Pod, if known. It owns the status objects, so they are garbage-collected with it. */
  owner(): OwnerReference | null
  /** Returns status fields that accompany each write. They are never compared, because the CRD may prune them. */
  getExtraFields?: ((service: string) => object) | undefined
}>

/** Creates the API client for one kind of Service status object (ServiceL2Status or ServiceBGPStatus). */
export function createServiceStatusClient<Content>(
  statusKind: ServiceStatusKind<Content>,
  { api, namespace, node, owner, getExtraFields }: ServiceStatusClientOptions,
): ServiceStatusClient<Content> {
  const { resource, generateName } = statusKind
  return {
    async create(service) {
      const [serviceNamespace = '', serviceName = ''] = service.split('/')
      const labels = {
        [STATUS_OBJECT_NODE_LABEL]: node,
        [STATUS_OBJECT_SERVICE_NAME_LABEL]: serviceName,
        [STATUS_OBJECT_SERVICE_NAMESPACE_LABEL]: serviceNamespace,
      }
      const pod = owner()
      const metadata = { generateName, namespace, labels, ...(pod ? { ownerReferences: [pod] } : {}) }

      const created = await createObject(api, resource, { namespace, object: { metadata, spec: {} } })
      return created.metadata?.name ?? ''
    },
    async write(service, name, content) {
      const status = buildServiceStatusBody(statusKind, service, { node, content })
      const patch = { status: { ...status, ...getExtraFields?.(service) } }
      return checkObjectExists(patchObject(api, resource, { namespace, name, subresource: 'status', patch }))
    },
    async delete(name) {
      await ignoreNotFound(deleteObject(api, resource, { namespace, name }))
    },
    async listOtherNodes(service) {
      const selectors = [`${STATUS_OBJECT_NODE_LABEL}!=${node}`]
      const isForOneService = service !== null
      if (isForOneService) {
        const [serviceNamespace = '', serviceName = ''] = service.split('/')
        selectors.push(`${STATUS_OBJECT_SERVICE_NAME_LABEL}=${serviceName}`)
        selectors.push(`${STATUS_OBJECT_SERVICE_NAMESPACE_LABEL}=${serviceNamespace}`)
      }
      const query = { labelSelector: selectors.join(','), limit: String(PAGE_SIZE) }

      const objects: KubeObject[] = []
      for await (const page of iterateListPages(api, resource, () => ({ namespace, query }))) {
        objects.push(...page.map((item) => toMetadataOnly(item, resource)))
      }
      return objects
    },
  }
}

/** Reduces another node's status object to its name, namespace, labels and version. */
function toMetadataOnly(item: AnyObject, { group, version, kind }: ApiResource): KubeObject {
  const { name = '', namespace = '', labels = {}, resourceVersion = '' } = item.metadata ?? {}
  const metadata = { name, namespace, labels, resourceVersion, annotations: {} }
  return { apiVersion: `${group}/${version}`, kind, metadata }
}
