// SPDX-License-Identifier: Apache-2.0
/**
 * Samples `status` and `doctor` through an upgrade, a drain with a reboot, and a scale to 0 and back. The cluster has
 * Services on Layer 2 and BGP, and connection forwarding is on.
 */
import '../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { getNestedField, getNestedList, getNestedString } from '../../src/lib/unstructured.ts'
import { CHART_DIRECTORY } from '../../tools/generate/render-chart.ts'
import { runKubectl } from '../framework/apiserver/kubectl.ts'
import { applyYaml, METALLB_NAMESPACE_ARGS } from '../framework/cluster/e2e-fixture.ts'
import {
  type ConnectionForwardingFixture,
  createConnectionForwardingFixture,
  runHelm,
} from '../framework/connections/connections-fixture.ts'
import { pollUntil } from '../framework/netns/poll.ts'
import { DiagnosticsSampler, describeAlarms, runPlugin } from './healthy-cluster-sampler.ts'

const STEP_TIMEOUT_MS = 90_000
const NODE = 'node-2'

const NEW_SERVICE = `
apiVersion: v1
kind: Service
metadata: { name: new, namespace: default, annotations: { metallb.io/address-pool: lan } }
spec: { type: LoadBalancer, selector: { app: echo }, ports: [{ port: 80, targetPort: 8080 }] }
`

type SampledCluster = Readonly<{ fixture: ConnectionForwardingFixture; sampler: DiagnosticsSampler }>

test('status and doctor exit with 0 in every second of an upgrade, a reboot of a drained node and a scale to 0', async (t) => {
  const fixture = await createConnectionForwardingFixture()
  await waitUntilHealthy(fixture)
  const sampler = new DiagnosticsSampler(fixture.server.kubeconfig)
  const failures: string[] = []
  try {
    for (const step of [upgrade, rebootDrainedNode, scaleToZeroAndBack]) await step({ fixture, sampler })
  } catch (error) {
    // The alarms so far usually explain why a step did not finish, so they are reported together.
    failures.push(`a step failed: ${error instanceof Error ? error.stack : String(error)}`)
  }
  await sampler.stop()
  for (const line of sampler.describePhases()) t.diagnostic(line)
  failures.push(...sampler.listAlarms())
  assert.equal(failures.length, 0, failures.join('\n'))
})

async function waitUntilHealthy(fixture: ConnectionForwardingFixture): Promise<void> {
  await runKubectl(fixture, 'rollout', 'status', 'deployment/echo', '--timeout=90s')
  let output = ''
  const isHealthy = async () => {
    const result = await runPlugin(fixture.server.kubeconfig, ['status', '-o', 'json'])
    output = [...describeAlarms(result), result.stdout].join('\n')
    return (result.status === 0 && isFullyServing(JSON.parse(result.stdout))) || undefined
  }
  await pollUntil(isHealthy, () => `the new cluster is not healthy: ${output}`, STEP_TIMEOUT_MS)
}

/** Replaces all speakers and all controllers. */
async function upgrade(cluster: SampledCluster): Promise<void> {
  const { fixture, sampler } = cluster
  sampler.beginPhase('upgrade')
  const values = 'speaker.logLevel=warn,controller.logLevel=warn'
  await runHelm(fixture, 'upgrade', 'metallb', CHART_DIRECTORY, '--reuse-values', '--set', values)
  for (const workload of ['deployment/metallb-controller', 'daemonset/metallb-speaker']) {
    await runKubectl(fixture, 'rollout', 'status', workload, ...METALLB_NAMESPACE_ARGS, '--timeout=150s')
  }
  await waitForStatus(cluster, 'the upgraded cluster serves', isFullyServing)
}

/** Follows docs/guides/maintenance.md, and keeps the node off until Kubernetes has noticed. */
async function rebootDrainedNode(cluster: SampledCluster): Promise<void> {
  const { fixture, sampler } = cluster
  const node = fixture.nodes.find(({ name }) => name === NODE) ?? assert.fail(`there is no ${NODE}`)
  const runCommand = async (...args: readonly string[]) => {
    const { status, stdout, stderr } = await runPlugin(fixture.server.kubeconfig, args)
    assert.equal(status, 0, `${args.join(' ')}: ${stdout}${stderr}`)
  }
  sampler.beginPhase('drain')
  await runCommand('drain', NODE, '--reason', 'new kernel')
  await runKubectl(fixture, 'drain', NODE, '--ignore-daemonsets', '--grace-period=5', '--timeout=90s')
  // The node must be reported as down for its own sake, and not because its speaker has just been upgraded.
  await waitForStatus(cluster, 'the grace periods have ended', hasNoMaintenance)

  sampler.beginPhase('node off')
  await node.powerOff()
  await waitForStatus(cluster, `${NODE} is lost`, (status) => getNestedField(findNode(status), 'ready') === false)
  assert.equal(getNestedField(findNode(sampler.latestStatus), 'maintenance'), 'down')
  await sleep(5000)

  sampler.beginPhase('node boots')
  await node.powerOn()
  await runKubectl(fixture, 'wait', `node/${NODE}`, '--for=condition=Ready', '--timeout=90s')
  await waitForStatus(cluster, 'its speaker runs', (status) => isSpeakerRunning(findNode(status)))

  sampler.beginPhase('uncordon and undrain')
  await runKubectl(fixture, 'uncordon', NODE)
  await sleep(3000)
  await runCommand('undrain', NODE)
  await waitForStatus(cluster, `${NODE} is back`, isFullyServing)
}

async function scaleToZeroAndBack(cluster: SampledCluster): Promise<void> {
  const { fixture, sampler } = cluster
  sampler.beginPhase('scale to 0')
  await runKubectl(fixture, 'scale', 'deployment/echo', '--replicas=0')
  await waitForStatus(cluster, 'all Services are idle', (status) => areAllServicesIn(status, 'ScaledToZero'))

  sampler.beginPhase('scale up and new Service')
  await runKubectl(fixture, 'scale', 'deployment/echo', '--replicas=4')
  await runKubectl(fixture, 'rollout', 'status', 'deployment/echo', '--timeout=90s')
  await applyYaml(fixture, NEW_SERVICE)
  // An alarm that a grace period has only postponed would appear once that period ends.
  await waitForStatus(cluster, 'the cluster has settled', isSettled)
  await sleep(5000)
}

async function waitForStatus(
  { sampler }: SampledCluster,
  what: string,
  holds: (status: unknown) => boolean,
): Promise<void> {
  await pollUntil(
    () => (Boolean(sampler.latestStatus) && holds(sampler.latestStatus)) || undefined,
    () => `expected that ${what}, but status is ${JSON.stringify(sampler.latestStatus)}`,
    STEP_TIMEOUT_MS,
  )
}

function findNode(status: unknown): unknown {
  return getNestedList(status, 'nodes').find((node) => getNestedString(node, 'name') === NODE)
}

function isSpeakerRunning(node: unknown): boolean {
  return getNestedField(node, 'speaker') === true && getNestedField(node, 'maintenance') !== 'down'
}

function hasNoMaintenance(status: unknown): boolean {
  return getNestedList(status, 'nodes').every((node) => getNestedField(node, 'maintenance') === undefined)
}

function areAllServicesIn(status: unknown, state: string): boolean {
  const services = getNestedList(status, 'services')
  return services.length > 0 && services.every((service) => getNestedString(service, 'state') === state)
}

function isFullyServing(status: unknown): boolean {
  const established = getNestedList(status, 'sessions').filter((row) => getNestedString(row, 'state') === 'Established')
  return established.length === 3 && areAllServicesIn(status, 'Announced')
}

function isSettled(status: unknown): boolean {
  return getNestedList(status, 'services').length === 5 && isFullyServing(status) && hasNoMaintenance(status)
}
