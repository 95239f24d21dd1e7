// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the commands of docs/guides/replace-ingress-nginx.md while a client opens 100 connections per second through
 * kube-proxy.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { runKubectl } from '../framework/apiserver/kubectl.ts'
import type { E2eCluster } from '../framework/cluster/e2e-cluster.ts'
import { applyYaml, E2E_TIMEOUT_MS, METALLB_NAMESPACE_ARGS } from '../framework/cluster/e2e-fixture.ts'
import { mention } from '../framework/mention.ts'
import { pollUntil } from '../framework/netns/poll.ts'
import { SEARCH_PATH } from '../framework/netns/run-command.ts'
import { formatTrafficStats, type TrafficStats } from '../framework/netns/traffic-generator.ts'
import { startTraffic } from '../framework/take-over/take-over-fixture.ts'

const ROOT = join(import.meta.dirname, '../..')
const GUIDE = readFileSync(join(ROOT, 'docs/guides/replace-ingress-nginx.md'), 'utf8')
/** Longest acceptable outage: kube-proxy's minimum sync period plus one second. */
const MAX_OUTAGE_MS = 2000
/** Replaces the guide's address, which another test uses. */
const ADDRESS = '192.168.1.245'
const RESERVATION = `apiVersion: ipam.metallb.io/v1alpha1
kind: AddressReservation
metadata: {name: front-door, namespace: metallb-system}
spec: {addresses: [192.168.1.250], namespaces: [edge]}
`

const listCodeBlocks = (language: string) =>
  Array.from(GUIDE.matchAll(new RegExp(`^\`{3}${language}\n([^]*?)^\`{3}`, 'gm')), ([, text = '']) => text)

/** Deploys a Service with one Pod that responds with its name. */
async function deployWebServer(fixture: E2eCluster, namespace: string, name: string): Promise<void> {
  const web = readFileSync(join(ROOT, 'demo/cluster/manifests/web.yaml'), 'utf8')
  const manifest = web
    .replaceAll('namespace: default', `namespace: ${namespace}`)
    .replaceAll(/^ {2}name: web$/gm, `  name: ${name}`)
  await runKubectl(fixture, 'create', 'namespace', namespace)
  await applyYaml(
    fixture,
    manifest.replace('replicas: 3', 'replicas: 1') + (namespace === 'edge' ? '' : `  loadBalancerIP: ${ADDRESS}\n`),
  )
}

/**
 * Runs the whole guide to replacing ingress-nginx on a cluster that has the pool lan, and then removes its Services
 * and reservations.
 */
export async function runReplaceIngressGuide(fixture: E2eCluster): Promise<void> {
  const waitForResponseFrom = async (address: string, pod: string) => {
    const isServedByPod = async () =>
      JSON.stringify(await fixture.client.fetch(`http://${address}/`, 1000)).includes(pod) || undefined
    await pollUntil(isServedByPod, () => `expected ${pod} to respond at ${address}`, E2E_TIMEOUT_MS)
  }
  const runCommands = async (commands = '') => {
    const script = `set -e\ncd ${fixture.directory}\n${commands.replaceAll('192.168.1.240', ADDRESS)}`
    const { kubectl, kubeconfig } = fixture.server
    const env = [
      `PATH=${ROOT}/bin:${dirname(kubectl)}:${SEARCH_PATH}`,
      `KUBECONFIG=${kubeconfig}`,
      `KUBECACHEDIR=${fixture.directory}/kubectl-cache`,
    ]
    return await fixture.client.run(['env', ...env, 'timeout', `${E2E_TIMEOUT_MS / 1000}`, 'bash', '-c', script])
  }
  const getGatewayAddress = () =>
    runKubectl(
      fixture,
      '-n',
      'edge',
      'get',
      'service',
      'gateway',
      '-o',
      'jsonpath={.status.loadBalancer.ingress[0].ip}',
    )
  await deployWebServer(fixture, 'ingress-nginx', 'ingress-nginx-controller')
  await deployWebServer(fixture, 'edge', 'gateway')
  await waitForResponseFrom(ADDRESS, 'ingress-nginx-controller-')
  await waitForResponseFrom(await getGatewayAddress(), 'gateway-')

  const [inspect, attempt, preview, move, back, end, ...others] = listCodeBlocks('sh')
  assert.deepEqual(others, [])
  assert.match(await runCommands(inspect), mention('Service', `has ${ADDRESS}`))
  assert.match(await runCommands(attempt?.replace('192.168.1.241', await getGatewayAddress())), /gateway-/)
  // The old Service requests the address and will stay pending, so simulate exits with status 1.
  const previewed = await runCommands(`${preview?.trimEnd()} || [ $? = 1 ]`)
  process.stdout.write(previewed)
  assert.match(previewed, new RegExp(`edge/gateway .*${ADDRESS}`))
  assert.notEqual(await getGatewayAddress(), ADDRESS)
  const requests = await startTraffic(fixture, `http://${ADDRESS}/`)
  let stats: TrafficStats
  try {
    for (const [commands, pod] of [
      [move, 'gateway-'],
      [back, 'ingress-nginx-controller-'],
      [move, 'gateway-'],
    ] as const) {
      assert.match(await runCommands(commands), mention(`${ADDRESS} moved from`))
      await waitForResponseFrom(ADDRESS, pod)
    }
    assert.match(await runCommands(end), /^ip-192-168-1-245-moved .* InUse +edge\/gateway /m)
  } finally {
    stats = await requests.stop()
  }
  process.stdout.write(`three moves: ${formatTrafficStats(stats)}, longest outage ${stats.maxGapMs} ms\n`)
  assert.ok(stats.maxGapMs <= MAX_OUTAGE_MS, `no response for ${stats.maxGapMs} ms`)
  await waitForResponseFrom(ADDRESS, 'gateway-')

  await applyYaml(fixture, RESERVATION)
  await runKubectl(fixture, '-n', 'edge', 'create', 'service', 'loadbalancer', 'door', '--tcp=80')
  await runKubectl(fixture, '-n', 'edge', 'annotate', 'service', 'door', 'ipam.metallb.io/reservation=front-door')
  await runKubectl(
    fixture,
    '-n',
    'edge',
    'wait',
    'service/door',
    '--for=jsonpath={.status.loadBalancer.ingress[0].ip}=192.168.1.250',
  )
  await assert.rejects(applyYaml(fixture, RESERVATION.replace('1.250', '1.250/32')), mention('not an IP'))
  await runKubectl(fixture, 'delete', 'services,deployments', '--all', '-n', 'edge')
  await runKubectl(fixture, 'delete', 'addressreservations', '--all', ...METALLB_NAMESPACE_ARGS)
}
