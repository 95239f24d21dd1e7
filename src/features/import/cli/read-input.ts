// SPDX-License-Identifier: Apache-2.0
/** Reads the input of `metallb import` from files or from a cluster. */

import * as v from 'valibot'
import { createUsageError } from '../../../cli/exit-codes-and-output.ts'
import { loadManifests } from '../../../cli/load-manifests.ts'
import { ignoreNotFound, type KubeApi } from '../../../kube/api.ts'
import {
  ADDRESS_RESERVATIONS,
  type ApiResource,
  CONFIG_MAPS,
  CONFIG_RESOURCES,
  DAEMON_SETS,
  DEPLOYMENTS,
  defineResource,
  ENDPOINT_SLICES,
  formatApiVersion,
  NAMESPACES,
  NODES,
  PODS,
  SERVICES,
} from '../../../kube/api-resources.ts'
import { listObjects } from '../../../kube/objects.ts'
import type { Problem } from '../../../lib/config-problem.ts'
import type { AnyObject } from '../../../lib/kube-json.ts'
import type { KubeObject } from '../../../lib/kube-object.ts'
import { DNS_SUBDOMAIN } from '../../../lib/object-names.ts'
import { getApiGroup } from '../../../manifests/kinds.ts'
import { mergeManifestFiles } from '../../../manifests/merge-objects.ts'
import { parseKubeObject } from '../../../manifests/type-meta.ts'
import { validateAgainstCrdSchema } from '../../../manifests/validate-against-crd.ts'
import { WorkloadFields } from '../../../model/object-schemas.ts'
import { KUBE_VIP_CONFIG_MAP } from './kube-vip-pools.ts'
import { formatInputProblem, type ImportInput } from './source-field.ts'
import { isExposedService } from './source-services.ts'

const CILIUM_PLURALS: Readonly<Record<string, string>> = {
  CiliumLoadBalancerIPPool: 'ciliumloadbalancerippools',
  CiliumL2AnnouncementPolicy: 'ciliuml2announcementpolicies',
  CiliumBGPPeeringPolicy: 'ciliumbgppeeringpolicies',
  CiliumBGPClusterConfig: 'ciliumbgpclusterconfigs',
  CiliumBGPPeerConfig: 'ciliumbgppeerconfigs',
  CiliumBGPAdvertisement: 'ciliumbgpadvertisements',
  CiliumBGPNodeConfigOverride: 'ciliumbgpnodeconfigoverrides',
}

function isImportedKind(apiVersion: string, kind: string): boolean {
  if (getApiGroup(apiVersion) === 'cilium.io') return Object.hasOwn(CILIUM_PLURALS, kind)
  return (apiVersion === 'apps/v1' && kind === 'DaemonSet') || (apiVersion === 'v1' && kind === 'Pod')
}

/** Matches the text of a document that the import would be incomplete without. */
const RELEVANT_TEXT_PATTERN = /\bCilium(?:LoadBalancer|L2|BGP)|kube-?vip|\b(?:cidr|range)-global\b|svccontroller\./

/** Loads files, directories and `-`. Throws a usage error if a relevant document is malformed or still a template. */
export async function readFiles(paths: readonly string[], namespace: string): Promise<ImportInput> {
  const otherObjects = { isRelevantKind: isImportedKind, textPattern: RELEVANT_TEXT_PATTERN }
  const files = await loadManifests(paths, { namespace, otherObjects })
  // Conflicting definitions of an object are a problem only if the object affects the import.
  const merged = mergeManifestFiles(files, (object) => {
    const affectsImport =
      isExposedService(object) || object.kind.startsWith('Cilium') || object.metadata.name === KUBE_VIP_CONFIG_MAP
    return affectsImport ? object : null
  })

  const problem = merged.problems.find(isFatal)
  if (problem) throw createUsageError(formatInputProblem(problem))

  const objects = merged.entries.flatMap(({ object }) => object ?? [])
  const serviceGenerators = merged.embeddedAnnotations.map(({ ref, locate }) =>
    ref.name ? `${ref.kind} ${ref.namespace}/${ref.name}` : (locate('').file ?? ''),
  )
  return { objects, serviceGenerators, namespace, locate: (found) => merged.locate(found) }
}

function isFatal({ severity, code }: Problem): boolean {
  return severity === 'error' || code === 'unrendered' || code === 'unreadable'
}

/**
 * Lists the objects of a cluster, in which metallb-ts need not be installed. It reads no Secrets. Throws a KubeError
 * if a list is forbidden, because the result would otherwise look complete.
 */
export async function readCluster(api: KubeApi, namespace: string): Promise<ImportInput> {
  // The result is null if the cluster does not serve the resource. Invalid objects are skipped.
  const list = async (resource: ApiResource<AnyObject>, filter = {}): Promise<readonly KubeObject[] | null> => {
    const items = await ignoreNotFound(listObjects(api, resource, filter))
    if (!items) return null

    const typeMeta = { apiVersion: formatApiVersion(resource), kind: resource.kind }
    const parsed = items.map((item) => parseKubeObject({ ...item, ...typeMeta }, namespace))
    const validated = parsed.flatMap((result) => (result.ok ? validateAgainstCrdSchema(result.object) : []))
    return validated.flatMap((result) => (result.ok ? result.object : []))
  }

  const listCilium = async ([kind, plural]: readonly [string, string]) => {
    const listVersion = (version: string) => list(defineResource<AnyObject>(`cilium.io/${version}`, plural, kind))
    return (await listVersion('v2')) ?? (await listVersion('v2alpha1'))
  }

  const listConfigMaps = async () => {
    const deployments = (await list(DEPLOYMENTS)) ?? []
    const names = new Set([KUBE_VIP_CONFIG_MAP, ...deployments.flatMap(listConfigMapNames)])
    const lists = await Promise.all(
      [...names].map((name) => list(CONFIG_MAPS, { fieldSelector: `metadata.name=${name}` })),
    )
    return lists.flatMap((found) => found ?? [])
  }

  const lists = await Promise.all([
    ...[SERVICES, NODES, NAMESPACES, ENDPOINT_SLICES, DAEMON_SETS].map((resource) => list(resource)),
    ...[...CONFIG_RESOURCES, ADDRESS_RESERVATIONS].map((resource) => list(resource, { namespace })),
    ...Object.entries(CILIUM_PLURALS).map(listCilium),
    // Static Pods have their mirror Pods here.
    list(PODS, { namespace: 'kube-system' }),
    listConfigMaps(),
  ])
  return { objects: lists.flatMap((found) => found ?? []), namespace, locate: (problem) => problem }
}

/** Returns the name that a Deployment of kube-vip's cloud provider gives its ConfigMap, if it is not the default. */
function listConfigMapNames(deployment: KubeObject): readonly string[] {
  const { containers } = v.parse(WorkloadFields, deployment).spec.template.spec
  return containers
    .flatMap(({ env }) => env)
    .filter(({ name }) => name === 'KUBEVIP_CONFIG_MAP')
    .map(({ value }) => value)
    .filter((name) => DNS_SUBDOMAIN.test(name))
}
