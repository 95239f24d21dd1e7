// SPDX-License-Identifier: Apache-2.0
/**
 * An address is given, announced, moves and is withdrawn, and the commands of the guide to troubleshooting show what the
 * guide prints. Run by logs.test.ts.
 */
import assert from 'node:assert/strict'
import { chmodSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { test } from 'node:test'
import { run } from '../../lab/command.ts'
import { apply, remove } from '../../lab/manifests.ts'
import { sandboxDirectory, settleIn } from '../../lab/sandbox.ts'
import { BASICS, buildStage } from '../../lab/stage.ts'
import { until } from '../../lab/wait.ts'

const ROOT = join(import.meta.dirname, '../..')
const GUIDE = readFileSync(join(ROOT, 'docs/dev/samples.md'), 'utf8')
/** The Pods that the guide names, by the logs of the lab. */
const PODS = {
  controller: 'controller-7c9f6d5b4-x2x8k',
  'speaker-node-1': 'speaker-5xk2p',
  'speaker-node-2': 'speaker-9wq7d',
  'speaker-node-3': 'speaker-b4t6n',
}
const TIME = /\d{4}-\d\d-\d\dT[\d:.]+Z/g

const directory = sandboxDirectory()
assert(directory, 'this file is run by logs.test.ts, in a sandbox')
await settleIn()
process.channel?.unref() // the launcher may wait for us, not we for it
const stage = await buildStage(directory)
const tools = join(directory, 'tools')
mkdirSync(tools)
writeFileSync(join(tools, 'kubectl'), standIn())
chmodSync(join(tools, 'kubectl'), 0o755)

/** kubectl where there is no cluster: it prints the logs of Pods one after the other, and starts its plugin. */
function standIn(): string {
  const logs = Object.entries(PODS).map(([log, pod]) => {
    return `  sed 's#^#[pod/${pod}/${log.split('-')[0]}] #' ${join(stage.directory, log)}.log`
  })
  return `#!/bin/sh\nif [ "$1" = logs ]; then\n${logs.join('\n')}\nelse shift; exec ${ROOT}/bin/kubectl-metallb "$@"; fi\n`
}

/** What a command of the guide prints now, without times. */
async function printed(command: string): Promise<readonly string[]> {
  const words = ['env', `PATH=${tools}${delimiter}${process.env['PATH']}`, 'sh', '-c', `${command} || true`]
  return (await run(words)).trimEnd().replaceAll(TIME, 'TIME').split('\n')
}

/** The block of the guide that begins with this command: the whole command, and what it prints, without times. */
function blockOf(start: string): Readonly<{ command: string; output: readonly string[] }> {
  const [, block = ''] = GUIDE.split(`\n$ ${start}`)
  const [text = ''] = block.split('\n```')
  const [rest = '', ...output] = text.replaceAll('\\\n', '').split('\n')
  return { command: start + rest, output: output.map((line) => line.replaceAll(TIME, 'TIME')) }
}

function drain(node: string): void {
  const file = join(stage.directory, 'machines.yaml')
  const text = readFileSync(join(BASICS, 'machines.yaml'), 'utf8')
  writeFileSync(file, text.replace(`name: ${node}\n`, '$&  annotations: { metallb.io/drain: new kernel }\n'))
  apply(file, stage.manifests)
}

test('given, announced, moved and withdrawn: as the guide prints it', async () => {
  const { command, output } = blockOf('kubectl metallb logs')
  const says = async (words: RegExp) => {
    const isSaid = async () => (words.test((await printed(command)).join('\n')) ? true : undefined)
    await until(isSaid, () => `${command} is to print ${words}`, 20_000)
  }
  for (const file of ['pool.yaml', 'deployment.yaml', 'service.yaml']) apply(join(BASICS, file), stage.manifests)
  await says(/ announcing from node "node-3"/)
  drain('node-3')
  await says(/ withdrawn from node "node-3"/)
  remove('service.yaml', stage.manifests)
  await says(/ Released IP /)
  await says(/ withdrawn from node "node-2"/)
  assert.deepEqual(byPod(await printed(command)), byPod(output))
})

/**
 * Each Pod says its lines in their order. Two Pods may say theirs within the same millisecond. Without an API server, the
 * address can disappear a moment before its Service.
 */
function byPod(lines: readonly string[]): ReadonlyMap<string | undefined, readonly string[]> {
  const reasons = lines.map((line) => line.replace(/: \S+ has no address in .*$/, ': the Service was deleted'))
  return Map.groupBy(reasons, (line) => line.split(' ')[1])
}

test('the same with kubectl alone', async () => {
  const { command } = blockOf('kubectl logs')
  const lines = await printed(command)
  const events = lines.map((line) => /"event":"(\w+)"/.exec(line)?.[1] ?? '')
  const told = [
    'IPAllocated',
    'IPReleased',
    'serviceAnnounced',
    'serviceAnnounced',
    'serviceWithdrawn',
    'serviceWithdrawn',
  ]
  assert.deepEqual(events.toSorted(), told, lines.join('\n'))
})
