// SPDX-License-Identifier: Apache-2.0
/**
 * Fixture with the API objects of a small cluster, a list of invalid values, and functions that substitute them at any
 * field.
 */
import {
  type ApiResource,
  BFD_PROFILES,
  BGP_ADVERTISEMENTS,
  BGP_PEERS,
  COMMUNITIES,
  CONFIG_MAPS,
  CONFIGURATION_STATES,
  ENDPOINT_SLICES,
  IP_ADDRESS_POOLS,
  L2_ADVERTISEMENTS,
  NAMESPACES,
  NODES,
  SECRETS,
  SERVICE_L2_STATUSES,
  SERVICES,
} from '../../src/kube/api-resources.ts'
import { NAMESPACE } from '../framework/builders/model/kube-objects.ts'

/** A Kubernetes object as the API server sends it, together with its resource type. */
export type RawApiObject = Readonly<{ resource: ApiResource; raw: unknown }>

const buildRawObject = (
  resource: ApiResource,
  name: string,
  sections: object,
  labels: object = {},
  annotations = {},
): RawApiObject => {
  const namespace = resource === SERVICES || resource === ENDPOINT_SLICES ? 'default' : NAMESPACE
  const common = { name, uid: `uid-${name}`, creationTimestamp: '2026-01-01T00:00:00Z', resourceVersion: '1' }
  const metadata = { ...common, labels, annotations, ...(resource.namespaced ? { namespace } : {}) }
  return { resource, raw: { metadata, ...sections } }
}
const selector = { matchLabels: { a: 'b' }, matchExpressions: [{ key: 'c', operator: 'NotIn', values: ['d', 'e'] }] }
const buildService = (name: string, ip: string, spec: object = {}, annotations: object = {}): RawApiObject =>
  buildRawObject(
    SERVICES,
    name,
    {
      spec: {
        type: 'LoadBalancer',
        clusterIP: '10.96.0.1',
        clusterIPs: ['10.96.0.1'],
        ipFamilies: ['IPv4'],
        ipFamilyPolicy: 'SingleStack',
        ports: [{ protocol: 'TCP', port: 80 }],
        ...spec,
      },
      status: {
        loadBalancer: { ingress: [{ ip }] },
        conditions: [
          { type: 'metallb.io/AddressAssigned', status: 'True', reason: 'Assigned', message: 'from pool a' },
        ],
      },
    },
    {},
    { 'metallb.io/ip-allocated-from-pool': 'a', ...annotations },
  )
const buildEndpointSlice = (name: string): RawApiObject =>
  buildRawObject(
    ENDPOINT_SLICES,
    `${name}-1`,
    { endpoints: [{ addresses: ['10.1.0.1'], nodeName: 'n1', conditions: { ready: true, serving: true } }] },
    { 'kubernetes.io/service-name': name },
  )

/** The objects of a small cluster with a valid configuration. */
export const VALID_CLUSTER_OBJECTS: readonly RawApiObject[] = [
  buildRawObject(NODES, 'n1', {
    status: {
      addresses: [{ type: 'InternalIP', address: '192.0.2.1' }],
      conditions: [{ type: 'NetworkUnavailable', status: 'False' }],
    },
  }),
  buildRawObject(NAMESPACES, 'default', {}, { a: 'b' }),
  buildRawObject(SECRETS, 's', { type: 'kubernetes.io/basic-auth', data: { password: 'YQ==' } }),
  buildRawObject(CONFIG_MAPS, 'bgpextras', { data: { extras: '' } }),
  buildRawObject(IP_ADDRESS_POOLS, 'a', {
    spec: { addresses: ['192.0.2.10-192.0.2.20', '2001:db8::/64'], autoAssign: true, avoidBuggyIPs: false },
    status: { assignedIPv4: 2, availableIPv4: 9, assignedIPv6: 0, availableIPv6: 9223372036854775807n.toString() },
  }),
  buildRawObject(IP_ADDRESS_POOLS, 'b', {
    spec: {
      addresses: ['198.51.100.0/24'],
      serviceAllocation: {
        priority: 5,
        namespaces: ['other'],
        namespaceSelectors: [selector],
        serviceSelectors: [selector],
      },
    },
  }),
  buildRawObject(L2_ADVERTISEMENTS, 'l', {
    spec: {
      ipAddressPools: ['a'],
      interfaces: ['eth0'],
      nodeSelectors: [{ matchExpressions: [{ key: 'x', operator: 'DoesNotExist' }] }],
      preferredNodeSelectors: [{ weight: 1, preference: selector }],
    },
  }),
  buildRawObject(BGP_ADVERTISEMENTS, 'x', {
    spec: {
      ipAddressPoolSelectors: [selector],
      peers: ['p'],
      communities: ['64500:1', 'vip'],
      aggregationLength: 32,
      aggregationLengthV6: 128,
      localPref: 7,
      med: 5,
      asPrepend: { count: 2, asn: 64500 },
      serviceSelectors: [selector],
    },
  }),
  buildRawObject(BGP_PEERS, 'p', {
    spec: {
      myASN: 64500,
      peerASN: 64500,
      peerAddress: '192.0.2.254',
      peerPort: 179,
      holdTime: '90s',
      keepaliveTime: '30s',
      connectTime: '5s',
      routerID: '192.0.2.1',
      bfdProfile: 'fast',
      vrf: 'red',
      passwordSecret: { name: 's', key: 'password' },
      gracefulRestart: { enabled: true, restartTime: '60s' },
      nodeSelectors: [selector],
      ttlSecurityHops: 1,
    },
  }),
  buildRawObject(BFD_PROFILES, 'fast', { spec: { receiveInterval: 100, transmitInterval: 100, echoMode: false } }),
  buildRawObject(COMMUNITIES, 'c', { spec: { communities: [{ name: 'vip', value: 'large:1:2:3' }] } }),
  buildRawObject(CONFIGURATION_STATES, 'controller', {
    status: {
      result: 'Valid',
      errorSummary: '',
      conditions: [
        {
          type: 'poolReconcilerValid',
          status: 'True',
          reason: 'Reconciled',
          message: '',
          lastTransitionTime: '2026-01-01T00:00:00Z',
        },
      ],
    },
  }),
  buildRawObject(
    SERVICE_L2_STATUSES,
    'l2-1',
    { status: { node: 'n1', serviceName: 'web', serviceNamespace: 'default', interfaces: [{ name: 'eth0' }] } },
    { 'metallb.io/node': 'n1', 'metallb.io/service-name': 'web', 'metallb.io/service-namespace': 'default' },
  ),
  buildService('web', '192.0.2.10'),
  buildEndpointSlice('web'),
  buildService(
    'local',
    '192.0.2.11',
    {
      externalTrafficPolicy: 'Local',
      healthCheckNodePort: 30000,
      selector: { app: 'x' },
      loadBalancerIP: '192.0.2.11',
      loadBalancerClass: 'metallb.io/internal',
    },
    { 'metallb.universe.tf/allow-shared-ip': 'k', 'metallb.io/address-pool': 'a' },
  ),
  buildEndpointSlice('local'),
]

const DEEPLY_NESTED: unknown = JSON.parse(`${'['.repeat(150)}${']'.repeat(150)}`)
const PROTOTYPE_KEYS: unknown = JSON.parse(
  '{"__proto__":{"polluted":1},"constructor":{"prototype":{"polluted":1}},"toString":null}',
)
/** Replacement value that removes the field or list item. */
export const ABSENT = Symbol('absent')
/** Named values that the fuzz tests substitute for valid field values. */
export const REPLACEMENT_VALUES: readonly (readonly [string, unknown])[] = [
  ['absent', ABSENT],
  ['null', null],
  ['a number', 7],
  ['a negative number', -1],
  ['a huge number', 1e308],
  ['a number beyond int64', 2 ** 64],
  ['a fraction', 0.5],
  ['a string', 'x'],
  ['an empty string', ''],
  ['a string of 1 MB', 'x'.repeat(2 ** 20)],
  ['a 1 MB string of digits and colons', '1:'.repeat(2 ** 19)],
  ['a 1 MB string of durations', '0s'.repeat(2 ** 19)],
  ['true', true],
  ['an empty list', []],
  ['a list of null', [null]],
  ['a list of lists', [[]]],
  ['a list of 10,000 strings', Array.from({ length: 10_000 }, (_, index) => `x${index}`)],
  ['an empty map', {}],
  ['a map of null', { '': null }],
  ['deep nesting', DEEPLY_NESTED],
  ['prototype pollution keys', PROTOTYPE_KEYS],
]

export type JsonPath = readonly (string | number)[]

/**
 * Yields the path of every nested value of an object, except `metadata` itself and the name and namespace that identify
 * the object.
 */
export function* listMutablePaths(value: unknown, path: JsonPath = []): Generator<JsonPath> {
  if (path.length > 0 && !['metadata', 'metadata.name', 'metadata.namespace'].includes(path.join('.'))) yield path
  if (typeof value !== 'object' || value === null) return
  for (const [key, inner] of Object.entries(value)) {
    yield* listMutablePaths(inner, [...path, Array.isArray(value) ? Number(key) : key])
  }
}

/** Returns a copy of `value` in which the value at the path is replaced, or removed if the replacement is `ABSENT`. */
export function replaceAtPath(value: unknown, [key, ...rest]: JsonPath, replacement: unknown): unknown {
  if (key === undefined) return replacement
  if (Array.isArray(value)) {
    const before: readonly unknown[] = value
    return before.flatMap((item, index) =>
      index !== key
        ? [item]
        : rest.length === 0 && replacement === ABSENT
          ? []
          : [replaceAtPath(item, rest, replacement)],
    )
  }
  const entries = Object.entries(value ?? {}).flatMap(([name, inner]): [string, unknown][] =>
    name !== key
      ? [[name, inner]]
      : rest.length === 0 && replacement === ABSENT
        ? []
        : [[name, replaceAtPath(inner, rest, replacement)]],
  )
  return Object.fromEntries(entries)
}

/** Returns the nested value at a JSON path, or undefined if there is none. */
export const getValueAtPath = (value: unknown, path: JsonPath): unknown =>
  path.reduce<unknown>((from, key) => Reflect.get(Object(from), key), value)
/** Returns the JSON type of a value: 'list' for an array, 'null' for null, and otherwise its `typeof`. */
export const getJsonType = (value: unknown): string =>
  Array.isArray(value) ? 'list' : value === null ? 'null' : typeof value
/** Returns the key of an object in the form `kind/name`. */
export const formatKindAndName = ({ resource, raw }: RawApiObject): string =>
  `${resource.kind}/${String(getValueAtPath(raw, ['metadata', 'name']))}`
