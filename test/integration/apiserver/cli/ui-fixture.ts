// SPDX-License-Identifier: Apache-2.0
/**
 * Provides a small, partly unhealthy cluster for the web UI tests, including the status objects that speakers would
 * write.
 */
import type { ApiClient, Manifest } from '../../../framework/apiserver/api-client.ts'
import type { ApiServer } from '../../../framework/apiserver/api-server.ts'
import { applyCrds, applyManifests } from '../../../framework/apiserver/apply-manifests.ts'
import { buildRbacManifests, waitForAddress } from '../../../framework/apiserver/controller-fixture.ts'
import {
  buildEndpointSlice,
  buildMetallbObject,
  buildNamespace,
  buildPool,
  buildService,
  createNode,
} from '../../../framework/apiserver/object-builders.ts'

const NODES = ['worker-1', 'worker-2', 'worker-3']
const ROUTERS = { 'tor-a': '10.0.0.253', 'tor-b': '10.0.0.254' }
/** The node that announces each layer 2 Service. */
const OWNERS = { web: 'worker-1', api: 'worker-2', mail: 'worker-3', dns: 'worker-1' }
/** A cross-site scripting payload that a browser would execute if it were rendered as HTML. */
export const XSS_PAYLOAD = `<img src=x onerror="document.title='run'">`

const IMAGE_PULL_BACKOFF_STATUS = {
  phase: 'Pending',
  conditions: [],
  containerStatuses: [
    {
      name: 'speaker',
      image: 'speaker',
      imageID: '',
      ready: false,
      restartCount: 0,
      state: { waiting: { reason: 'ImagePullBackOff' } },
    },
  ],
}

const buildAnnotatedService = (name: string, annotations: Readonly<Record<string, string>>) =>
  buildService(name, {}, { annotations })

/** Creates the configuration, Nodes and speaker Pods: everything that does not depend on assigned addresses. */
export async function configureUiCluster({ client }: ApiServer): Promise<void> {
  await applyCrds(client)
  const peers = Object.entries(ROUTERS).map(([name, peerAddress]) => {
    return buildMetallbObject('BGPPeer', name, { myASN: 64512, peerASN: 64513, peerAddress }, 'v1beta2')
  })
  const configuration = [
    buildPool('lan', '192.0.2.0/26'),
    buildMetallbObject('IPAddressPool', 'edge', { addresses: ['198.51.100.1-198.51.100.2'], autoAssign: false }),
    buildMetallbObject('L2Advertisement', 'lan', { ipAddressPools: ['lan'] }),
    buildMetallbObject('BGPAdvertisement', 'edge', { ipAddressPools: ['edge'] }),
  ]
  await applyManifests(client, [buildNamespace(), ...buildRbacManifests('metallb-system'), ...peers, ...configuration])
  for (const [index, name] of NODES.entries()) {
    await createNode(client, name, { address: `10.0.0.${index + 1}` })
    await createSpeakerPod(client, name)
  }
  await createNode(client, 'worker-4', { address: '10.0.0.4' })
  await createSpeakerPod(client, 'worker-4', IMAGE_PULL_BACKOFF_STATUS)
}

/** Creates a speaker Pod as the DaemonSet controller and the kubelet would. */
async function createSpeakerPod(client: ApiClient, nodeName: string, status: object = {}): Promise<void> {
  const metadata = { name: `speaker-${nodeName}`, namespace: 'metallb-system', labels: { component: 'speaker' } }
  const spec = { nodeName, containers: [{ name: 'speaker', image: 'speaker' }] }
  const pod = { apiVersion: 'v1', kind: 'Pod', metadata, spec }
  await client.create(pod)
  await client.patchStatus(pod, {
    phase: 'Running',
    containerStatuses: [],
    conditions: [{ type: 'Ready', status: 'True' }],
    ...status,
  })
}

/** Creates the Services, waits for their addresses, and writes the status objects that show them as announced. */
export async function createAnnouncedServices(server: ApiServer): Promise<void> {
  const { client } = server
  const edge = { 'metallb.io/address-pool': 'edge' }
  const [first, second] = ['shop', 'shop-admin']
  await applyManifests(client, [
    ...Object.keys(OWNERS).map((name) => buildService(name)),
    buildAnnotatedService(first, edge),
    buildAnnotatedService(second, edge),
    ...[...Object.keys(OWNERS), first, second].map((name) => buildEndpointSlice(name, NODES)),
  ])
  for (const name of [...Object.keys(OWNERS), first, second]) await waitForAddress(server, name)
  await applyManifests(client, [
    buildAnnotatedService('late', edge),
    buildAnnotatedService('hostile', { 'metallb.io/address-pool': XSS_PAYLOAD }),
  ])
  for (const [name, node] of Object.entries(OWNERS)) await recordAnnouncement(client, { name, node, peers: [] })
  for (const name of [first, second]) {
    for (const node of NODES) await recordAnnouncement(client, { name, node, peers: Object.keys(ROUTERS) })
  }
  for (const node of NODES) for (const peer of Object.keys(ROUTERS)) await createSessionState(client, node, peer)
}

type Announcement = Readonly<{ name: string; node: string; peers: readonly string[] }>

/** Writes the status object with which a speaker reports that it announces a Service. */
export async function recordAnnouncement(client: ApiClient, { name, node, peers }: Announcement): Promise<void> {
  const isBgp = peers.length > 0
  const labels = { 'metallb.io/node': node, 'metallb.io/service-name': name, 'metallb.io/service-namespace': 'default' }
  const kind = isBgp ? 'ServiceBGPStatus' : 'ServiceL2Status'
  const object = buildMetallbObject(kind, `${isBgp ? 'bgp' : 'l2'}-${name}-${node}`, {})
  const made: Manifest = { ...object, metadata: { ...object.metadata, labels } }
  await client.create(made)
  const status = { node, serviceName: name, serviceNamespace: 'default' }
  await client.patchStatus(made, isBgp ? { ...status, peers } : { ...status, lastMove: {} })
}

/** Creates a BGPSessionState. The session between worker-2 and tor-b is down. */
async function createSessionState(client: ApiClient, node: string, peer: string): Promise<void> {
  const object = buildMetallbObject('BGPSessionState', `${node}-${peer}`, {})
  await client.create(object)
  const isDown = node === 'worker-2' && peer === 'tor-b'
  const state = isDown
    ? { bgpStatus: 'Active', message: 'The cause may be a firewall, or another password' }
    : { bgpStatus: 'Established' }
  await client.patchStatus(object, {
    node,
    bgpPeer: peer,
    peer: 'router',
    vrf: '',
    bfdStatus: 'N/A',
    message: '',
    ...state,
  })
}

/** What the speaker of a node says in its ConfigurationState, by code, and further status fields. */
export async function writeSpeakerConditions(
  client: ApiClient,
  node: string,
  { messages, fields }: Readonly<{ messages: Readonly<Record<string, string>>; fields: object }>,
): Promise<void> {
  const object = buildMetallbObject('ConfigurationState', `speaker-${node}`, {})
  await client.create(object)
  const conditions = Object.entries(messages).map(([reason, message]) => {
    return { type: `metallb.io/${reason}`, status: 'True', reason, message, lastTransitionTime: '2026-01-31T12:00:00Z' }
  })
  await client.patchStatus(object, { conditions, ...fields })
}
