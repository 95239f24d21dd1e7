// SPDX-License-Identifier: Apache-2.0
/** Builders of minimal Kubernetes objects for configuration tests. */

import type { Problem } from '../../../../src/lib/config-problem.ts'
import type { KubeObject } from '../../../../src/lib/kube-object.ts'
import type { ConfigModel } from '../../../../src/model/config/config-model.ts'
import { loadConfig } from '../../../../src/model/config/load-config.ts'

export const NAMESPACE = 'metallb-system'

type Meta = Partial<KubeObject['metadata']>

export function buildMetallbObject(kind: string, name: string, spec: object, meta: Meta = {}): KubeObject {
  const metadata = { name, namespace: NAMESPACE, labels: {}, annotations: {}, ...meta }
  return { apiVersion: kind === 'BGPPeer' ? 'metallb.io/v1beta2' : 'metallb.io/v1beta1', kind, metadata, spec }
}

export function buildCoreObject(kind: string, name: string, sections: object = {}, meta: Meta = {}): KubeObject {
  const metadata = { name, namespace: NAMESPACE, labels: {}, annotations: {}, ...meta }
  return { apiVersion: 'v1', kind, metadata, ...sections }
}

export const buildNodeObject = (name: string, labels: Record<string, string> = {}, status: object = {}): KubeObject =>
  buildCoreObject('Node', name, { status }, { namespace: '', labels: { 'kubernetes.io/hostname': name, ...labels } })

export const buildNamespaceObject = (name: string, labels: Record<string, string> = {}): KubeObject =>
  buildCoreObject('Namespace', name, {}, { namespace: '', labels })

export const buildPoolObject = (
  name: string,
  addresses: readonly string[],
  spec: object = {},
  labels: Record<string, string> = {},
) => buildMetallbObject('IPAddressPool', name, { addresses, ...spec }, { labels })

export const buildPeerObject = (name: string, spec: object = {}): KubeObject =>
  buildMetallbObject('BGPPeer', name, { myASN: 64500, peerASN: 64501, peerAddress: '192.0.2.254', ...spec })

/** Returns a copy of a pool or peer with the annotation metallb.io/replaces set to `names`. */
export function withReplacesAnnotation(object: KubeObject, names: string): KubeObject {
  return { ...object, metadata: { ...object.metadata, annotations: { 'metallb.io/replaces': names } } }
}

/** Builds a GlobalService in the default namespace. */
export const buildGlobalService = (name: string, spec: object = {}): KubeObject => {
  const object = buildMetallbObject('GlobalService', name, spec, { namespace: 'default' })
  return { ...object, apiVersion: 'fleet.metallb.io/v1alpha1' }
}

export const buildL2Advertisement = (name: string, spec: object = {}): KubeObject =>
  buildMetallbObject('L2Advertisement', name, spec)
export const buildBgpAdvertisement = (name: string, spec: object = {}): KubeObject =>
  buildMetallbObject('BGPAdvertisement', name, spec)
export const buildBfdProfile = (name: string, spec: object = {}): KubeObject =>
  buildMetallbObject('BFDProfile', name, spec)
export const buildCommunity = (name: string, ...communities: { name: string; value: string }[]): KubeObject =>
  buildMetallbObject('Community', name, { communities })

/** Builds a label selector that matches nodes with one of these hostnames. */
export const buildHostnameSelector = (...names: readonly string[]) => ({
  matchExpressions: [{ key: 'kubernetes.io/hostname', operator: 'In', values: names }],
})

/** Loads these objects as a configuration. `model` is null if any of them has an error. */
export function loadTestConfig(
  ...objects: readonly KubeObject[]
): Readonly<{ model: ConfigModel | null; problems: readonly Problem[] }> {
  const { model, problems } = loadConfig(objects, { namespace: NAMESPACE })
  return { model: problems.some(({ severity }) => severity === 'error') ? null : model, problems }
}

/** Formats a problem as `Kind/name field code`, prefixed with `warning ` or `transient ` where that applies. */
export function summarizeProblem({ severity, transient, object, field, code }: Problem): string {
  const summary = `${object.kind}/${object.name} ${field} ${code}`
  if (severity === 'warning') return `warning ${summary}`
  return transient ? `transient ${summary}` : summary
}
