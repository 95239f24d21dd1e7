// SPDX-License-Identifier: Apache-2.0
/**
 * Implements the stage `quickstart`: runs tools/quickstart on the client host of an e2e cluster whose nodes have none
 * of the project's images. The cases continue from each other.
 */
import '../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { appendFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { before, test } from 'node:test'
import { ensureHelmBinary } from '../../tools/generate/render-chart.ts'
import { runKubectl } from '../framework/apiserver/kubectl.ts'
import { buildE2eCluster, type E2eCluster } from '../framework/cluster/e2e-cluster.ts'
import { type Registry, startClusterRegistry } from '../framework/cluster/registry.ts'
import { mention } from '../framework/mention.ts'
import { run } from '../framework/netns/run-command.ts'
import { getSandboxDirectory } from '../framework/netns/sandbox.ts'

const CLONE = process.env['QUICKSTART_CLONE'] ?? assert.fail('prepare-quickstart.ts has not run')
const RANGE = '192.168.1.240-192.168.1.250'
const NAMESPACE = 'metallb-system'
const POD_SECURITY = 'pod-security.kubernetes.io/enforce'
const SYSTEM_PATH = ['/usr/local/bin', '/usr/bin', '/usr/sbin']

let cluster: E2eCluster
let registry: Registry
let path = ''
before(async () => {
  const directory = getSandboxDirectory()
  assert(directory, 'this file must run in a sandbox')
  cluster = await buildE2eCluster(directory, (line) => process.stderr.write(`${line}\n`), { pullsImages: true })
  registry = await startClusterRegistry(cluster)
  const blocked = join(directory, 'blocked')
  mkdirSync(blocked)
  for (const name of ['node', 'npm', 'jq', 'make']) {
    writeFileSync(join(blocked, name), `#!/bin/sh\necho "a user may not have ${name}" >&2; exit 127\n`, { mode: 0o755 })
  }
  path = [blocked, dirname(cluster.server.kubectl), dirname(ensureHelmBinary()), ...SYSTEM_PATH].join(':')
  // The plugin is installed into these directories. The mounts exist only in the sandbox.
  for (const target of ['/usr/local/bin', '/usr/local/lib']) await run(['mount', '-t', 'tmpfs', 'lab', target])
})

test('tools/quickstart leaves an existing MetalLB alone', async () => {
  const image = '--image=quay.io/metallb/controller:v0.15.3'
  await runKubectl(cluster, 'create', 'deployment', 'load-balancer', image, '--replicas=0')
  await assertRefusal(RANGE, mention('already runs', 'default/load-balancer'))
  await runKubectl(cluster, 'delete', 'deployment', 'load-balancer')
})

test("tools/quickstart refuses a range that contains a node's address", async () => {
  await assertRefusal('192.168.1.12-192.168.1.20', /contains 192\.168\.1\.1[23]\b.*\bnode\b/i)
})

test('tools/quickstart does not lower a Pod Security level that somebody has set, and prints the command for it', async () => {
  await runKubectl(cluster, 'create', 'namespace', NAMESPACE)
  await runKubectl(cluster, 'label', 'namespace', NAMESPACE, `${POD_SECURITY}=baseline`)
  const output = await assertRefusal(RANGE, mention('Pod Security level', 'baseline'))
  const [command = 'false'] = /kubectl .* label .*/.exec(output) ?? []
  assert.equal((await runOnClient(command)).status, 0)
  assert.equal(await readPodSecurityLevel(), 'privileged')
  await runKubectl(cluster, 'delete', 'namespace', NAMESPACE)
})

let pluginCommand = ''
test('tools/quickstart builds, pushes and installs, and its Service answers a client outside the cluster', async () => {
  const { status, output } = await runQuickstart(RANGE)
  assert.equal(status, 0)
  assert.ok(output.includes(cluster.server.url), 'it shows which cluster it changes')
  assert.match(output, mention('answers at http://192.168.1.240/', 'this machine 192.168.1.100'))
  assert.match(output, mention('192.168.1.240', 'answers ping'))
  assert.equal(await readPodSecurityLevel(), 'privileged')
  const requests = readFileSync(registry.server.logFile, 'utf8')
  for (const { host } of cluster.nodes) {
    assert.match(requests, new RegExp(`^${host.config.address} .*"GET /v2/metallb-ts/speaker/blobs/`, 'm'))
  }
  pluginCommand = output.trimEnd().split('\n').at(-1) ?? ''
})

test('the last line of tools/quickstart puts the kubectl plugin on the PATH, from any directory', async () => {
  assert.notEqual((await runOnClient('kubectl metallb version --client')).status, 0)

  assert.equal((await runOnClient(`unset CONTAINER_ENGINE BASE_IMAGE; cd / && ${pluginCommand}`)).status, 0)

  assert.match((await runOnClient('cd / && kubectl metallb get services -A')).output, /192\.168\.1\.240/)
})

test('tools/quickstart leaves its own release alone if the addresses differ', async () => {
  await assertRefusal('192.168.1.230-192.168.1.239', mention('other values'))
})

let cleanup: string[] = []
test('a second run rolls out a changed image, and says so if only a Pod can reach the Service', async () => {
  const change = 'This line was added between two runs.'
  appendFileSync(join(CLONE, 'docs/reference/errors.md'), `${change}\n`) // The images contain this file.
  await cluster.client.run(['ip', 'route', 'add', 'unreachable', '192.168.1.240'])
  const { status, output } = await runQuickstart(RANGE)
  await cluster.client.run(['ip', 'route', 'del', 'unreachable', '192.168.1.240'])
  assert.equal(status, 3)
  assert.match(output, mention('not reached', 'machine curl', 'answers a Pod'))
  assert.match(
    (await runOnClient('curl --silent --noproxy "*" http://192.168.1.240/')).output,
    mention('Hello from metallb-ts'),
  )
  const print = 'fs.readFileSync("/usr/lib/metallb/cli/errors.md", "utf8").slice(-100)'
  for (const workload of ['deployment/metallb-controller', 'daemonset/metallb-speaker']) {
    const end = await runKubectl(cluster, '-n', NAMESPACE, 'exec', workload, '--', '/usr/lib/metallb/node', '-p', print)
    assert.ok(end.includes(change), `${workload} runs the previous build`)
  }
  cleanup = output.match(/^ {2}(?:kubectl|helm) .*/gm) ?? []
})

test('the commands that tools/quickstart prints remove everything that it has created', async () => {
  assert.equal(cleanup.length, 3)
  for (const command of cleanup) {
    assert.equal((await runOnClient(command.replace('metallb uninstall', '$& --yes'))).status, 0)
  }
  assert.doesNotMatch(
    await runKubectl(cluster, 'get', 'crds,clusterroles,services,daemonsets', '-A', '-o', 'name'),
    /metallb/,
  )
})

type Result = Readonly<{ status: number | null; output: string }>

/** Runs a shell command in the clone, in the network namespace of the client, and logs it with its output. */
async function runOnClient(line: string): Promise<Result> {
  const env = { ...process.env, PATH: path, KUBECONFIG: cluster.server.kubeconfig }
  const command = [`--net=/run/netns/${cluster.client.name}`, 'sh', '-c', `${line} 2>&1`]
  const result = await new Promise<Result>((resolve) => {
    const child = execFile('nsenter', command, { cwd: CLONE, env }, (_, output) =>
      resolve({ status: child.exitCode, output }),
    )
    child.stdin?.end()
  })
  process.stderr.write(`$ ${line}\n${result.output}`)
  return result
}

async function runQuickstart(addresses: string): Promise<Result> {
  return await runOnClient(`tools/quickstart --registry ${registry.host} --insecure --addresses ${addresses}`)
}

/** Checks that the script refuses with a message, and has changed neither the cluster nor the registry. */
async function assertRefusal(addresses: string, message: RegExp): Promise<string> {
  const stateBefore = await readState()
  const { status, output } = await runQuickstart(addresses)
  assert.match(output, message)
  assert.equal(status, 2)
  assert.deepEqual(await readState(), stateBefore)
  return output
}

async function readPodSecurityLevel(): Promise<unknown> {
  return JSON.parse(await runKubectl(cluster, 'get', 'namespace', NAMESPACE, '-o', 'json')).metadata.labels[
    POD_SECURITY
  ]
}

/** Returns the versions of the namespaces and CRDs, the Helm revisions, and the number of uploads to the registry. */
async function readState(): Promise<unknown[]> {
  return [
    await runKubectl(cluster, 'get', 'namespaces,crds', '-o', 'jsonpath={.items[*].metadata.resourceVersion}'),
    await runKubectl(cluster, 'get', 'secrets', '-A', '-l', 'owner=helm', '-o', 'name'),
    readFileSync(registry.server.logFile, 'utf8').match(/"PUT /g)?.length,
  ]
}
