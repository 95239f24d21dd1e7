// SPDX-License-Identifier: Apache-2.0
/**
 * Builds the objects of the test of mixed versions. Two versions that elect different nodes for an address are noticed
 * only if these nodes run different versions. So each kind of Service exists for several addresses, and health checks
 * and preferences favor all nodes of one version.
 */

export const VERSIONS = ['released', 'current'] as const
type Version = (typeof VERSIONS)[number]

/** The nodes, each with the version that its speaker runs in the middle of the rollout. */
export const NODES = VERSIONS.flatMap((version) => [1, 2].map((number) => ({ version, number }))).map(
  ({ version, number }, index) => ({
    name: `${version}-${number}`,
    version,
    ipv4: `192.168.1.${11 + index}`,
    ipv6: `2001:db8:1::${11 + index}`,
  }),
)

/** Only the nodes of each version listen on its port. */
export const HEALTH_CHECK_PORTS = { released: 8081, current: 8082 } as const

type Family = 'IPv4' | 'IPv6'

type ServiceOptions = Readonly<{
  /** The default is IPv4 alone. */
  families?: readonly Family[]
  /** Adds a health check that only the nodes of this version pass. */
  healthyOn?: Version
  /** Selects an L2Advertisement whose `preferredNodeSelectors` match the nodes of this version. */
  prefers?: Version
  /** Sets `externalTrafficPolicy: Local`, with a Pod on each of these nodes. */
  localPodsOn?: readonly string[]
  hasEndpoints?: false
  allowsDifferentBackends?: true
}>

/** One Service, or several that share their addresses. The oldest comes first. */
type Kind = Readonly<{ name: string; services: readonly ServiceOptions[] }>

/** An address that some node must answer for. `services` are all Services of its kind. */
export type ProbedAddress = Kind & Readonly<{ ip: string }>

const DUAL_STACK = ['IPv4', 'IPv6'] as const
const COPIES_PER_KIND = 5
const FIRST_HOST_NUMBER = 20

function listKinds(one: Version, other: Version): readonly Kind[] {
  const commonPods = [`${one}-1`, `${other}-1`]
  const allowsDifferentBackends = true

  return [
    { name: 'an IPv4 Service', services: [{}] },
    { name: 'a dual-stack Service', services: [{ families: DUAL_STACK }] },
    { name: 'a Local Service', services: [{ localPodsOn: commonPods }] },
    { name: 'a Service with a health check', services: [{ healthyOn: one }] },
    { name: 'a Service with a preference', services: [{ prefers: one }] },

    { name: 'equal sharers', services: [{}, {}] },
    { name: 'sharers with the same health check', services: [{ healthyOn: one }, { healthyOn: one }] },
    { name: 'an older sharer with a health check', services: [{ healthyOn: one }, {}] },
    { name: 'a newer sharer with a health check', services: [{}, { healthyOn: one }] },
    { name: 'sharers with opposite health checks', services: [{ healthyOn: one }, { healthyOn: other }] },

    { name: 'an older sharer with a preference', services: [{ prefers: one }, {}] },
    { name: 'a newer sharer with a preference', services: [{}, { prefers: one }] },
    { name: 'sharers with opposite preferences', services: [{ prefers: one }, { prefers: other }] },

    { name: 'a dual-stack and an IPv6 sharer', services: [{ families: DUAL_STACK }, { families: ['IPv6'] }] },
    { name: 'an IPv6 and a dual-stack sharer', services: [{ families: ['IPv6'] }, { families: DUAL_STACK }] },
    { name: 'an IPv4 sharer and one that has IPv6 first', services: [{}, { families: ['IPv6', 'IPv4'] }] },
    {
      name: 'a chain of sharers across both families',
      services: [{ families: ['IPv6'] }, { healthyOn: one }, { families: DUAL_STACK }],
    },

    {
      name: 'an older sharer in other families and without endpoints',
      services: [{ families: DUAL_STACK, hasEndpoints: false }, { families: ['IPv6'] }],
    },
    {
      name: 'a sharer with a health check beside one without endpoints',
      services: [{ prefers: other, hasEndpoints: false }, { healthyOn: one }],
    },
    {
      name: 'Local sharers whose ready Pods differ',
      services: [{ localPodsOn: [...commonPods, `${one}-2`] }, { localPodsOn: commonPods }],
    },

    {
      name: 'sharers with allow-different-backends and different Pods',
      services: [
        { allowsDifferentBackends, localPodsOn: [...commonPods, `${one}-2`] },
        { allowsDifferentBackends, localPodsOn: [...commonPods, `${other}-2`] },
      ],
    },
    {
      name: 'sharers with allow-different-backends, a preference and a health check',
      services: [
        { allowsDifferentBackends, prefers: other },
        { allowsDifferentBackends, healthyOn: one },
      ],
    },
    {
      name: 'sharers with allow-different-backends, of which the older has no endpoints',
      services: [
        { allowsDifferentBackends, families: DUAL_STACK, hasEndpoints: false },
        { allowsDifferentBackends, families: ['IPv6'] },
      ],
    },
  ]
}

const GROUPS = [...listKinds('released', 'current'), ...listKinds('current', 'released')]
  .flatMap((kind) => Array.from({ length: COPIES_PER_KIND }, () => kind))
  .map(({ name, services }, index) => {
    const number = FIRST_HOST_NUMBER + index
    return { name, services, number, ips: { IPv4: `192.168.1.${number}`, IPv6: `2001:db8:1::${number}` } }
  })

/** The addresses of the Services that have endpoints. */
export const PROBED_ADDRESSES: readonly ProbedAddress[] = GROUPS.flatMap(({ name, services, ips }) => {
  const served = services.filter(({ hasEndpoints = true }) => hasEndpoints)
  const families = new Set(served.flatMap(getFamilies))

  return [...families].map((family) => ({ name, services, ip: ips[family] }))
})

/** Returns the Nodes as a JSON List. `annotations` has the annotations of each Node that has any. */
export function renderNodes(annotations: Readonly<Record<string, Readonly<Record<string, string>>>>): string {
  const nodes = NODES.map(({ name, version, ipv4, ipv6 }) => ({
    apiVersion: 'v1',
    kind: 'Node',
    metadata: { name, labels: { version }, annotations: annotations[name] ?? {} },
    status: { addresses: [ipv4, ipv6].map((address) => ({ type: 'InternalIP', address })) },
  }))

  return serializeList(nodes)
}

/** Returns the pool, the advertisements, and the Services with their addresses and endpoints as a JSON List. */
export function renderServices(): string {
  const addresses = [`192.168.1.${FIRST_HOST_NUMBER}-192.168.1.254`, `2001:db8:1::${FIRST_HOST_NUMBER}-2001:db8:1::254`]
  const advertisements = [...VERSIONS, 'none'].map((prefers) =>
    buildMetallbObject('L2Advertisement', prefers, {
      serviceSelectors: [{ matchLabels: { prefers } }],
      ...(prefers !== 'none' && {
        preferredNodeSelectors: [{ weight: 100, preference: { matchLabels: { version: prefers } } }],
      }),
    }),
  )

  const services = GROUPS.flatMap((group) =>
    group.services.flatMap((options, position) => {
      const service = buildService(group, position, options)
      return [service, ...buildEndpointSlices(service.metadata.name, options)]
    }),
  )

  return serializeList([buildMetallbObject('IPAddressPool', 'lan', { addresses }), ...advertisements, ...services])
}

function getFamilies({ families = ['IPv4'] }: ServiceOptions): readonly Family[] {
  return families
}

function buildService({ number, ips, services }: (typeof GROUPS)[number], position: number, options: ServiceOptions) {
  const { healthyOn, prefers = 'none', localPodsOn, allowsDifferentBackends } = options
  const families = getFamilies(options)
  const annotations = {
    ...(services.length > 1 && { 'metallb.io/allow-shared-ip': `group-${number}` }),
    ...(allowsDifferentBackends && { 'metallb.io/allow-different-backends': 'true' }),
    ...(healthyOn && { 'metallb.io/healthCheckNodePort': String(HEALTH_CHECK_PORTS[healthyOn]) }),
  }

  return {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: {
      name: `service-${number}-${position}`,
      namespace: 'default',
      creationTimestamp: `2026-01-0${1 + position}T00:00:00Z`,
      labels: { prefers },
      annotations,
    },
    spec: {
      type: 'LoadBalancer',
      externalTrafficPolicy: localPodsOn ? 'Local' : 'Cluster',
      ipFamilies: families,
      ipFamilyPolicy: families.length > 1 ? 'RequireDualStack' : 'SingleStack',
      selector: { app: `group-${number}` },
      ports: [{ port: 80 + position }],
    },
    status: { loadBalancer: { ingress: families.map((family) => ({ ip: ips[family] })) } },
  }
}

function buildEndpointSlices(service: string, options: ServiceOptions): readonly object[] {
  const { localPodsOn = ['elsewhere'], hasEndpoints = true } = options
  if (!hasEndpoints) return []

  return getFamilies(options).map((addressType) => ({
    apiVersion: 'discovery.k8s.io/v1',
    kind: 'EndpointSlice',
    metadata: {
      name: `${service}-${addressType.toLowerCase()}`,
      namespace: 'default',
      labels: { 'kubernetes.io/service-name': service },
    },
    addressType,
    endpoints: localPodsOn.map((nodeName, index) => ({
      addresses: [addressType === 'IPv4' ? `10.244.${index}.10` : `fd00:244:${1 + index}::10`],
      nodeName,
      conditions: { ready: true },
    })),
  }))
}

function buildMetallbObject(kind: string, name: string, spec: object): object {
  return { apiVersion: 'metallb.io/v1beta1', kind, metadata: { name, namespace: 'metallb-system' }, spec }
}

function serializeList(items: readonly object[]): string {
  return JSON.stringify({ apiVersion: 'v1', kind: 'List', items })
}
