// SPDX-License-Identifier: Apache-2.0
/**
 * Installs the chart in a disposable cluster, and asserts that `doctor --probe` agrees with a client while two Services
 * work and while they are broken. The nodes must have the images of `make image`, and PATH must have kubectl and helm.
 *
 * node check-cluster.ts --context NAME --addresses RANGE [--ebpf] [--enforces-policies] [-- CLIENT_PREFIX...]
 *
 * RANGE has at least two unused IPv4 addresses in the nodes' network. The client is curl, which runs behind the command
 * prefix, such as `ip netns exec client`. With --ebpf, an inconclusive result agrees with any client.
 * --enforces-policies says that the cluster enforces NetworkPolicies.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import type { DoctorResponse } from '../../../src/diagnostics/run-doctor-checks.ts'
import { needsAttention } from '../../../src/findings/finding.ts'
import { isListedAsNotChecked } from '../../framework/lifecycle/doctor-oracle.ts'
import { waitUntil } from '../../framework/netns/poll.ts'
import { run } from '../../framework/netns/run-command.ts'

const ROOT = join(import.meta.dirname, '../../..')
const NAMESPACE = 'platform-test'
const TRAFFIC_POLICIES = ['Cluster', 'Local']
const SERVICES = TRAFFIC_POLICIES.map((policy) => policy.toLowerCase())
const [OPEN_PORT, CLOSED_PORT] = [8080, 8081]
/** Time between the client's first expected result and the start of `doctor`. */
const SETTLED_MS = 30_000
const POLLING = { timeoutMs: 180_000, intervalMs: 1000 }
/** The exit status with which `doctor` asks to be run again, and how often it is run at most. */
const [UNKNOWN_STATUS, MAX_DOCTOR_RUNS] = [2, 3]
const DENY_ALL = {
  apiVersion: 'networking.k8s.io/v1',
  kind: 'NetworkPolicy',
  metadata: { name: 'deny-all' },
  spec: { podSelector: {}, policyTypes: ['Ingress'] },
}

const { values: flags, positionals: clientPrefix } = parseArgs({
  allowPositionals: true,
  options: {
    context: { type: 'string' },
    addresses: { type: 'string' },
    ebpf: { type: 'boolean' },
    'enforces-policies': { type: 'boolean' },
  },
})
const context = flags.context ?? assert.fail('--context is missing; name a context of the kubeconfig')
const addresses = flags.addresses ?? assert.fail('--addresses is missing; name a range such as 192.0.2.240-192.0.2.250')

function runKubectl(args: readonly string[], input?: string): Promise<string> {
  return run(['kubectl', '--context', context, '--namespace', NAMESPACE, ...args], input)
}

async function applyObjects(items: readonly object[]): Promise<void> {
  await runKubectl(['apply', '-f', '-'], JSON.stringify({ apiVersion: 'v1', kind: 'List', items }))
}

/** The Pods run the Node of the controller's image, so that no other image is needed. */
async function installChartAndPods(): Promise<void> {
  const release = ['metallb', join(ROOT, 'deploy/helm/metallb'), '--namespace=metallb-system', '--create-namespace']
  await run(['helm', '--kube-context', context, 'install', ...release, '--wait', `--set=addresses={${addresses}}`])
  const path = 'jsonpath={.spec.template.spec.containers[0].image}'
  const image = await runKubectl(['get', 'deployment/metallb-controller', '--namespace=metallb-system', '-o', path])
  const server = `require('node:http').createServer((_, reply) => reply.end()).listen(${OPEN_PORT})`
  const container = { name: 'web', image, command: ['/usr/lib/metallb/node', '--eval', server] }
  const labels = { app: 'web' }
  const template = { metadata: { labels }, spec: { dnsPolicy: 'Default', containers: [container] } }
  const spec = { replicas: 2, selector: { matchLabels: labels }, template }
  await runKubectl(['create', 'namespace', NAMESPACE])
  await applyObjects([{ apiVersion: 'apps/v1', kind: 'Deployment', metadata: { name: 'web' }, spec }])
  await runKubectl(['rollout', 'status', 'deployment/web', `--timeout=${POLLING.timeoutMs}ms`])
}

async function applyServices(targetPort: number): Promise<void> {
  const spec = { type: 'LoadBalancer', selector: { app: 'web' }, ports: [{ port: 80, targetPort }] }
  await applyObjects(
    TRAFFIC_POLICIES.map((externalTrafficPolicy, at) => ({
      apiVersion: 'v1',
      kind: 'Service',
      metadata: { name: SERVICES[at] },
      spec: { ...spec, externalTrafficPolicy },
    })),
  )
}

/** Returns whether the client's request to each Service has the expected result. */
async function isClientResult(works: boolean): Promise<boolean> {
  const ips = await runKubectl(['get', 'services', '-o', 'jsonpath={.items[*].status.loadBalancer.ingress[0].ip}'])
  const results = ips.split(' ').map(async (ip) => {
    const curl = ['curl', '--silent', '--fail', '--noproxy', '*', '--max-time', '3', `http://${ip}/`]
    return (await run([...clientPrefix, ...curl]).catch(() => null)) !== null
  })
  return (await Promise.all(results)).filter((result) => result === works).length === SERVICES.length
}

function runDoctor(): Readonly<{ status: number | null; response: DoctorResponse }> {
  for (let count = 1; ; count++) {
    const args = ['doctor', '--probe', '--context', context, '--output=json']
    const { status, stdout, stderr } = spawnSync(join(ROOT, 'bin/kubectl-metallb'), args, { encoding: 'utf8' })
    assert.ok(stdout.startsWith('{'), `doctor printed no report: ${stderr}`)
    if (status !== UNKNOWN_STATUS || count === MAX_DOCTOR_RUNS) return { status, response: JSON.parse(stdout) }
  }
}

/** Waits until the client gets the expected result, and asserts that `doctor` says the same about each Service. */
async function assertAgreement(state: string, works: boolean): Promise<void> {
  const expectation = `with ${state}, the client ${works ? 'reaches both Services' : 'reaches neither Service'}`
  await waitUntil(() => isClientResult(works), expectation, POLLING)
  await sleep(SETTLED_MS)
  const { status, response } = runDoctor()
  assert.ok(await isClientResult(works), `it no longer holds that ${expectation}`)
  const report = JSON.stringify(response, null, 2)
  const notChecked = response.checks.flatMap((check) => check.notChecked)
  const probes = response.checks.find(({ group }) => group === 'data path')
  // A failure of a Local Service is only a warning, because a filter may reject the nodes and still admit clients.
  const problems = response.findings.filter(needsAttention)
  const healthyStatus = flags.ebpf === true && probes?.inconclusive ? UNKNOWN_STATUS : 0
  for (const service of SERVICES.map((name) => `${NAMESPACE}/${name}`)) {
    const isUnchecked = isListedAsNotChecked(service, notChecked)
    const isExcused = flags.ebpf === true && isUnchecked
    const isVerified = probes?.verified !== undefined && probes.result !== 'failed' && !isUnchecked
    const isReported = status === 1 && problems.some(({ concerns }) => concerns?.includes(`Service ${service}`))
    const agrees = works
      ? status === healthyStatus && (isVerified || isExcused)
      : isReported || (isExcused && status !== 0)
    assert.ok(agrees, `${expectation}, but doctor exits with ${status} and disagrees about ${service}:\n${report}`)
  }
  const codes = response.findings.map(({ code }) => code).join(', ') || 'nothing'
  process.stdout.write(`ok: ${expectation}; doctor exits with ${status} and finds ${codes}\n`)
}

await installChartAndPods()
await applyServices(OPEN_PORT)
await assertAgreement('a new installation', true)
await applyServices(CLOSED_PORT)
await assertAgreement('a wrong targetPort', false)
await applyServices(OPEN_PORT)
await assertAgreement('a corrected targetPort', true)
await applyObjects([DENY_ALL])
await assertAgreement('a NetworkPolicy that denies all', flags['enforces-policies'] !== true)
