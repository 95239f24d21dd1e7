// SPDX-License-Identifier: Apache-2.0
/**
 * Tests tenant isolation: one namespace requests hundreds of health checks, many of which hang, and another has a
 * single Service.
 */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { monotonicMs } from '../../framework/netns/arp-claim-log.ts'
import { getSandboxDirectory } from '../../framework/netns/sandbox.ts'
import { waitForServiceAddress } from '../../framework/netns/wait-for-service.ts'
import { HealthCheckFixture } from './health-fixture.ts'

const directory = getSandboxDirectory()
assert(directory, 'this file must run in a sandbox')

const PORT = 8081
/** Ports of the greedy tenant. The first ones respond on one node only, and the rest hang on every node. */
const [FIRST_PORT, RESPONDING, HANGING] = [20_000, 180, 150]
/** Three probes at 2 s intervals, the first within one interval, plus slack for a loaded machine. */
const FAIL_TIMEOUT_MS = 3 * 2000 + 2000
/** The time to allocate and check all Services depends on the machine, and is not under test. */
const SETUP_TIMEOUT_MS = 90_000

test("330 health checks in one namespace neither move another namespace's address nor delay its failover", async () => {
  const fixture = await HealthCheckFixture.build(directory)
  const { nodes } = fixture.cluster
  await Promise.all(nodes.map((node) => fixture.startResponder(node, PORT)))
  fixture.applyServiceCopy('checked', PORT)
  const ip = await waitForServiceAddress(fixture.cluster, 'checked')
  const [owner, next] = fixture.rankNodes(ip)
  assert(owner && next)
  const prober = await fixture.startArpProber(ip)
  await prober.waitForSoleOwner(owner.config.mac)
  for (const node of nodes) {
    await fixture.waitForCheckState(node, { port: PORT, state: 'passing', timeoutMs: FAIL_TIMEOUT_MS })
  }

  const fromMs = monotonicMs()
  await fixture.startResponder(owner, FIRST_PORT, { count: RESPONDING })
  await Promise.all(
    nodes.map((node) => fixture.startResponder(node, FIRST_PORT + RESPONDING, { count: HANGING, hang: true })),
  )
  fixture.applyTenantServices(
    'greedy',
    Array.from({ length: RESPONDING + HANGING }, (_, at) => FIRST_PORT + at),
  )
  const lastPort = FIRST_PORT + RESPONDING - 1
  await fixture.waitForCheckState(owner, { port: lastPort, state: 'passing', timeoutMs: SETUP_TIMEOUT_MS })
  await fixture.waitForCheckState(next, { port: lastPort, state: 'failing', timeoutMs: SETUP_TIMEOUT_MS })
  await prober.flush()
  const claimants = prober.record.listClaimants(ip, { fromMs, toMs: monotonicMs() })
  assert.deepEqual([...claimants], [owner.config.mac], "the healthy Service's address did not move")

  const stoppedMs = monotonicMs()
  await fixture.stopResponder(owner, PORT)
  const elapsedMs = (await prober.waitForTakeover(owner.config.mac, stoppedMs)) - stoppedMs
  assert.ok(elapsedMs <= FAIL_TIMEOUT_MS, `${elapsedMs} ms`)
  await prober.waitForSoleOwner(next.config.mac)
  await prober.stop()
})
