// SPDX-License-Identifier: Apache-2.0
/** Emulates a controller or speaker Pod without a kubelet, by providing its Pod object and environment variables. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Manifest } from './api-client.ts'
import type { ApiServer } from './api-server.ts'
import { NAMESPACE } from './credentials.ts'
import { getNestedField } from './nested-field.ts'
import { createScratchDirectory } from './scratch-directory.ts'
import { waitForObject } from './wait-for-objects.ts'

export type EmulatedPod = Readonly<{
  component: 'controller' | 'speaker' | 'fleet'
  name: string
  node: string
  /** Pod IP. For speakers, which use the host network, this is the node's address. */
  address: string
}>

/** Creates the Pod object in the Running phase. */
export async function createPod({ client }: ApiServer, { component, name, node, address }: EmulatedPod): Promise<void> {
  const labels = { app: 'metallb', component, 'app.kubernetes.io/component': component }
  const spec = { nodeName: node, serviceAccountName: component, containers: [{ name: component, image: 'none' }] }
  const ownerReferences = component === 'speaker' ? [await getSpeakerOwnerReference(client)] : []
  const metadata = { name, namespace: NAMESPACE, labels, ownerReferences }
  const pod: Manifest = { apiVersion: 'v1', kind: 'Pod', metadata, spec }

  await client.create(pod)
  await client.patchStatus(pod, { phase: 'Running', podIP: address, podIPs: [{ ip: address }] })
}

/**
 * Returns the environment variables that the install manifests set for the Pod. For a speaker, waits until the
 * controller has created the memberlist Secret.
 */
export async function buildPodEnv(
  server: ApiServer,
  { component, name, node, address }: EmulatedPod,
): Promise<EnvVars> {
  const common = { METALLB_NAMESPACE: NAMESPACE, METALLB_POD_NAME: name }
  if (component === 'controller') {
    return { ...common, METALLB_ML_SECRET_NAME: 'memberlist' }
  }

  return {
    ...common,
    METALLB_NODE_NAME: node,
    METALLB_HOST: address,
    METALLB_ML_BIND_ADDR: address,
    METALLB_ML_LABELS: 'app=metallb,component=speaker',
    METALLB_ML_SECRET_KEY_PATH: await mountMemberlistKey(server),
  }
}

/** Builds the EndpointSlice that points the webhook Service at a controller with the given address. */
export function buildWebhookEndpointSlice(address: string): Manifest {
  const labels = { 'kubernetes.io/service-name': 'metallb-webhook-service' }
  return {
    apiVersion: 'discovery.k8s.io/v1',
    kind: 'EndpointSlice',
    metadata: { name: 'metallb-webhook-service', namespace: NAMESPACE, labels },
    addressType: 'IPv4',
    ports: [{ name: 'webhook', protocol: 'TCP', port: 9443 }],
    endpoints: [{ addresses: [address], conditions: { ready: true } }],
  }
}

type EnvVars = Readonly<Record<string, string>>

/** Waits for the speaker DaemonSet and returns an owner reference to it. */
async function getSpeakerOwnerReference(client: ApiServer['client']): Promise<object> {
  const path = `/apis/apps/v1/namespaces/${NAMESPACE}/daemonsets`
  const owner = await waitForObject(
    client,
    { path, name: 'speaker' },
    (object) => object !== undefined,
    'the speaker DaemonSet exists',
  )
  const uid = getNestedField(owner, 'metadata', 'uid')
  return { apiVersion: 'apps/v1', kind: 'DaemonSet', name: 'speaker', uid, controller: true }
}

/**
 * Waits for the memberlist Secret, writes its key to a directory as a kubelet would mount it, and returns that
 * directory.
 */
async function mountMemberlistKey({ client }: ApiServer): Promise<string> {
  const ref = { path: `/api/v1/namespaces/${NAMESPACE}/secrets`, name: 'memberlist' }
  const secret = await waitForObject(client, ref, (object) => object !== undefined, 'the memberlist Secret exists')

  const directory = createScratchDirectory('secret')
  const key = Buffer.from(String(getNestedField(secret, 'data', 'secretkey')), 'base64')
  writeFileSync(join(directory, 'secretkey'), key)
  return directory
}
