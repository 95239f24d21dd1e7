// SPDX-License-Identifier: Apache-2.0
/**
 * Tests a Helm release of the chart from installation to uninstallation. Each test builds on the state that the
 * previous one left.
 */
import assert from 'node:assert/strict'
import { dirname, join } from 'node:path'
import { before, test } from 'node:test'
import { fieldAt } from '../../lab/cluster/field.ts'
import { run } from '../../lab/command.ts'
import { sandboxDirectory, settleIn } from '../../lab/sandbox.ts'
import { until } from '../../lab/wait.ts'
import {
  addressOf,
  announcerOf,
  answererOf,
  applyFile,
  kubectl,
  PATIENCE_MS,
  ready,
  type Scene,
  seen,
  untilAccepted,
} from '../../lab/whole-cluster/scene.ts'
import { Visitor } from '../../lab/whole-cluster/visitor.ts'
import { buildWholeCluster } from '../../lab/whole-cluster/whole-cluster.ts'
import { CHART, helmProgram } from '../../tools/chart.ts'
import { guide } from '../cluster/guide-text.ts'
import { applyText, fileOf, SYSTEM } from './guide-cluster.ts'
import { CLIENT, CLIENT_ROUTES, runScript, startClientRouter } from './guide-scripts.ts'
import { replaceIngress } from './replace-ingress.ts'

const PLUGIN = join(import.meta.dirname, '../../bin/kubectl-metallb')
const CONFIGURATIONS = '/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations'
/** Time limit from `helm install` to the first ARP reply for an address. */
const INSTALLED_MS = 20_000
/** The values of guide block 0.2 (../cluster/guide-text.ts), with the port that its Prometheus scrapes. */
const AS_IN_GUIDES = 'speaker.frr.enabled=true,prometheus.scrapeAnnotations=true,prometheus.metricsPort=7472'
const SERVICE = `
apiVersion: v1
kind: Service
metadata: {name: shop, namespace: default}
spec: {type: LoadBalancer, ports: [{port: 80}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: shop-1, namespace: default, labels: {kubernetes.io/service-name: shop}}
addressType: IPv4
ports: [{port: 80}]
endpoints: [{addresses: [192.168.1.100], conditions: {ready: true}}]
`

let scene: Scene
/** Path of an earlier release of the chart, which is the same chart with a lower version. */
let previous: string
before(async () => {
  const directory = sandboxDirectory()
  assert(directory, 'this file must be run by chart.long.test.ts, in a sandbox')
  await settleIn()
  process.channel?.unref() // The IPC channel to the launcher must not keep this process alive.
  const cluster = await buildWholeCluster(directory, (line) => process.stdout.write(`${line}\n`))
  scene = { ...cluster, visitor: new Visitor(cluster.client) }
  await run([helmProgram(), 'package', CHART, '--version', '0.0.9', '--destination', directory])
  previous = join(directory, 'metallb-0.0.9.tgz')
})

async function helm(...args: readonly string[]): Promise<string> {
  return await run([helmProgram(), '--kubeconfig', scene.server.kubeconfig, ...SYSTEM, ...args])
}

/** Returns the `kubectl diff` between the release's manifest and the live objects. */
async function difference(): Promise<string> {
  const manifest = fileOf(scene, await helm('get', 'manifest', 'metallb'))
  return await kubectl(scene, 'diff', '--server-side', '-f', manifest)
}

test('a pool applied during helm install gets its first address announced within 20 s', async () => {
  await applyText(scene, SERVICE)
  const mark = scene.neighbors.mark()
  const startMs = performance.now()
  const installing = helm('install', 'metallb', previous, '--create-namespace', '--wait', '--set', AS_IN_GUIDES)
  await untilAccepted(() => applyFile(scene, 'pool.yaml'))
  const address = await addressOf(scene, 'shop')
  await announcerOf(scene, address, mark) // No node would receive an ARP request before this.
  await answererOf(scene, address)
  const tookMs = performance.now() - startMs
  process.stdout.write(`answered after ${Math.round(tookMs)} ms\n`)
  await installing
  assert.ok(tookMs < INSTALLED_MS)
})

test('the chart grants all RBAC permissions that its components need', async () => {
  const logs = await kubectl(scene, 'logs', ...SYSTEM, '--selector=app=metallb', '--tail=-1', '--max-log-requests=9')
  assert.match(logs, /"msg":"leading"/)
  assert.doesNotMatch(logs, /forbidden/i)
})

test('helm test reaches a controller', async () => {
  assert.match(await helm('test', 'metallb'), /Phase: +Succeeded/)
})

/** Runs `kubectl metallb` and returns its output. */
async function plugin(...args: readonly string[]): Promise<string> {
  const { kubectl: program, kubeconfig } = scene.server
  const env = ['env', `PATH=${dirname(program)}:${process.env['PATH']}`, `KUBECONFIG=${kubeconfig}`]
  return await run([...env, PLUGIN, ...args])
}

test('kubectl metallb status and explain query the leading controller', async () => {
  const status = await plugin('status')
  process.stdout.write(status)
  assert.match(status, /, led by metallb-controller-\S+, /)
  assert.match(status, /^SERVICES +1 announced$/m)
  assert.match(status, /^NODES +3 of 3 can announce$/m)
  const why = await plugin('explain', 'service', 'default/shop')
  process.stdout.write(why)
  assert.match(why, /^service default\/shop: it has \S+ from pool first-pool, announced by\snode-\d/)
})

test('kubectl diff shows no drift from the release, even after the webhook certificate is regenerated', async () => {
  assert.equal(await difference(), '')
  const place = { path: CONFIGURATIONS, name: 'metallb-webhook-configuration' }
  const old = authority(await scene.server.client.get(`${place.path}/${place.name}`))
  const empty = '[{"op": "remove", "path": "/data"}]'
  await kubectl(scene, 'patch', 'secret', 'metallb-webhook-cert', ...SYSTEM, '--type=json', '--patch', empty)
  await seen(scene, place, (object) => authority(object) !== old, 'the webhook has a new CA bundle')
  assert.equal(await difference(), '')
})

function authority(configuration: unknown): unknown {
  return fieldAt(configuration, 'webhooks', 0, 'clientConfig', 'caBundle')
}

test('helm upgrade and helm rollback keep the pool and the address', async () => {
  const values = 'controller.logLevel=debug,fleet.enabled=true,fleet.cluster=a'
  await helm('upgrade', 'metallb', CHART, '--wait', '--reset-then-reuse-values', '--set', values)
  await pooled()
  assert.match(await plugin('fleet', 'status'), /^As cluster a sees it, .+\n\nSERVICES +none: create a GlobalService\n/)
  await helm('rollback', 'metallb', '1', '--wait')
  await pooled()
  assert.match(await helm('list'), /metallb-0\.0\.9/)
})

test('docs/guides/replace-ingress-nginx.md moves the address to the new Service and back under traffic', () =>
  replaceIngress(scene))

test('helm uninstall keeps the pool and the address, and a new installation with a guide’s values adopts them', async () => {
  await helm('uninstall', 'metallb', '--wait')
  await pooled()
  await kubectl(scene, 'label', 'nodes', '--all', 'node-role.kubernetes.io/worker=true')
  await kubectl(scene, 'label', 'nodes', '--all', 'node-role.kubernetes.io/control-plane=true')
  const said = await helm('install', 'metallb', CHART, '--values', fileOf(scene, guide('4.3-values.yaml')), '--wait')
  assert.match(said, /serviceMonitor has no effect now: there is no Prometheus operator/)
  await ready(scene, 'deployments', 'metallb-controller', 2)
  await ready(scene, 'daemonsets', 'metallb-speaker', 3)
  await pooled()
  await answererOf(scene, await addressOf(scene, 'shop'))
})

test('4.17: the diagnostics script finds each object by name, an established BGP session, and no listener on port 179', async () => {
  const nodes = scene.nodes.map(({ host }) => host.plan.address)
  const router = await startClientRouter(scene, nodes)
  await applyText(scene, CLIENT_ROUTES)
  await until(
    async () => ((await router.routes()).length === nodes.length ? true : undefined),
    () => `expected the client to have a route from each node: ${router.describe()}`,
    PATIENCE_MS,
  )
  const { status, stdout, stderr } = await runScript(scene, guide('4.17-diagnostics.sh'))
  const said = stderr.trimEnd().split('\n')
  assert.equal(status, 1, 'the script exits with the status of its last command')
  const refused = nodes.map((node) => `nc: connect to ${node} port 179 (tcp) failed: Connection refused`)
  assert.deepEqual(said, refused, 'the script must print no other errors')
  const sections = stdout.split(/^=== .* ===\n/m).slice(1)
  const [pods = '', objects = '', services = '', summary = '', speakers = '', controllers = ''] = sections
  for (const name of ['controller', 'speaker'])
    assert.match(pods, new RegExp(`^metallb-${name}-\\S+ +1/1 +Running`, 'm'))
  for (const kind of ['IPAddressPool', 'BGPPeer', 'L2Advertisement', 'BGPAdvertisement'])
    assert.match(objects, new RegExp(`^ +kind: ${kind}$`, 'm'))
  assert.match(services, /^default +shop +LoadBalancer +\S+ +192\.168\.1\.240 /m)
  assert.match(summary, new RegExp(`^${CLIENT.replaceAll('.', '\\.')} +4 +64501 +\\d+ +\\d+ +\\S+ +\\d+ +1 `, 'm'))
  assert.match(speakers, /"msg":"session up/)
  assert.match(controllers, /"msg":"/)
})

async function pooled(): Promise<void> {
  assert.match(await kubectl(scene, 'get', 'ipaddresspools', ...SYSTEM), /^first-pool /m)
  assert.equal(await addressOf(scene, 'shop'), '192.168.1.240')
}
