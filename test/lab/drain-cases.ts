// SPDX-License-Identifier: Apache-2.0
/**
 * Drains and undrains a node while a client makes 100 requests a second, each on a new connection. No request may be
 * lost, with layer 2 or with three BGP routers. drain.long.test.ts runs this file.
 */
import assert from 'node:assert/strict'
import { globSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { apply } from '../../lab/manifests.ts'
import { addressOf, answererOf } from '../../lab/observe.ts'
import { forwarding, pathsAt, sessionsUp } from '../../lab/observe-routers.ts'
import { ADDRESS, keepsPromise, PAGE, PREFIX } from '../../lab/promised-routes.ts'
import { sandboxDirectory, settleIn } from '../../lab/sandbox.ts'
import { BASICS, buildStage, nodeOf, ROUTERS } from '../../lab/stage.ts'
import { startUplinks } from '../../lab/uplinks.ts'
import { describeVisits, Visits } from '../../lab/visits.ts'
import { sleep } from './wire-namespace.ts'

const EVERY_MS = 10
/** Both nodes announce the address for 3 s, and then only one does. */
const HANDOVER_MS = 5_000

const directory = sandboxDirectory()
assert(directory, 'this file is run by drain.long.test.ts, in a sandbox')
await settleIn()
// The launcher may wait for this process, but the IPC channel must not keep this process alive.
process.channel?.unref()
const stage = await buildStage(directory)

/** Applies an example's Node manifests, optionally marking one node as drained. */
function applyMachines(example: string, drained: string | null): void {
  const text = readFileSync(join(example, 'machines.yaml'), 'utf8')
  const file = join(stage.directory, 'machines.yaml')
  writeFileSync(file, text.replace(`name: ${drained}\n`, `$&  annotations: { metallb.io/drain: new kernel }\n`))
  apply(file, stage.manifests)
}

async function noneIsLost(visits: Visits, context: TestContext): Promise<void> {
  const outcome = await visits.stop()
  context.diagnostic(`${describeVisits(outcome)}; longest gap between two responses: ${outcome.gapMs} ms`)
  assert.ok(outcome.asked >= 300, `${outcome.asked} requests`)
  assert.equal(outcome.lost, 0, outcome.reason)
}

test('draining and undraining the layer 2 owner loses no request', async (context) => {
  for (const file of ['pool.yaml', 'deployment.yaml', 'service.yaml']) apply(join(BASICS, file), stage.manifests)
  const address = await addressOf(stage, 'nginx-service')
  const ownerNow = async () => nodeOf(stage, await answererOf(stage, address))
  const owner = await ownerNow()
  const visits = new Visits(stage.client, `http://${address}/`, EVERY_MS)
  await visits.start()
  applyMachines(BASICS, owner)
  await sleep(HANDOVER_MS)
  assert.notEqual(await ownerNow(), owner)
  applyMachines(BASICS, null)
  await sleep(HANDOVER_MS)
  assert.equal(await ownerNow(), owner)
  await noneIsLost(visits, context)
})

test('draining and undraining one of three BGP nodes loses no request', async (context) => {
  const { uplinks, client, nodes, manifests } = stage
  await startUplinks(uplinks, client)
  for (const file of globSync('*.yaml', { cwd: ROUTERS })) apply(join(ROUTERS, file), manifests)
  await Promise.all(uplinks.map((uplink) => sessionsUp(stage, uplink)))
  const [first, node] = [uplinks[0], nodes[0]]
  assert(first && node)
  const isWhole = async () => {
    await Promise.all(uplinks.map((uplink) => pathsAt(uplink, PREFIX, (paths) => keepsPromise(stage, uplink, paths))))
    await forwarding(first, PREFIX, nodes.length)
  }
  assert.equal(await addressOf(stage, 'critical-service'), ADDRESS)
  await isWhole()
  const visits = new Visits(client, PAGE, EVERY_MS)
  await visits.start()
  applyMachines(ROUTERS, node.name)
  const isOthers = (paths: readonly { peer: string }[]) => paths.every(({ peer }) => peer !== node.plan.address)
  await Promise.all(uplinks.map((uplink) => pathsAt(uplink, PREFIX, isOthers)))
  await stage.speakers[0]?.said(`node ${node.name} is drained (new kernel) and announces nothing`)
  await visits.answered(100)
  applyMachines(ROUTERS, null)
  await isWhole()
  await visits.answered(100)
  await noneIsLost(visits, context)
})
