// SPDX-License-Identifier: Apache-2.0
/**
 * Checks that the troubleshooting commands print what test/golden/cli-outputs.md shows while an address is allocated,
 * announced, moved and withdrawn.
 */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { chmodSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { test } from 'node:test'
import { runLogs } from '../../../src/cli/logs.ts'
import { PODS as POD_RESOURCE } from '../../../src/kube/api-resources.ts'
import { FakeCommandContext } from '../../framework/fake/cli-context.ts'
import { BASICS_EXAMPLE_DIR, buildDemoFixture } from '../../framework/netns/demo-fixture.ts'
import { applyManifestFile, deleteManifestFile } from '../../framework/netns/manifest-directory.ts'
import { pollUntil } from '../../framework/netns/poll.ts'
import { run } from '../../framework/netns/run-command.ts'
import { getSandboxDirectory } from '../../framework/netns/sandbox.ts'

const ROOT = join(import.meta.dirname, '../../..')
const GUIDE = readFileSync(join(ROOT, 'test/golden/cli-outputs.md'), 'utf8')
/** Pod names in the documentation, keyed by the name of the fixture's log file. */
const PODS = {
  controller: 'controller-7c9f6d5b4-x2x8k',
  'speaker-node-1': 'speaker-5xk2p',
  'speaker-node-2': 'speaker-9wq7d',
  'speaker-node-3': 'speaker-b4t6n',
}
const TIME = /\d{4}-\d\d-\d\dT[\d:.]+Z/g

const directory = getSandboxDirectory()
assert(directory, 'this file must run in a sandbox')
const fixture = await buildDemoFixture(directory)
const tools = join(directory, 'tools')
mkdirSync(tools)
writeFileSync(join(tools, 'kubectl'), buildFakeKubectl())
chmodSync(join(tools, 'kubectl'), 0o755)

/**
 * Returns a shell script that stands in for kubectl. It prints the Pods' logs one after another.
 */
function buildFakeKubectl(): string {
  const logs = Object.entries(PODS).map(([log, pod]) => {
    return `  sed 's#^#[pod/${pod}/${log.split('-')[0]}] #' ${join(fixture.directory, log)}.log`
  })
  return `#!/bin/sh\n${logs.join('\n')}\n`
}

/** Runs a documented `kubectl metallb logs` against a fake API server that serves the fixture's log files. */
async function runLogsCommand(command: string): Promise<readonly string[]> {
  const context = new FakeCommandContext()
  for (const [log, name] of Object.entries(PODS)) {
    const metadata = { namespace: 'metallb-system', name, labels: { app: 'metallb' } }
    context.cluster.api.put(POD_RESOURCE, { metadata, spec: { containers: [{ name: log.split('-')[0] }] } })
    const readLog = () => readFileSync(join(fixture.directory, `${log}.log`), 'utf8')
    context.cluster.api.intercept({ name, subresource: 'log' }, readLog)
  }
  await runLogs(context, command.split(' ').slice(3), {})
  return context.stdout.trimEnd().replaceAll(TIME, 'TIME').split('\n')
}

/** Runs a documented command and returns its output lines with timestamps masked. */
async function runDocumentedCommand(command: string): Promise<readonly string[]> {
  const args = ['env', `PATH=${tools}${delimiter}${process.env['PATH']}`, 'sh', '-c', `${command} || true`]
  return (await run(args)).trimEnd().replaceAll(TIME, 'TIME').split('\n')
}

/**
 * Returns the full command and the output, with timestamps masked, of the documented block that starts with `start`.
 */
function readDocumentedBlock(start: string): Readonly<{ command: string; output: readonly string[] }> {
  const [, block = ''] = GUIDE.split(`\n$ ${start}`)
  const [text = ''] = block.split('\n```')
  const [rest = '', ...output] = text.replaceAll('\\\n', '').split('\n')
  return { command: start + rest, output: output.map((line) => line.replaceAll(TIME, 'TIME')) }
}

function drain(node: string): void {
  const file = join(fixture.directory, 'machines.yaml')
  const text = readFileSync(join(BASICS_EXAMPLE_DIR, 'machines.yaml'), 'utf8')
  writeFileSync(file, text.replace(`name: ${node}\n`, '$&  annotations: { metallb.io/drain: new kernel }\n'))
  applyManifestFile(file, fixture.manifests)
}

test("`kubectl metallb logs` shows an address's allocation, announcement, move and withdrawal as documented", async () => {
  const { command, output } = readDocumentedBlock('kubectl metallb logs')
  const waitForOutput = async (pattern: RegExp) => {
    const matches = async () => (pattern.test((await runLogsCommand(command)).join('\n')) ? true : undefined)
    await pollUntil(matches, () => `${command} should print ${pattern}`, 20_000)
  }
  for (const file of ['pool.yaml', 'deployment.yaml', 'service.yaml']) {
    applyManifestFile(join(BASICS_EXAMPLE_DIR, file), fixture.manifests)
  }
  await waitForOutput(/ announcing from node "node-3"/)
  drain('node-3')
  await waitForOutput(/ withdrawn from node "node-3"/)
  deleteManifestFile('service.yaml', fixture.manifests)
  await waitForOutput(/ Released IP /)
  await waitForOutput(/ withdrawn from node "node-2"/)
  assert.deepEqual(groupByPod(await runLogsCommand(command)), groupByPod(output))
})

/**
 * Groups log lines by Pod, because only each Pod's own order is deterministic: two Pods may log within the same
 * millisecond. Also normalizes the withdrawal reason, because without an API server the address can disappear just
 * before its Service.
 */
function groupByPod(lines: readonly string[]): ReadonlyMap<string | undefined, readonly string[]> {
  const reasons = lines.map((line) => line.replace(/: \S+ has no address in .*$/, ': the Service was deleted'))
  return Map.groupBy(reasons, (line) => line.split(' ')[1])
}

test('the documented plain `kubectl logs` command shows the allocation, announcement and withdrawal events', async () => {
  const { command } = readDocumentedBlock('kubectl logs')
  const lines = await runDocumentedCommand(command)
  const events = lines.map((line) => /"event":"(\w+)"/.exec(line)?.[1] ?? '')
  const expected = [
    'IPAllocated',
    'IPReleased',
    'serviceAnnounced',
    'serviceAnnounced',
    'serviceMoved',
    'serviceWithdrawn',
    'serviceWithdrawn',
  ]
  assert.deepEqual(events.toSorted(), expected, lines.join('\n'))
})
