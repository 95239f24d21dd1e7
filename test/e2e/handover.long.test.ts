// SPDX-License-Identifier: Apache-2.0
/** Tests `speaker.handover` on an e2e cluster without the nftables agent. Each test builds on the previous one. */
import '../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { dirname, join } from 'node:path'
import { before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { CHART_DIRECTORY } from '../../tools/generate/render-chart.ts'
import { runKubectl } from '../framework/apiserver/kubectl.ts'
import { E2E_TIMEOUT_MS, METALLB_NAMESPACE_ARGS } from '../framework/cluster/e2e-fixture.ts'
import {
  type ConnectionForwardingFixture,
  createConnectionForwardingFixture,
  rollOutHelmValue,
  runHelm,
} from '../framework/connections/connections-fixture.ts'
import { pollUntil } from '../framework/netns/poll.ts'
import { run } from '../framework/netns/run-command.ts'

const PLUGIN = join(import.meta.dirname, '../../bin/kubectl-metallb')
/** Longer than a standby waits for a speaker that is ready but has not reported. */
const HALT_OBSERVATION_MS = 55_000

let fixture: ConnectionForwardingFixture
before(async () => {
  const values = 'speaker.handover=true,speaker.connectionForwarding=false'
  fixture = await createConnectionForwardingFixture(async (cluster) => {
    await runHelm(cluster, 'install', 'metallb', CHART_DIRECTORY, '--create-namespace', '--wait', '--set', values)
  })
})

/** Returns the output of `kubectl metallb`, regardless of its exit status. */
async function runPlugin(...args: readonly string[]): Promise<string> {
  const { kubectl, kubeconfig } = fixture.server
  const env = ['env', `PATH=${dirname(kubectl)}:${process.env['PATH']}`, `KUBECONFIG=${kubeconfig}`]
  return await run([...env, 'sh', '-c', '"$@" 2>&1; true', 'sh', PLUGIN, ...args])
}

async function listSpeakerPods(): Promise<readonly Readonly<{ name: string; node: string }>[]> {
  const columns = 'custom-columns=:metadata.name,:spec.nodeName'
  const args = ['get', 'pods', '-l', 'component=speaker', '--no-headers', '-o', columns]
  const lines = (await runKubectl(fixture, ...METALLB_NAMESPACE_ARGS, ...args)).trim().split('\n')
  return lines.map((line) => line.split(/\s+/)).map(([name = '', node = '']) => ({ name, node }))
}

/** Waits until each node has one speaker Pod, and `status` finds no problem. */
async function waitUntilSettled(): Promise<void> {
  let status = ''
  const isSettled = async () => {
    if ((await listSpeakerPods()).length !== fixture.nodes.length) return undefined
    status = await runPlugin('status')
    return status.includes('No problems found') || undefined
  }
  await pollUntil(isSettled, () => `the speakers have not settled:\n${status}`, E2E_TIMEOUT_MS)
}

test('a rollout without the agent breaks no Layer 2 connection, and no BGP connection with graceful restart', async () => {
  await waitUntilSettled()
  await fixture.sendCommand({ type: 'hold', ips: [...fixture.ips.lan, ...fixture.ips.routed], each: 25 })

  await rollOutHelmValue(fixture, 'speaker.logLevel=debug')
  await waitUntilSettled()

  const { answered, broken } = await fixture.sendCommand({ type: 'settle' })
  await fixture.sendCommand({ type: 'hold', ips: [], each: 0 })
  assert.ok(answered > 100)
  assert.deepEqual(broken, [])
})

test('doctor --probe reaches the speakers, whose ports only an init container names', async (t) => {
  const output = await runPlugin('doctor', '--probe')
  t.diagnostic(output)
  assert.match(output, /No problems found/)
})

test('a version that crashes after the handover reaches one node, and status names only that node', async (t) => {
  const original = await listSpeakerPods()
  const listReplaced = async () => {
    const names = new Set((await listSpeakerPods()).map(({ name }) => name))
    return original.filter(({ name }) => !names.has(name)).map(({ node }) => node)
  }

  // No node has this address, which a speaker notices only when it opens its sockets.
  const value = 'speaker.memberlist.mlBindAddrOverride=192.0.2.1'
  await runHelm(fixture, 'upgrade', 'metallb', CHART_DIRECTORY, '--reuse-values', '--set', value)
  const first = await pollUntil(
    async () => (await listReplaced())[0],
    () => 'no speaker was replaced',
    E2E_TIMEOUT_MS,
  )
  await sleep(HALT_OBSERVATION_MS)
  assert.deepEqual(await listReplaced(), [first])

  const status = await runPlugin('status', '-o', 'json')
  t.diagnostic(await runPlugin('status'))
  const { findings }: { findings: { severity: string; concerns: string[] }[] } = JSON.parse(status)
  const concerns = findings.filter(({ severity }) => severity !== 'note').flatMap((finding) => finding.concerns)
  assert.deepEqual([...new Set(concerns.filter((concern) => concern.startsWith('Node ')))], [`Node ${first}`])
})
