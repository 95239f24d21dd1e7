// SPDX-License-Identifier: Apache-2.0
/** Turns a shape into the objects of a running cluster, with what Kubernetes and the daemons would have written. */
import {
  CONTROLLER_REPORT_CONFIG_MAP,
  CONTROLLER_REPORT_KEY,
  type ControllerReport,
} from '../../../src/cluster-state/controller-report.ts'
import { VERSION } from '../../../src/lib/version.ts'
import { buildMetallbObject, formatAddress, METALLB_NAMESPACE, type ShapeObject } from './objects.ts'
import { SERVICES_PER_POOL, SHAPES } from './shapes.ts'

/** The number of a pool, and the offset of an address from 10.0.0.0. */
type Assignment = Readonly<{ pool: number; offset: number }>

export type StoredShapeName = keyof typeof ASSIGNERS

export const LEADER_IDENTITY = 'controller-0_0'

const TIMESTAMP = '2026-01-01T00:00:00Z'
/** In a large cluster, this many Services have no endpoints. A snapshot of the web UI explains each of them. */
const UNANNOUNCED_SERVICES = 20

const assignInUsualPools = (index: number): Assignment => {
  const pool = Math.floor(index / SERVICES_PER_POOL)
  return { pool, offset: 256 * pool + (index % SERVICES_PER_POOL) + 1 }
}

/** For each shape, returns the address of the LoadBalancer `svc-INDEX`, or null if it gets none. */
const ASSIGNERS = {
  usual: assignInUsualPools,
  noEndpoints: assignInUsualPools,
  clusterIps: assignInUsualPools,
  tenants: (index) => ({ pool: index, offset: 16 * index + 1 }),
  bgpTenants: (index) => ({ pool: index, offset: 16 * index + 1 }),
  nodePeers: (index) => ({ pool: 0, offset: index + 1 }),
  sharedAddress: () => ({ pool: 0, offset: 7 }),
  exhaustedPool: (index) => (index < 16 ? { pool: 0, offset: index } : null),
} satisfies Partial<Record<keyof typeof SHAPES, (index: number) => Assignment | null>>

/** Builds a shape with addresses, conditions, status objects, a speaker Pod per node, and the controller's report. */
export function buildStoredCluster(shape: StoredShapeName, size: number): ShapeObject[] {
  const objects = SHAPES[shape].build(size)
  const nodes = objects.filter(({ kind }) => kind === 'Node')
  const peers = objects.filter(({ kind }) => kind === 'BGPPeer')

  const lacksEndpoints = (index: number) =>
    shape === 'noEndpoints' || (size > UNANNOUNCED_SERVICES && index < UNANNOUNCED_SERVICES)

  const storeService = (service: ShapeObject): ShapeObject[] => {
    const index = getNumber(service)
    const withDefaults = addServiceDefaults(service)
    if (service.spec?.['type'] !== 'LoadBalancer') return [withDefaults]

    const assignment = ASSIGNERS[shape](index)
    const stored = addServiceStatus(withDefaults, assignment, { lacksEndpoints: lacksEndpoints(index) })
    if (!assignment || lacksEndpoints(index)) return [stored]

    const node = shape === 'sharedAddress' ? 0 : index % nodes.length
    const peer = peers[shape === 'nodePeers' ? 2 * node : 0]
    return [stored, buildAnnouncement(service, `node-${node}`, peer)]
  }

  const stored = objects.flatMap((object) => {
    if (object.kind === 'Service') return storeService(object)
    if (object.kind === 'Node') return [object, buildSpeakerPod(object), buildSpeakerState(object)]
    return object.kind === 'EndpointSlice' && lacksEndpoints(getNumber(object)) ? [] : object
  })
  return [...stored, buildReport()]
}

/** Adds the metadata that the API server gives each object. `index` makes the UID unique. */
export function addStoredMetadata(object: ShapeObject, index: number): ShapeObject {
  const uid = `00000000-0000-4000-8000-${String(index).padStart(12, '0')}`
  const added = { uid, resourceVersion: '1', creationTimestamp: TIMESTAMP }
  return { ...object, metadata: { ...object.metadata, ...added } }
}

function getNumber({ metadata: { name } }: ShapeObject): number {
  return Number(name.slice(name.lastIndexOf('-') + 1))
}

function addServiceDefaults(service: ShapeObject): ShapeObject {
  const clusterIP = formatAddress('10.97.0.1', getNumber(service))
  const defaults = { clusterIP, clusterIPs: [clusterIP], ipFamilies: ['IPv4'], ipFamilyPolicy: 'SingleStack' }
  return { ...service, spec: { ...service.spec, ...defaults }, status: { loadBalancer: {} } }
}

function addServiceStatus(
  service: ShapeObject,
  assignment: Assignment | null,
  { lacksEndpoints }: Readonly<{ lacksEndpoints: boolean }>,
): ShapeObject {
  if (!assignment) {
    const conditions = [buildCondition('AddressAssigned', 'False', 'PoolExhausted', 'The pool has no free address.')]
    return { ...service, status: { loadBalancer: {}, conditions } }
  }

  const pool = `pool-${assignment.pool}`
  const conditions = [buildCondition('AddressAssigned', 'True', 'Assigned', `from pool ${pool}`)]
  if (lacksEndpoints) conditions.push(buildCondition('Announced', 'False', 'NoEndpoints', 'It has no endpoints.'))

  const ingress = [{ ip: formatAddress('10.0.0.0', assignment.offset), ipMode: 'VIP' }]
  const annotations = { ...service.metadata.annotations, 'metallb.io/ip-allocated-from-pool': pool }
  return {
    ...service,
    metadata: { ...service.metadata, annotations },
    status: { loadBalancer: { ingress }, conditions },
  }
}

function buildCondition(type: string, status: string, reason: string, message: string) {
  return { type: `metallb.io/${type}`, status, reason, message, lastTransitionTime: TIMESTAMP }
}

/** Builds a ServiceBGPStatus if there is a peer, and otherwise a ServiceL2Status. */
function buildAnnouncement({ metadata }: ShapeObject, node: string, peer: ShapeObject | undefined): ShapeObject {
  const { name: serviceName, namespace: serviceNamespace = '' } = metadata
  const labels = {
    'metallb.io/node': node,
    'metallb.io/service-name': serviceName,
    'metallb.io/service-namespace': serviceNamespace,
  }

  const object = buildMetallbObject(peer ? 'ServiceBGPStatus' : 'ServiceL2Status', serviceName, {}, labels)
  return { ...object, status: { node, serviceName, serviceNamespace, ...(peer && { peers: [peer.metadata.name] }) } }
}

function buildSpeakerPod({ metadata: { name: nodeName } }: ShapeObject): ShapeObject {
  const labels = {
    app: 'metallb',
    component: 'speaker',
    'app.kubernetes.io/name': 'metallb',
    'app.kubernetes.io/component': 'speaker',
  }
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: `speaker-${nodeName}`, namespace: METALLB_NAMESPACE, labels },
    spec: { nodeName, hostNetwork: true, containers: [{ name: 'speaker', image: 'speaker' }] },
    status: { phase: 'Running', conditions: [{ type: 'Ready', status: 'True' }] },
  }
}

function buildSpeakerState({ metadata: { name: node } }: ShapeObject): ShapeObject {
  return {
    apiVersion: 'metallb.io/v1beta1',
    kind: 'ConfigurationState',
    metadata: { name: `speaker-${node}`, namespace: METALLB_NAMESPACE },
    status: { result: 'Valid' },
  }
}

function buildReport(): ShapeObject {
  const report: ControllerReport = {
    version: VERSION,
    at: new Date().toISOString(),
    leader: LEADER_IDENTITY,
    loadBalancerClasses: [],
    redactedObjects: [],
    kubeProxy: { value: '' },
    obsoleteKinds: { value: [] },
    webhookError: { value: null },
    speakerAccess: { value: [] },
    certificate: null,
    diagnosedOtherServices: [],
    backends: [],
  }
  return {
    apiVersion: 'v1',
    kind: 'ConfigMap',
    metadata: { name: CONTROLLER_REPORT_CONFIG_MAP, namespace: METALLB_NAMESPACE },
    data: { [CONTROLLER_REPORT_KEY]: JSON.stringify(report) },
  }
}
