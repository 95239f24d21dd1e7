// SPDX-License-Identifier: Apache-2.0
/** Builds Services and EndpointSlices with all the fields that a real API server sends. */

const NODES = 100

/** Every object has managedFields, although MetalLB never reads them. */
const managedFields = [
  {
    manager: 'kubectl-client-side-apply',
    operation: 'Update',
    apiVersion: 'v1',
    time: '2026-01-01T00:00:00Z',
    fieldsType: 'FieldsV1',
    fieldsV1: {
      'f:metadata': { 'f:annotations': { '.': {} } },
      'f:spec': { 'f:ports': { 'k:{"port":80}': { '.': {} } } },
    },
  },
]

function buildMetadata(name: string, index: number, labels: object) {
  return {
    name,
    namespace: `team-namespace-${index % 50}`,
    uid: `00000000-0000-4000-8000-${String(index).padStart(12, '0')}`,
    resourceVersion: String(100_000 + index),
    creationTimestamp: '2026-01-01T00:00:00Z',
    labels,
    managedFields,
  }
}

/** Returns a LoadBalancer Service that has an address. */
export function buildApiService(index: number) {
  const labels = { 'app.kubernetes.io/name': `some-application-${index % 200}`, 'helm.sh/chart': 'some-chart-1.2.3' }
  const ip = `10.96.${index >> 8}.${index & 255}`
  return {
    metadata: {
      ...buildMetadata(`service-number-${index}`, index, labels),
      annotations: {
        'metallb.io/ip-allocated-from-pool': 'public-services',
        'kubectl.kubernetes.io/last-applied-configuration': JSON.stringify({ spec: { ports: [{ port: 80 }] } }).repeat(
          12,
        ),
      },
    },
    spec: {
      type: 'LoadBalancer',
      ports: [{ name: 'http', protocol: 'TCP', port: 80, targetPort: 8080, nodePort: 30_000 + (index % 2000) }],
      selector: { 'app.kubernetes.io/name': `some-application-${index % 200}` },
      clusterIP: ip,
      clusterIPs: [ip],
      ipFamilies: ['IPv4'],
      ipFamilyPolicy: 'SingleStack',
      externalTrafficPolicy: 'Cluster',
      internalTrafficPolicy: 'Cluster',
      sessionAffinity: 'None',
    },
    status: { loadBalancer: { ingress: [{ ip: `198.18.${index >> 8}.${index & 255}`, ipMode: 'VIP' }] } },
  }
}

/** Returns the EndpointSlice of the Service with the same index. */
export function buildApiEndpointSlice(index: number) {
  const labels = {
    'kubernetes.io/service-name': `service-number-${index}`,
    'endpointslice.kubernetes.io/managed-by': 'endpointslice-controller.k8s.io',
  }
  return {
    metadata: buildMetadata(`service-number-${index}-abcde`, index, labels),
    addressType: 'IPv4',
    ports: [{ name: 'http', port: 8080, protocol: 'TCP' }],
    endpoints: [0, 1, 2].map((nth) => ({
      addresses: [`10.244.${nth}.${index & 255}`],
      conditions: { ready: true, serving: true, terminating: false },
      nodeName: `worker-node-${(index + nth) % NODES}.example.com`,
      targetRef: { kind: 'Pod', namespace: 'default', name: `pod-${index}-${nth}` },
    })),
  }
}
