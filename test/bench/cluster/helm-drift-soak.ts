// SPDX-License-Identifier: Apache-2.0
/**
 * Soak test for configuration drift, part of `make soak`. Runs a Helm release for an hour (SOAK_SECONDS) while Services
 * are created and deleted and the webhook certificates are rotated. Exits with status 1 if `kubectl diff --server-side`
 * then shows a difference, which tools such as Argo CD would report or revert forever.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { CHART_DIRECTORY, ensureHelmBinary } from '../../../tools/generate/render-chart.ts'
import { type ApiServer, startApiServer } from '../../framework/apiserver/api-server.ts'
import { applyManifests } from '../../framework/apiserver/apply-manifests.ts'
import { createServiceAccountUser, NAMESPACE } from '../../framework/apiserver/credentials.ts'
import { buildWebhookEndpointSlice } from '../../framework/apiserver/emulated-pod.ts'
import { MetallbProcess } from '../../framework/apiserver/metallb-process.ts'
import { getNestedField } from '../../framework/apiserver/nested-field.ts'
import {
  buildEndpointSlice,
  buildMetallbObject,
  buildPool,
  buildService,
  createNode,
} from '../../framework/apiserver/object-builders.ts'
import { createScratchDirectory } from '../../framework/apiserver/scratch-directory.ts'
import { waitForObject } from '../../framework/apiserver/wait-for-objects.ts'
import { run } from '../../framework/netns/run-command.ts'

const NODE = 'node-1'
/** Address of the only interface in the benchmark's network namespace. */
const ADDRESS = '192.168.1.11'
const SERVICES = '/api/v1/namespaces/default/services'
const SECRETS = `/api/v1/namespaces/${NAMESPACE}/secrets`
const WEBHOOK_CONFIGURATION = {
  path: '/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations',
  name: 'metallb-webhook-configuration',
}
const CHURN_INTERVAL_MS = 5000
const PHASES = 4
const WORKLOADS = { controller: ['deployments', 7472], speaker: ['daemonsets', 7473] } as const

const seconds = Number(process.env['SOAK_SECONDS'] ?? 3600)

/** The fields of a Deployment or DaemonSet that this test reads. */
type Workload = Readonly<{ spec: { template: { metadata: { labels: Record<string, string> }; spec: PodSpec } } }>
type PodSpec = Readonly<{ containers: readonly Container[] }>
type Container = Readonly<{ args: readonly string[]; env: readonly EnvVar[] }>
type EnvVar = Readonly<{ name: string; value?: string; valueFrom?: { fieldRef: { fieldPath: string } } }>

/**
 * Starts the single Pod of a workload of the release as a local process, using the arguments and environment of its Pod
 * template.
 */
async function startPod(server: ApiServer, component: keyof typeof WORKLOADS): Promise<MetallbProcess> {
  const { client, kubectl, kubeconfig } = server
  const [kind, port] = WORKLOADS[component]
  const name = `metallb-${component}`
  const get = [kubectl, '--kubeconfig', kubeconfig, '--namespace', NAMESPACE, 'get', kind, name, '--output', 'json']
  const { template }: Workload['spec'] = JSON.parse(await run(get)).spec
  const { labels } = template.metadata
  const spec = { nodeName: NODE, serviceAccountName: name, containers: [{ name: component, image: 'none' }] }
  const pod = { apiVersion: 'v1', kind: 'Pod', metadata: { name: component, namespace: NAMESPACE, labels }, spec }
  await client.create(pod)
  await client.patchStatus(pod, { phase: 'Running', podIP: ADDRESS, podIPs: [{ ip: ADDRESS }] })
  const fields: Record<string, string> = {
    'metadata.name': component,
    'metadata.namespace': NAMESPACE,
    'spec.nodeName': NODE,
    'status.podIP': ADDRESS,
  }
  const { args = [], env = [] } = template.spec.containers[0] ?? {}
  const resolveEnvVar = ({ value, valueFrom }: EnvVar) => value ?? fields[valueFrom?.fieldRef.fieldPath ?? ''] ?? ''
  const variables = Object.fromEntries(env.map((variable) => [variable.name, resolveEnvVar(variable)]))
  const flags = ['--kubeconfig', server.createKubeconfig(name), '--run-dir', createScratchDirectory(component)]
  // Both Pods share one network namespace.
  const ports = ['--port', String(port), '--health-probe-port', String(port + 10_000)]
  const noKey = { METALLB_ML_SECRET_KEY_PATH: '' } // No kubelet mounts the memberlist Secret.
  return new MetallbProcess([component, ...args, ...flags, ...ports], { env: { ...variables, ...noKey } })
}

/** Returns what reapplying the release would change, or '' if nothing would change. */
async function diffRelease({ kubectl, kubeconfig }: ApiServer, manifest: string): Promise<string> {
  // kubectl diff exits with 1 if there is a difference, and with a higher status if it fails.
  const command = '"$@" || test $? -eq 1'
  return await run([
    'sh',
    '-c',
    command,
    'diff',
    kubectl,
    '--kubeconfig',
    kubeconfig,
    'diff',
    '--server-side',
    '-f',
    manifest,
  ])
}

const hasAddress = (object: unknown) =>
  getNestedField(object, 'status', 'loadBalancer', 'ingress', 0, 'ip') !== undefined
const getCaBundle = (object: unknown) => getNestedField(object, 'webhooks', 0, 'clientConfig', 'caBundle')

/** Creates and deletes one Service every few seconds for `durationMs`. */
async function churnServices({ client }: ApiServer, durationMs: number): Promise<void> {
  const live: string[] = []
  for (const endMs = performance.now() + durationMs; performance.now() < endMs; await sleep(CHURN_INTERVAL_MS)) {
    const name = `soak-${Math.floor(performance.now())}`
    await client.create(buildService(name))
    await client.create(buildEndpointSlice(name, [NODE]))
    await waitForObject(client, { path: SERVICES, name }, hasAddress, `${name} has an address`)
    live.push(name)
    const oldest = live.length > 3 ? live.shift() : undefined
    if (oldest) for (const object of [buildService(oldest), buildEndpointSlice(oldest, [])]) await client.delete(object)
  }
  for (const name of live) {
    for (const object of [buildService(name), buildEndpointSlice(name, [])]) await client.delete(object)
  }
}

/**
 * Removes the webhook certificate, as if it had expired, and waits until the webhook configuration has the new CA
 * bundle.
 */
async function rotateCertificate({ client }: ApiServer): Promise<void> {
  const old = getCaBundle(await client.get(`${WEBHOOK_CONFIGURATION.path}/${WEBHOOK_CONFIGURATION.name}`))
  const body = [{ op: 'remove', path: '/data' }]
  await client.request('PATCH', `${SECRETS}/metallb-webhook-cert`, { body, type: 'application/json-patch+json' })
  await waitForObject(
    client,
    WEBHOOK_CONFIGURATION,
    (object) => getCaBundle(object) !== old,
    'the CA bundle has changed',
  )
}

async function soak(server: ApiServer): Promise<readonly string[]> {
  const { client, kubeconfig, directory } = server
  await createNode(client, NODE, { address: ADDRESS })
  const helm = [ensureHelmBinary(), '--kubeconfig', kubeconfig, '--namespace', NAMESPACE]
  await run([...helm, 'install', 'metallb', CHART_DIRECTORY, '--create-namespace'])
  const manifest = join(directory, 'release.yaml')
  writeFileSync(manifest, await run([...helm, 'get', 'manifest', 'metallb']))
  await applyManifests(client, [
    buildPool('soak', '198.18.0.0/24'),
    buildMetallbObject('L2Advertisement', 'soak', {}),
    buildWebhookEndpointSlice(ADDRESS),
  ])
  const programs = [await startPod(server, 'controller'), await startPod(server, 'speaker')]
  await Promise.all(programs.map((program) => program.waitForLog('ready')))
  const failures: string[] = []
  for (let phase = 1; phase <= PHASES; phase++) {
    await churnServices(server, (seconds * 1000) / PHASES)
    await rotateCertificate(server)
    const text = await diffRelease(server, manifest)
    process.stdout.write(`after ${((seconds / PHASES) * phase).toFixed(0)} s: ${text || 'no difference'}\n`)
    if (text !== '') failures.push(text)
  }
  for (const program of programs) {
    const hasEnded = program.hasExited
    if ((await program.stop()) === 0 && !hasEnded) continue
    process.stdout.write(`${program.formatLogTail()}\n`)
    failures.push(program.formatLogTail())
  }
  return failures
}

const users = ['controller', 'speaker'].map((name) => createServiceAccountUser(`metallb-${name}`))
const server = await startApiServer({ users, audit: false })
try {
  if ((await soak(server)).length > 0) process.exitCode = 1
} finally {
  await server.stop()
}
