// SPDX-License-Identifier: Apache-2.0
/** Finds the workloads and the URL for `fleet failover-test`, and checks that the test makes sense. */
import type { V1Deployment, V1StatefulSet } from '@kubernetes/client-node'
import { createUsageError } from '../../../cli/exit-codes-and-output.ts'
import type { NamespacedName } from '../../../cli/object-arguments.ts'
import type { KubeApi } from '../../../kube/api.ts'
import { type ApiResource, DEPLOYMENTS, SERVICES, STATEFUL_SETS } from '../../../kube/api-resources.ts'
import { getObject, listObjects } from '../../../kube/objects.ts'
import type { Json } from '../../../lib/kube-json.ts'
import { quoteUserString } from '../../../model/message-format.ts'
import {
  type CopyStatus,
  createCommandError,
  type GlobalServiceCopy,
  getGlobalService,
  readObjectName,
} from './global-services.ts'

export type Workload = NamespacedName & Readonly<{ resource: ApiResource; replicas: number }>

export type FailoverTarget = Readonly<{
  service: GlobalServiceCopy
  /** The status before the test. */
  status: CopyStatus
  /** The Deployments and StatefulSets whose Pods the Service selects. */
  workloads: readonly Workload[]
  url: URL
}>

const HOSTNAME_PATTERN = /^[a-z\d][a-z\d.-]*$/

/** Reads everything that the test needs. Throws an OperationalError if it must not start. */
export async function readFailoverTarget(
  api: KubeApi,
  name: NamespacedName,
  options: Readonly<{ url?: string; force?: boolean }>,
): Promise<FailoverTarget> {
  const service = await getGlobalService(api, name)
  if (!service) throw createCommandError(`GlobalService ${name.namespace}/${name.name} was not found`)
  const { key, status } = service
  if (!status) throw createCommandError(`GlobalService ${key} has no status; check the fleet controller`)
  if (!status.serving.includes(status.cluster))
    throw createCommandError(
      `cluster ${status.cluster} does not serve ${key}, so it cannot fail over: ${status.message}`,
    )
  if (status.serving.length === 1 && status.standby.length === 0 && !options.force)
    throw createCommandError(`no other cluster can take over: ${status.message}. To test it anyway, add --force`)
  const spec = (await getObject(api, SERVICES, name))?.spec
  const workloads = await listWorkloads(api, name.namespace, spec?.selector ?? {})
  if (workloads.length === 0)
    throw createCommandError(`Service ${key} selects the Pods of no Deployment or StatefulSet that has replicas`)
  const url = options.url ?? buildDefaultUrl(service, spec?.ports?.[0]?.port)
  if (!/^https?:\/\//.test(url) || !URL.canParse(url))
    throw createUsageError(`invalid URL ${quoteUserString(url)}: pass an http or https URL with --url`)
  return { service, status, workloads, url: new URL(url) }
}

async function listWorkloads(
  api: KubeApi,
  namespace: string,
  selector: Readonly<Record<string, string>>,
): Promise<readonly Workload[]> {
  const required = Object.entries(selector)
  const workloads: Workload[] = []
  for (const resource of required.length > 0 ? [DEPLOYMENTS, STATEFUL_SETS] : []) {
    for (const object of await listObjects<Json<V1Deployment | V1StatefulSet>>(api, resource, { namespace })) {
      const labels = object.spec?.template?.metadata?.labels
      const replicas = object.spec?.replicas
      const isSelected = required.every(([label, value]) => labels?.[label] === value)
      if (isSelected && typeof replicas === 'number' && replicas > 0)
        workloads.push({ namespace, name: readObjectName(object, resource.kind).name, resource, replicas })
    }
  }
  return workloads
}

function buildDefaultUrl(
  { key, address, hostnames: [hostname = ''] }: GlobalServiceCopy,
  port: number | undefined,
): string {
  if (address === '' && !HOSTNAME_PATTERN.test(hostname))
    throw createCommandError(`${key} has no address or hostname that can be requested; pass a URL with --url`)
  if (typeof port !== 'number') throw createCommandError(`Service ${key} has no port; pass a URL with --url`)
  return `http://${address.includes(':') ? `[${address}]` : address || hostname}:${port}/`
}
