// SPDX-License-Identifier: Apache-2.0
/**
 * Tests switching between the manifests with and without the nftables agent on an e2e cluster, as
 * docs/guides/install.md describes it. Each test builds on the state that the previous one left.
 */
import '../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { before, type TestContext, test } from 'node:test'
import { parseAllDocuments } from 'yaml'
import { runKubectl } from '../framework/apiserver/kubectl.ts'
import { LAUNCHER } from '../framework/apiserver/metallb-process.ts'
import { applyYaml, installMetallb, METALLB_NAMESPACE_ARGS } from '../framework/cluster/e2e-fixture.ts'
import {
  type ConnectionForwardingFixture,
  createConnectionForwardingFixture,
} from '../framework/connections/connections-fixture.ts'
import { mention } from '../framework/mention.ts'
import { waitUntil } from '../framework/netns/poll.ts'
import { run } from '../framework/netns/run-command.ts'

const NATIVE = join(import.meta.dirname, '../../deploy/manifests')
const WITH_AGENT = join(NATIVE, 'with-agent')
const CONNECTIONS_PER_ADDRESS = 25
const POLL_TIMING = { timeoutMs: 120_000, intervalMs: 1000 }

let fixture: ConnectionForwardingFixture
let ips: readonly string[]
before(async () => {
  fixture = await createConnectionForwardingFixture(async (cluster) => {
    await installMetallb(cluster)
    await runKubectl(cluster, ...METALLB_NAMESPACE_ARGS, 'rollout', 'status', 'deployment/controller', '--timeout=300s')
  })
  ips = [...fixture.ips.lan, ...fixture.ips.routed]
  await waitForSpeakers()
})

async function waitForSpeakers(): Promise<void> {
  await runKubectl(fixture, ...METALLB_NAMESPACE_ARGS, 'rollout', 'status', 'daemonset/speaker', '--timeout=400s')
}

async function runPlugin(...args: readonly string[]): Promise<string> {
  return await run([LAUNCHER, ...args, '--kubeconfig', fixture.server.kubeconfig])
}

/** Returns the words that a JSONPath template yields for a list of objects in metallb-system. */
async function readFields(template: string, ...query: readonly string[]): Promise<string[]> {
  const output = await runKubectl(fixture, ...METALLB_NAMESPACE_ARGS, 'get', ...query, '-o', `jsonpath=${template}`)
  return output.match(/\S+/g) ?? []
}

const listPods = (component: string) => readFields('{.items[*].metadata.uid}', 'pods', '-l', `component=${component}`)

async function isForwardingEverywhere(): Promise<boolean> {
  const counts = await readFields('{..status.forwardedConnections}', 'configurationstates')
  return counts.length === fixture.nodes.length
}

/** Waits until every node forwards connections, which `auto` turns on some time after the rollout. */
async function waitForForwarding(): Promise<void> {
  await waitUntil(isForwardingEverywhere, 'all speakers forward connections', POLL_TIMING)

  for (const { host } of fixture.nodes) assert.match(await host.run(['nft', 'list', 'tables']), /metallb/)
}

/** Waits until no node has an nftables table or a routing rule of the agent. */
async function waitForRemovedRules(): Promise<void> {
  for (const { host } of fixture.nodes) {
    const list = 'nft list ruleset && ip -4 rule && ip -6 rule'
    const isClean = async () => !/table \w+ metallb|proto 109/.test(await host.run(['sh', '-c', list]))
    await waitUntil(isClean, `${host.name} has no rules of the agent`, POLL_TIMING)
  }
}

/** Runs `kubectl apply`, and asserts that it replaces only the speakers, and that no Service ever has another address. */
async function switchManifests(t: TestContext, ...args: readonly string[]): Promise<void> {
  const { kubectl, kubeconfig } = fixture.server
  const format = 'jsonpath={.metadata.name}={.status.loadBalancer.ingress[*].ip}{"\\n"}'
  const query = ['get', 'services', '--watch', '--field-selector=metadata.name!=kubernetes', '-o', format]
  const watch = spawn(kubectl, ['--kubeconfig', kubeconfig, ...query], { stdio: ['ignore', 'pipe', 'inherit'] })
  t.after(() => watch.kill())
  const assignments = new Set<string>()
  createInterface(watch.stdout).on('line', (line) => assignments.add(line))
  await waitUntil(() => assignments.size === ips.length, 'kubectl has listed the Services', POLL_TIMING)
  const [oldSpeakers, controllers] = [await listPods('speaker'), await listPods('controller')]

  await runKubectl(fixture, 'apply', ...args)
  await waitForSpeakers()

  const speakers = await listPods('speaker')
  assert.equal(speakers.filter((uid) => !oldSpeakers.includes(uid)).length, fixture.nodes.length)
  assert.deepEqual(await listPods('controller'), controllers)
  assert.equal(watch.exitCode, null)
  assert.deepEqual([...assignments].map((line) => line.split('=')[1] ?? '').toSorted(), ips.toSorted())

  // The client replies once every address has answered it.
  await fixture.sendCommand({ type: 'hold', ips, each: 1 })
  await fixture.sendCommand({ type: 'hold', ips: [], each: 0 })
}

/** Drains and undrains each node in turn, so that every address moves, and returns how many connections broke. */
async function countConnectionsBrokenByDrains(t: TestContext): Promise<number> {
  await fixture.sendCommand({ type: 'hold', ips, each: CONNECTIONS_PER_ADDRESS })
  for (const { name } of fixture.nodes) {
    await runPlugin('drain', name)
    await fixture.sendCommand({ type: 'settle' })
    await runPlugin('undrain', name)
  }

  const { answered, broken } = await fixture.sendCommand({ type: 'settle' })
  await fixture.sendCommand({ type: 'hold', ips: [], each: 0 })
  t.diagnostic(`${answered} answers, ${broken.length} broken connections`)
  return broken.length
}

test('applying the kustomization with the agent restarts the speakers and keeps every address', async (t) => {
  await switchManifests(t, '-k', WITH_AGENT)
  await waitForForwarding()
})

test('with the agent, no connection breaks when nodes are drained', async (t) => {
  assert.equal(await countConnectionsBrokenByDrains(t), 0)
})

test("applying metallb-native.yaml switches back, keeps every address, and removes the agent's rules", async (t) => {
  await switchManifests(t, '-f', join(NATIVE, 'metallb-native.yaml'))

  const containers = await readFields('{..spec.containers[*].name}', 'pods', '-l', 'component=speaker')
  assert.deepEqual(new Set(containers), new Set(['speaker']))
  await waitForRemovedRules()
})

test('without the agent, the same drains break connections', async (t) => {
  assert.notEqual(await countConnectionsBrokenByDrains(t), 0)
})

test('applying metallb-with-agent.yaml adds the agent again', async (t) => {
  await switchManifests(t, '-f', join(WITH_AGENT, 'metallb-with-agent.yaml'))
  await waitForForwarding()
})

// metallb-native.yaml stands in for MetalLB's manifests. Its speakers do not log BGP sessions as MetalLB's do, so the
// command could not verify any.
test("revert-to-metallb replaces the speakers that have the agent, which removes the agent's rules", async () => {
  await runKubectl(fixture, ...METALLB_NAMESPACE_ARGS, 'delete', 'bgpadvertisements,bgppeers', '--all')
  const documents = parseAllDocuments(readFileSync(join(NATIVE, 'metallb-native.yaml'), 'utf8'))
  const daemonSet = documents.find((document) => document.get('kind') === 'DaemonSet')
  daemonSet?.setIn(['spec', 'updateStrategy'], { type: 'OnDelete' })
  await applyYaml(fixture, String(daemonSet))

  const output = await runPlugin('revert-to-metallb', '--metallb-version=0.15.3', '--yes')

  assert.match(output, mention('is finished'))
  await waitForRemovedRules()
})

test("deleting the manifests removes the agent's rules, and uninstall removes the rest", async () => {
  await runKubectl(fixture, 'apply', '-k', WITH_AGENT)
  await waitForSpeakers()
  await waitForForwarding()
  await assert.rejects(runPlugin('uninstall', '--yes'), mention('still installed'))

  // These are the steps of docs/guides/uninstall.md. While it deletes CRDs, the API server can be too slow to tell a
  // stopping speaker that it is the last one.
  await runKubectl(fixture, ...METALLB_NAMESPACE_ARGS, 'delete', 'daemonset', 'speaker', '--cascade=foreground')
  await waitForRemovedRules()

  await runKubectl(fixture, 'delete', '-k', NATIVE, '--ignore-not-found', '--timeout=300s')
  await runPlugin('uninstall', '--yes')
  assert.deepEqual(await readFields('{..status.loadBalancer.ingress}', 'services', '--all-namespaces'), [])
})
