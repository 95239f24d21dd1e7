// SPDX-License-Identifier: Apache-2.0
/** Emulates a controller or speaker Pod without a kubelet, by providing its Pod object and environment variables. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Manifest } from './api-client.ts'
import type { ApiServer } from './api-server.ts'
import { NAMESPACE } from './credentials.ts'
import { fieldAt } from './field.ts'
import { observed } from './observe.ts'
import { scratchDirectory } from './scratch.ts'

export type Pod = Readonly<{
  program: 'controller' | 'speaker'
  name: string
  node: string
  /** Pod IP. For speakers, which use the host network, this is the node's address. */
  address: string
}>

/** Creates the Pod object in the Running phase. */
export async function createPod({ client }: ApiServer, { program, name, node, address }: Pod): Promise<void> {
  const labels = { app: 'metallb', component: program, 'app.kubernetes.io/component': program }
  const spec = { nodeName: node, serviceAccountName: program, containers: [{ name: program, image: 'none' }] }
  const ownerReferences = program === 'speaker' ? [await daemonSet(client)] : []
  const metadata = { name, namespace: NAMESPACE, labels, ownerReferences }
  const pod: Manifest = { apiVersion: 'v1', kind: 'Pod', metadata, spec }
  await client.create(pod)
  await client.patchStatus(pod, { phase: 'Running', podIP: address, podIPs: [{ ip: address }] })
}

/**
 * Returns the environment variables that the install manifests set for the Pod. For a speaker, waits until the
 * controller has created the memberlist Secret.
 */
export async function variablesOf(server: ApiServer, { program, name, node, address }: Pod): Promise<Variables> {
  const common = { METALLB_NAMESPACE: NAMESPACE, METALLB_POD_NAME: name }
  if (program === 'controller') {
    return { ...common, METALLB_ML_SECRET_NAME: 'memberlist', METALLB_DEPLOYMENT: 'controller' }
  }
  return {
    ...common,
    METALLB_NODE_NAME: node,
    METALLB_HOST: address,
    METALLB_ML_BIND_ADDR: address,
    METALLB_ML_LABELS: 'app=metallb,component=speaker',
    METALLB_ML_SECRET_KEY_PATH: await mountedKey(server),
  }
}

/** Builds the EndpointSlice that points the webhook Service at a controller with the given address. */
export function webhookEndpoint(address: string): Manifest {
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

type Variables = Readonly<Record<string, string>>

/** Waits for the speaker DaemonSet and returns an owner reference to it. */
async function daemonSet(client: ApiServer['client']): Promise<object> {
  const path = `/apis/apps/v1/namespaces/${NAMESPACE}/daemonsets`
  const owner = await observed(client, { path, name: 'speaker' }, (one) => one !== undefined, 'the DaemonSet is there')
  const uid = fieldAt(owner, 'metadata', 'uid')
  return { apiVersion: 'apps/v1', kind: 'DaemonSet', name: 'speaker', uid, controller: true }
}

/**
 * Waits for the memberlist Secret, writes its key to a directory as a kubelet would mount it, and returns that
 * directory.
 */
async function mountedKey({ client }: ApiServer): Promise<string> {
  const place = { path: `/api/v1/namespaces/${NAMESPACE}/secrets`, name: 'memberlist' }
  const secret = await observed(client, place, (object) => object !== undefined, 'the Secret of the ring is there')
  const directory = scratchDirectory('secret')
  writeFileSync(join(directory, 'secretkey'), Buffer.from(String(fieldAt(secret, 'data', 'secretkey')), 'base64'))
  return directory
}
