// SPDX-License-Identifier: Apache-2.0
/** What a Pod of the installation is to its program, played without a kubelet: its object, and its variables. */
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
  /** With the host's network, which speakers have, that of the node. */
  address: string
}>

/** Creates the Pod's object, as it is while it runs. */
export async function createPod({ client }: ApiServer, { program, name, node, address }: Pod): Promise<void> {
  const labels = { app: 'metallb', component: program, 'app.kubernetes.io/component': program }
  const spec = { nodeName: node, serviceAccountName: program, containers: [{ name: program, image: 'none' }] }
  const ownerReferences = program === 'speaker' ? [await daemonSet(client)] : []
  const metadata = { name, namespace: NAMESPACE, labels, ownerReferences }
  const pod: Manifest = { apiVersion: 'v1', kind: 'Pod', metadata, spec }
  await client.create(pod)
  await client.patchStatus(pod, { phase: 'Running', podIP: address, podIPs: [{ ip: address }] })
}

/** What the manifests put into its environment; a speaker's waits for the controller to have made the ring's key. */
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

/** Where the webhooks' Service leads: to a controller at this address. */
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

/** Whose Pod a speaker's would be. */
async function daemonSet(client: ApiServer['client']): Promise<object> {
  const path = `/apis/apps/v1/namespaces/${NAMESPACE}/daemonsets`
  const owner = await observed(client, { path, name: 'speaker' }, (one) => one !== undefined, 'the DaemonSet is there')
  const uid = fieldAt(owner, 'metadata', 'uid')
  return { apiVersion: 'apps/v1', kind: 'DaemonSet', name: 'speaker', uid, controller: true }
}

/** A directory with what the controller put into the Secret, as a kubelet mounts it. */
async function mountedKey({ client }: ApiServer): Promise<string> {
  const place = { path: `/api/v1/namespaces/${NAMESPACE}/secrets`, name: 'memberlist' }
  const secret = await observed(client, place, (object) => object !== undefined, 'the Secret of the ring is there')
  const directory = scratchDirectory('secret')
  writeFileSync(join(directory, 'secretkey'), Buffer.from(String(fieldAt(secret, 'data', 'secretkey')), 'base64'))
  return directory
}
