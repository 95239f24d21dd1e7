// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the commands of docs/guides/replace-ingress-nginx.md while a client opens 100 connections per second through
 * kube-proxy.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { until } from '../../lab/wait.ts'
import { kubectl, PATIENCE_MS, type Scene } from '../../lab/whole-cluster/scene.ts'
import { applyText, SYSTEM } from './guide-cluster.ts'
import { runScript } from './guide-scripts.ts'
import { Requests } from './requests.ts'

const ROOT = join(import.meta.dirname, '../..')
const GUIDE = readFileSync(join(ROOT, 'docs/guides/replace-ingress-nginx.md'), 'utf8')
/** Longest acceptable outage: kube-proxy's minimum sync period plus one second. */
const MOST_OUTAGE_MS = 2000
/** Replaces the guide's address, which another test uses. */
const ADDRESS = '192.168.1.245'

const blocks = (language: string) =>
  Array.from(GUIDE.matchAll(new RegExp(`^\`{3}${language}\n([^]*?)^\`{3}`, 'gm')), ([, text = '']) => text)

/** Deploys a Service with one Pod that responds with its name. */
async function serve(scene: Scene, namespace: string, name: string): Promise<void> {
  const web = readFileSync(join(ROOT, 'lab/whole-cluster/manifests/web.yaml'), 'utf8')
  const own = web
    .replaceAll('namespace: default', `namespace: ${namespace}`)
    .replaceAll(/^ {2}name: web$/gm, `  name: ${name}`)
  await kubectl(scene, 'create', 'namespace', namespace)
  await applyText(
    scene,
    own.replace('replicas: 3', 'replicas: 1') + (namespace === 'edge' ? '' : `  loadBalancerIP: ${ADDRESS}\n`),
  )
}

/**
 * Runs the whole guide to replacing ingress-nginx on a cluster that has the first pool, and then removes its Services
 * and reservations.
 */
export async function replaceIngress(scene: Scene): Promise<void> {
  const answerOf = async (address: string, pod: string) => {
    const ask = async () =>
      JSON.stringify(await scene.client.fetch(`http://${address}/`, 1000)).includes(pod) || undefined
    await until(ask, () => `expected ${pod} to respond at ${address}`, PATIENCE_MS)
  }
  const type = async (commands = '') => {
    const script = `set -e\ncd ${scene.directory}\n${commands.replaceAll('192.168.1.240', ADDRESS)}`
    const { status, stdout, stderr } = await runScript(scene, script, join(ROOT, 'bin'))
    assert.equal(status, 0, `${commands}${stdout}${stderr}`)
    return stdout
  }
  const addressOfGateway = () =>
    kubectl(scene, '-n', 'edge', 'get', 'service', 'gateway', '-o', 'jsonpath={.status.loadBalancer.ingress[0].ip}')
  await serve(scene, 'ingress-nginx', 'ingress-nginx-controller')
  await serve(scene, 'edge', 'gateway')
  await answerOf(ADDRESS, 'ingress-nginx-controller-')
  await answerOf(await addressOfGateway(), 'gateway-')

  const [look, attempt, preview, move, back, end, ...others] = blocks('sh')
  assert.deepEqual(others, [])
  assert.match(await type(look), new RegExp(`it has ${ADDRESS} `))
  assert.match(await type(attempt?.replace('192.168.1.241', await addressOfGateway())), /gateway-/)
  // The old Service requests the address and will stay pending, so simulate exits with status 1.
  const previewed = await type(`${preview?.trimEnd()} || [ $? = 1 ]`)
  process.stdout.write(previewed)
  assert.match(previewed, new RegExp(`edge/gateway .*${ADDRESS}`))
  assert.notEqual(await addressOfGateway(), ADDRESS)
  const requests = new Requests(scene.client, `http://${ADDRESS}/`)
  try {
    for (const [commands, pod] of [
      [move, 'gateway-'],
      [back, 'ingress-nginx-controller-'],
      [move, 'gateway-'],
    ] as const) {
      assert.match(await type(commands), new RegExp(`^${ADDRESS} moved from `))
      await answerOf(ADDRESS, pod)
    }
    assert.match(await type(end), /^ip-192-168-1-245-moved .* InUse +edge\/gateway /m)
    assert.ok(requests.outageMs <= MOST_OUTAGE_MS, requests.describe())
  } finally {
    process.stdout.write(`three moves: ${requests.describe()}\n`)
    await requests.stop()
  }
  await answerOf(ADDRESS, 'gateway-')

  await applyText(scene, blocks('yaml').join())
  await kubectl(scene, '-n', 'edge', 'create', 'service', 'loadbalancer', 'door', '--tcp=80')
  await kubectl(
    scene,
    '-n',
    'edge',
    'annotate',
    'service',
    'door',
    /`(ipam\S+): (\S+)`/.exec(GUIDE)?.slice(1).join('=') ?? '',
  )
  await kubectl(
    scene,
    '-n',
    'edge',
    'wait',
    'service/door',
    '--for=jsonpath={.status.loadBalancer.ingress[0].ip}=192.168.1.250',
  )
  await assert.rejects(applyText(scene, blocks('yaml').join().replace('1.250', '1.250/32')), /is no IP address/)
  await kubectl(scene, 'delete', 'services,deployments', '--all', '-n', 'edge')
  await kubectl(scene, 'delete', 'addressreservations', '--all', ...SYSTEM)
}
