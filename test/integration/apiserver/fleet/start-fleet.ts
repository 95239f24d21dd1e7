// SPDX-License-Identifier: Apache-2.0
/** Starts the clusters, routers and client of a test file. */
import assert from 'node:assert/strict'
import { after } from 'node:test'
import { buildFleetFixture, type FleetFixture, tearDownFleet } from '../../../framework/fleet/fleet-fixture.ts'
import { CLUSTERS } from '../../../framework/fleet/topology.ts'
import { getSandboxDirectory } from '../../../framework/netns/sandbox.ts'

export const TIMEOUT_MS = 30_000

/** Starts the first `clusterCount` of the clusters a, b and c with FRR routers, and stops them after the last test. */
export async function startFleet(clusterCount = CLUSTERS.length): Promise<FleetFixture> {
  const directory = getSandboxDirectory()
  assert.ok(directory, 'this file must run in a sandbox')
  // Temporary directories are named by PID, and PIDs are unique only within the sandbox.
  process.env['TMPDIR'] = directory
  const fixture = await buildFleetFixture(directory, 'frr', CLUSTERS.slice(0, clusterCount))
  after(async () => await tearDownFleet(fixture))
  return fixture
}
