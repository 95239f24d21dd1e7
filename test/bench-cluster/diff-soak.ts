// SPDX-License-Identifier: Apache-2.0
/**
 * Soak test for configuration drift, part of `make soak`. Runs a Helm release for an hour (SOAK_SECONDS) while Services
 * are created and deleted and the webhook certificates are rotated. Exits with status 1 if `kubectl diff --server-side`
 * then shows a difference, which tools such as Argo CD would report or revert forever.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { type ApiServer, startApiServer } from '../../lab/cluster/api-server.ts'
import { apply } from '../../lab/cluster/apply.ts'
import { NAMESPACE, serviceAccount } from '../../lab/cluster/credentials.ts'
import { fieldAt } from '../../lab/cluster/field.ts'
import { createNode, endpointSlice, metallb, pool, service } from '../../lab/cluster/objects.ts'
import { observed } from '../../lab/cluster/observe.ts'
import { webhookEndpoint } from '../../lab/cluster/pod.ts'
import { ClusterProgram } from '../../lab/cluster/program.ts'
import { scratchDirectory } from '../../lab/cluster/scratch.ts'
import { run } from '../../lab/command.ts'
import { CHART, helmProgram } from '../../tools/chart.ts'

const NODE = 'node-1'
/** Address of the only interface in the benchmark's network namespace. */
const ADDRESS = '192.168.1.11'
const SERVICES = '/api/v1/namespaces/default/services'
const SECRETS = `/api/v1/namespaces/${NAMESPACE}/secrets`
const CONFIGURATION = {
  path: '/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations',
  name: 'metallb-webhook-configuration',
}
const PACE_MS = 5000
const STRETCHES = 4
const OWN = { controller: ['deployments', 7472], speaker: ['daemonsets', 7473] } as const

const seconds = Number(process.env['SOAK_SECONDS'] ?? 3600)

/** The fields of a Deployment or DaemonSet that this test reads. */
type Workload = Readonly<{ spec: { template: { metadata: { labels: Record<string, string> }; spec: PodSpec } } }>
type PodSpec = Readonly<{ containers: readonly Container[] }>
type Container = Readonly<{ args: readonly string[]; env: readonly Variable[] }>
type Variable = Readonly<{ name: string; value?: string; valueFrom?: { fieldRef: { fieldPath: string } } }>

/**
 * Starts the single Pod of a workload of the release as a local process, using the arguments and environment of its Pod
 * template.
 */
async function startPod(server: ApiServer, program: keyof typeof OWN): Promise<ClusterProgram> {
  const { client, kubectl, kubeconfig } = server
  const [kind, port] = OWN[program]
  const name = `metallb-${program}`
  const get = [kubectl, '--kubeconfig', kubeconfig, '--namespace', NAMESPACE, 'get', kind, name, '--output', 'json']
  const { template }: Workload['spec'] = JSON.parse(await run(get)).spec
  const { labels } = template.metadata
  const spec = { nodeName: NODE, serviceAccountName: name, containers: [{ name: program, image: 'none' }] }
  const pod = { apiVersion: 'v1', kind: 'Pod', metadata: { name: program, namespace: NAMESPACE, labels }, spec }
  await client.create(pod)
  await client.patchStatus(pod, { phase: 'Running', podIP: ADDRESS, podIPs: [{ ip: ADDRESS }] })
  const fields: Record<string, string> = {
    'metadata.name': program,
    'metadata.namespace': NAMESPACE,
    'spec.nodeName': NODE,
    'status.podIP': ADDRESS,
  }
  const { args = [], env = [] } = template.spec.containers[0] ?? {}
  const valueOf = ({ value, valueFrom }: Variable) => value ?? fields[valueFrom?.fieldRef.fieldPath ?? ''] ?? ''
  const variables = Object.fromEntries(env.map((variable) => [variable.name, valueOf(variable)]))
  const flags = ['--kubeconfig', server.kubeconfigFor(name), '--run-dir', scratchDirectory(program)]
  // Both Pods share one network namespace.
  const ports = ['--port', String(port), '--health-probe-port', String(port + 10_000)]
  const noKey = { METALLB_ML_SECRET_KEY_PATH: '' } // No kubelet mounts the memberlist Secret.
  return new ClusterProgram([program, ...args, ...flags, ...ports], { env: { ...variables, ...noKey } })
}

/** Returns what reapplying the release would change, or '' if nothing would change. */
async function difference({ kubectl, kubeconfig }: ApiServer, manifest: string): Promise<string> {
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

const hasAddress = (object: unknown) => fieldAt(object, 'status', 'loadBalancer', 'ingress', 0, 'ip') !== undefined
const authority = (object: unknown) => fieldAt(object, 'webhooks', 0, 'clientConfig', 'caBundle')

/** Creates and deletes one Service every few seconds for `durationMs`. */
async function work({ client }: ApiServer, durationMs: number): Promise<void> {
  const live: string[] = []
  for (const endMs = performance.now() + durationMs; performance.now() < endMs; await sleep(PACE_MS)) {
    const name = `soak-${Math.floor(performance.now())}`
    await client.create(service(name))
    await client.create(endpointSlice(name, [NODE]))
    await observed(client, { path: SERVICES, name }, hasAddress, `${name} has an address`)
    live.push(name)
    const oldest = live.length > 3 ? live.shift() : undefined
    if (oldest) for (const object of [service(oldest), endpointSlice(oldest, [])]) await client.delete(object)
  }
  for (const name of live) for (const object of [service(name), endpointSlice(name, [])]) await client.delete(object)
}

/**
 * Removes the webhook certificate, as if it had expired, and waits until the webhook configuration has the new CA
 * bundle.
 */
async function renew({ client }: ApiServer): Promise<void> {
  const old = authority(await client.get(`${CONFIGURATION.path}/${CONFIGURATION.name}`))
  const body = [{ op: 'remove', path: '/data' }]
  await client.request('PATCH', `${SECRETS}/metallb-webhook-cert`, { body, type: 'application/json-patch+json' })
  await observed(client, CONFIGURATION, (one) => authority(one) !== old, 'the CA bundle has changed')
}

async function soak(server: ApiServer): Promise<readonly string[]> {
  const { client, kubeconfig, directory } = server
  await createNode(client, NODE, { address: ADDRESS })
  const helm = [helmProgram(), '--kubeconfig', kubeconfig, '--namespace', NAMESPACE]
  await run([...helm, 'install', 'metallb', CHART, '--create-namespace'])
  const manifest = join(directory, 'release.yaml')
  writeFileSync(manifest, await run([...helm, 'get', 'manifest', 'metallb']))
  await apply(client, [pool('soak', '198.18.0.0/24'), metallb('L2Advertisement', 'soak', {}), webhookEndpoint(ADDRESS)])
  const programs = [await startPod(server, 'controller'), await startPod(server, 'speaker')]
  await Promise.all(programs.map((program) => program.said('ready')))
  const found: string[] = []
  for (let stretch = 1; stretch <= STRETCHES; stretch++) {
    await work(server, (seconds * 1000) / STRETCHES)
    await renew(server)
    const text = await difference(server, manifest)
    process.stdout.write(`after ${((seconds / STRETCHES) * stretch).toFixed(0)} s: ${text || 'no difference'}\n`)
    if (text !== '') found.push(text)
  }
  for (const program of programs) {
    const hasEnded = program.hasEnded
    if ((await program.stop()) === 0 && !hasEnded) continue
    process.stdout.write(`${program.lastWords()}\n`)
    found.push(program.lastWords())
  }
  return found
}

const users = ['controller', 'speaker'].map((name) => serviceAccount(`metallb-${name}`))
// There is no kube-proxy, so the API server calls the webhooks directly at the Service's endpoint.
const server = await startApiServer({ users, flags: { 'enable-aggregator-routing': 'true' }, audit: false })
try {
  if ((await soak(server)).length > 0) process.exitCode = 1
} finally {
  await server.stop()
}
