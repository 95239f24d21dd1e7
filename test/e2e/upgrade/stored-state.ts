// SPDX-License-Identifier: Apache-2.0
/** Makes a version store each of its formats in the API server, and reads them back. docs/dev/testing.md lists them. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { HISTORY_CONFIG_MAP, type IncidentHistory, parseHistory } from '../../../src/findings/incident-history.ts'
import { getNestedList, getNestedString } from '../../../src/lib/unstructured.ts'
import type { Manifest } from '../../framework/apiserver/api-client.ts'
import { runKubectl } from '../../framework/apiserver/kubectl.ts'
import { getNestedField } from '../../framework/apiserver/nested-field.ts'
import { buildService } from '../../framework/apiserver/object-builders.ts'
import type { E2eCluster } from '../../framework/cluster/e2e-cluster.ts'
import { METALLB_NAMESPACE_ARGS, waitForLoadBalancerIp } from '../../framework/cluster/e2e-fixture.ts'
import { CLIENT_IP } from '../../framework/connections/client-router.ts'
import type { ConnectionForwardingFixture } from '../../framework/connections/connections-fixture.ts'
import { eventually } from '../../framework/netns/poll.ts'
import { renderBirdConfig } from '../../framework/routers/bird-config.ts'
import { BIRD_ECMP_CONFIG } from '../../framework/routers/router-hosts.ts'

/** The parts of the stored objects that no rollout may lose, by `RESOURCE/NAME`. */
export type StoredState = Readonly<Record<string, unknown>>

export const DRAINED_NODE = 'node-3'
export const FROM_KEPT_POOL = { 'metallb.io/address-pool': 'kept' }
const OTHER_CLASS_IP = '192.168.1.219'
/** The password in objects.yaml. */
const PASSWORD = 'only-for-this-test'

const METALLB = '/apis/metallb.io/v1beta1/namespaces/metallb-system'
const CORE = '/api/v1/namespaces/metallb-system'

/** Creates a LoadBalancer Service for the fixture's Pods, and returns its address. */
export async function createService(
  cluster: E2eCluster,
  name: string,
  annotations: Readonly<Record<string, string>>,
  port = 80,
): Promise<string> {
  const spec = { selector: { app: 'echo' }, ports: [{ port, targetPort: 8080 }] }
  await cluster.server.client.create(buildService(name, spec, { annotations }))

  return await waitForLoadBalancerIp(cluster, name)
}

/**
 * Makes the running version store each format, and waits until it has. Returns the address that is retained for the
 * deleted Service `gone`, and the one that is to move from the Service `source` to the future Service `target`.
 */
export async function storeEachFormat(
  fixture: ConnectionForwardingFixture,
): Promise<Readonly<{ retainedIp: string; movingIp: string }>> {
  const { client } = fixture.server
  await runKubectl(fixture, 'apply', '-f', join(import.meta.dirname, 'objects.yaml'))
  await runKubectl(fixture, 'annotate', 'node', DRAINED_NODE, 'metallb.io/drain=maintenance')
  await requireBgpPassword(fixture)

  await createService(fixture, 'shop', {})
  await createService(fixture, 'front-door', { 'ipam.metallb.io/reservation': 'front-door' })
  const sharing = { ...FROM_KEPT_POOL, 'metallb.io/allow-shared-ip': 'key' }
  await createService(fixture, 'shared-web', sharing)
  await createService(fixture, 'shared-ssh', sharing, 22)

  // The controller of another class writes this status itself.
  const otherClass = buildService('gateway', { loadBalancerClass: 'example.com/gateway', selector: { app: 'echo' } })
  await client.create(otherClass)
  await client.patchStatus(otherClass, { loadBalancer: { ingress: [{ ip: OTHER_CLASS_IP }] } })

  const movingIp = await createService(fixture, 'source', FROM_KEPT_POOL)
  await client.create({
    apiVersion: 'ipam.metallb.io/v1alpha1',
    kind: 'AddressReservation',
    metadata: { name: 'move', namespace: 'metallb-system' },
    spec: { addresses: [movingIp], takeFrom: 'default/source', service: 'default/target', moveId: 'first' },
  })

  const retainedIp = await createService(fixture, 'gone', FROM_KEPT_POOL)
  await client.delete(buildService('gone'))

  await eventually(async () => {
    const state = await readStoredState(fixture)
    assertEachFormat(state, retainedIp)
    assertStatusObjects(state, fixture)
  })

  return { retainedIp, movingIp }
}

/** Gives the sessions with the fixture's router a password, which the speakers read from the controller's copy. */
async function requireBgpPassword(fixture: ConnectionForwardingFixture): Promise<void> {
  const patch = JSON.stringify({ spec: { passwordSecret: { name: 'client-password' } } })
  await runKubectl(fixture, ...METALLB_NAMESPACE_ARGS, 'patch', 'bgppeer', 'client', '--type=merge', '--patch', patch)

  const session = { localAddress: CLIENT_IP, remoteAs: 64_500, families: ['ipv4'], isPassive: true } as const
  const neighbors = fixture.nodes.map(({ address }) => ({ ...session, address, password: PASSWORD }))
  const config = { asn: 64_501, routerId: CLIENT_IP, neighbors, extra: BIRD_ECMP_CONFIG }
  await fixture.router.configure(renderBirdConfig(config))
}

/** Asserts that the state has each format, so that no comparison passes only because there was nothing to lose. */
function assertEachFormat(state: StoredState, retainedIp: string): void {
  assertContains(state, {
    'services/shop': { ingress: [{ ip: '203.0.113.10' }], annotations: { 'fleet.metallb.io/address': '203.0.113.10' } },
    'addressreservations/front-door': { status: { state: 'InUse' } },
    'addressreservations/unused': { status: { state: 'Reserved' } },
    'addressreservations/move': { status: { observedMoveId: 'first' } },
    'addressreservations/service.default.gone': { status: { state: 'Retained', addresses: [retainedIp] } },
    'configmaps/metallb-approved-addresses': { addresses: `default/gateway ${OTHER_CLASS_IP}` },
    'configmaps/metallb-last-valid': { pools: [{ metadata: { name: 'global' } }, { metadata: { name: 'kept' } }] },
    'configmaps/metallb-controller-report': {},
    'configmaps/metallb-fleet-report': {},
    'servicel2statuses/gateway': {},
    'servicebgpstatuses/shop': {},
    [`nodes/${DRAINED_NODE}`]: { 'metallb.io/drain': 'maintenance' },
  })

  assert.ok(getNestedField(state, 'bgppeers.v1beta1/spare', 'annotations', 'metallb.io/conversion-data'))
  assert.ok(getNestedField(state, 'secrets/metallb-webhook-cert', 'tls.key'))
  assert.notDeepEqual(state['secrets/metallb-bgp-passwords'] ?? {}, {})
  assert.ok(
    Object.entries(state).some(([key, data]) => key.endsWith('memberlist') && getNestedField(data, 'secretkey')),
  )
}

/** Asserts that each daemon has written its status objects. */
function assertStatusObjects(state: StoredState, { nodes }: E2eCluster): void {
  assertContains(state, {
    'globalservices/shop': { status: { announces: true } },
    'configurationstates/controller': {},
  })

  for (const { name } of nodes) {
    assertContains(state, {
      [`bgpsessionstates/${name}`]: { peer: CLIENT_IP },
      [`configurationstates/speaker-${name}`]: {},
    })
  }
}

/** Asserts that `actual` has all that `expected` has. A version may store more, such as a new field. */
export function assertContains(actual: StoredState, expected: StoredState): void {
  const differences = Object.entries(expected).flatMap(([key, value]) => {
    try {
      assert.partialDeepStrictEqual(actual[key], value)
      return []
    } catch {
      return `${key} is ${JSON.stringify(actual[key])}, expected ${JSON.stringify(value)}`
    }
  })

  assert.ok(differences.length === 0, differences.join('\n'))
}

/** `pick` returns what is compared of an object. `getName` replaces a generated name with a lasting one. */
type Resource = Readonly<{
  key: string
  path: string
  pick(object: Manifest): unknown
  getName?(object: Manifest): string | undefined
}>

const pickSpec = ({ metadata: { uid, labels = {}, annotations = {} }, spec }: Manifest) => ({
  uid,
  labels,
  annotations,
  spec,
})
const getServiceName = ({ metadata }: Manifest) => metadata.labels?.['metallb.io/service-name']

const RESOURCES: readonly Resource[] = [
  ...['ipaddresspools', 'l2advertisements', 'bgpadvertisements', 'bfdprofiles', 'communities'].map((key) => ({
    key,
    path: `${METALLB}/${key}`,
    pick: pickSpec,
  })),
  { key: 'bgppeers', path: '/apis/metallb.io/v1beta2/bgppeers', pick: pickSpec },
  { key: 'bgppeers.v1beta1', path: `${METALLB}/bgppeers`, pick: pickSpec },
  {
    key: 'globalservices',
    path: '/apis/fleet.metallb.io/v1alpha1/globalservices',
    pick: (object) => ({ ...pickSpec(object), status: pickStatus(object, 'cluster', 'announces', 'rank') }),
  },
  {
    key: 'addressreservations',
    path: '/apis/ipam.metallb.io/v1alpha1/addressreservations',
    pick: (object) => ({ ...pickSpec(object), status: omitMessage(object['status']) }),
  },
  {
    key: 'services',
    path: '/api/v1/services?fieldSelector=spec.type=LoadBalancer',
    pick: (object) => ({ ...pickSpec(object), ingress: getNestedList(object, 'status', 'loadBalancer', 'ingress') }),
  },
  { key: 'nodes', path: '/api/v1/nodes', pick: ({ metadata }) => metadata.annotations },
  { key: 'secrets', path: `${CORE}/secrets?fieldSelector=type!=helm.sh/release.v1`, pick: ({ data }) => data },
  { key: 'configmaps', path: `${CORE}/configmaps`, pick: pickConfigMapData },

  // The daemons rewrite these objects, so only their meaning is compared.
  { key: 'servicel2statuses', path: `${METALLB}/servicel2statuses`, pick: () => ({}), getName: getServiceName },
  { key: 'servicebgpstatuses', path: `${METALLB}/servicebgpstatuses`, pick: () => ({}), getName: getServiceName },
  {
    key: 'bgpsessionstates',
    path: `${METALLB}/bgpsessionstates`,
    pick: (object) => pickStatus(object, 'peer'),
    getName: ({ metadata }) => metadata.labels?.['metallb.io/node'],
  },
  {
    key: 'configurationstates',
    path: `${METALLB}/configurationstates`,
    pick: (object) => pickStatus(object, 'result'),
  },
]

/** Reads the stored state from the API server. */
export async function readStoredState({ server }: E2eCluster): Promise<StoredState> {
  const state: Record<string, unknown> = {}

  for (const resource of RESOURCES) {
    const { items } = await server.client.list(resource.path)
    for (const object of items) {
      state[`${resource.key}/${resource.getName?.(object) ?? object.metadata.name}`] = resource.pick(object)
    }
  }

  return state
}

function pickStatus(object: Manifest, ...fields: readonly string[]): object {
  return Object.fromEntries(fields.map((field) => [field, getNestedField(object, 'status', field)]))
}

/** A version may reword its messages. */
function omitMessage(status: unknown): object {
  return Object.fromEntries(Object.entries(status ?? {}).filter(([field]) => field !== 'message'))
}

function parseStoredHistory(configMap: Manifest): IncidentHistory {
  const parsed = parseHistory(Object(configMap['data']))
  assert.ok(parsed.ok && parsed.damagedLines === 0)
  return parsed.history
}

/** A rollout adds incidents, and may end or extend the latest ones. Their causes and the names of their Services stay. */
function pickHistory(configMap: Manifest): unknown {
  const { since, incidents } = parseStoredHistory(configMap)
  const entries = incidents.map(({ id, cause, services }) => {
    const names = Object.fromEntries(services.map(({ name, effect }) => [`${effect} ${name}`, true]))
    return [id, { cause, names }] as const
  })
  return { since, incidents: Object.fromEntries(entries) }
}

/** Drains and undrains a node, and waits until the history has that incident. Version 0.1.0 keeps no history. */
export async function storeIncident(cluster: E2eCluster): Promise<void> {
  const startMs = Date.now()
  const findDrain = async () => {
    const { incidents } = parseStoredHistory(
      await cluster.server.client.get(`${CORE}/configmaps/${HISTORY_CONFIG_MAP}`),
    )
    const drain = incidents.find(({ cause, start }) => cause === 'drained' && Date.parse(start) > startMs - 1000)
    return drain?.witness ? drain : assert.fail('the history lacks the drain')
  }

  await runKubectl(cluster, 'annotate', 'node', 'node-2', 'metallb.io/drain=history')
  await eventually(findDrain)

  await runKubectl(cluster, 'annotate', 'node', 'node-2', 'metallb.io/drain-')
  await eventually(async () => assert.ok((await findDrain()).end))
}

/** Of the reports and of the ConfigMaps that the installation brings, only the existence is compared. */
function pickConfigMapData(configMap: Manifest): unknown {
  if (configMap.metadata.name === 'metallb-approved-addresses') return configMap['data']
  if (configMap.metadata.name === HISTORY_CONFIG_MAP) return pickHistory(configMap)
  if (configMap.metadata.name !== 'metallb-last-valid') return {}

  const compressed = Buffer.from(getNestedString(configMap, 'binaryData', 'configuration.json.gz'), 'base64')
  return JSON.parse(gunzipSync(compressed).toString())
}
