// SPDX-License-Identifier: Apache-2.0
/** Builds Pods with their conditions, and the Services and EndpointSlices that Kubernetes would derive from them. */
import type { V1Pod } from '@kubernetes/client-node'
import type { Json } from '../../../src/lib/kube-json.ts'

type PodOptions = Readonly<{
  owner?: string
  /** `true`, or the reason why the Pod is not ready. */
  ready?: true | string
  /** The status of the condition ContainersReady, and that of a readiness gate. */
  containers?: string
  gate?: string
}>

/** Builds a Pod in the namespace `default`. Its name is also its UID. */
export function buildWorkloadPod(name: string, nodeName: string, options: PodOptions = {}) {
  const { owner = 'ReplicaSet', ready = true, containers = 'True', gate } = options
  const ownerReferences = [{ apiVersion: 'apps/v1', kind: owner, name: 'owner', uid: 'owner', controller: true }]
  const conditions = [
    { type: 'Ready', ...(ready === true ? { status: 'True' } : { status: 'False', reason: ready }) },
    { type: 'ContainersReady', status: containers },
    ...(gate ? [{ type: 'example.com/gate', status: gate }] : []),
  ]

  return {
    metadata: { namespace: 'default', name, uid: name, ownerReferences },
    spec: {
      nodeName,
      containers: [{ name: 'main', image: 'main' }],
      readinessGates: gate ? [{ conditionType: 'example.com/gate' }] : [],
    },
    status: { podIP: '10.244.0.1', conditions },
  }
}

/** Builds each Service with one EndpointSlice. `spec` is the Service's. */
export function buildBackends(
  list: readonly Readonly<{ name: string; pods: readonly Json<V1Pod>[]; spec?: object | undefined }>[],
) {
  const services = list.map(({ name, spec }) => ({
    metadata: { namespace: 'default', name },
    spec: { ports: [{ port: 80 }], ...spec },
  }))

  const slices = list.map(({ name, pods }) => ({
    metadata: { namespace: 'default', name, labels: { 'kubernetes.io/service-name': name } },
    addressType: 'IPv4',
    endpoints: pods.map(({ metadata, spec, status }, index) => ({
      addresses: [`10.244.0.${index + 1}`],
      nodeName: spec?.nodeName ?? '',
      targetRef: { uid: metadata?.uid ?? '' },
      conditions: { serving: status?.conditions?.find(({ type }) => type === 'Ready')?.status === 'True' },
    })),
  }))
  return { services, slices }
}
