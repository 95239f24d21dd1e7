// SPDX-License-Identifier: Apache-2.0
/** Creates the guide's three clusters, which are shared by all case files that routers-fleet.long.test.ts imports. */
import assert from 'node:assert/strict'
import { after } from 'node:test'
import { forEachConcurrently } from '../../../framework/apiserver/apply-manifests.ts'
import { getNestedField } from '../../../framework/apiserver/nested-field.ts'
import type { FleetCluster } from '../../../framework/fleet/fleet-cluster.ts'
import { buildFleetFixture, tearDownFleet } from '../../../framework/fleet/fleet-fixture.ts'
import { pollUntil } from '../../../framework/netns/poll.ts'
import { getSandboxDirectory } from '../../../framework/netns/sandbox.ts'
import { GuideClusterFixture } from '../guides/guide-fixture.ts'
import { GUIDE_CLUSTERS, type GuideClusterParameters } from '../guides/guide-multi-cluster-manifests.ts'

export const TIMEOUT_MS = 30_000
const directory = getSandboxDirectory()
assert.ok(directory, 'this file must run in a sandbox')
// Temporary directories are named by PID, and PIDs are unique only within the sandbox.
process.env['TMPDIR'] = directory
export const fixture = await buildFleetFixture(directory, 'frr')
after(async () => await tearDownFleet(fixture))

export type FleetGuideMember = GuideClusterParameters &
  Readonly<{ cluster: FleetCluster; guideCluster: GuideClusterFixture }>
export const members: readonly FleetGuideMember[] = GUIDE_CLUSTERS.map((parameters) => {
  const cluster = fixture.clusters.find(({ name }) => name === parameters.letter)
  assert.ok(cluster)
  return { ...parameters, cluster, guideCluster: new GuideClusterFixture(cluster.server) }
})
const nodes = members.flatMap(({ cluster }) => cluster.config.nodes)

export async function forEachMember(work: (member: FleetGuideMember) => Promise<void>): Promise<void> {
  await forEachConcurrently(members, members.length, work)
}

/** Waits until every router has exactly these routes, each given as `PREFIX NODE [AS PATH] COMMUNITIES`. */
export async function waitForFleetRoutes(expected: readonly string[]): Promise<void> {
  const wanted = expected.toSorted().join('\n')
  for (const { name, router } of fixture.routers) {
    let seen = ''
    const probe = async () => {
      const lines = (await router.listRoutes()).map(({ prefix, peer, asPath, communities }) => {
        const node = nodes.find(({ address }) => address === peer)?.name
        return `${prefix} ${node} [${asPath.join(' ')}] ${communities.join(' ')}`
      })
      seen = lines.toSorted().join('\n')
      return seen === wanted ? true : undefined
    }
    await pollUntil(probe, () => `${name} has the routes\n${seen}\nexpected\n${wanted}`, TIMEOUT_MS)
  }
}

export const formatExpectedRoutes = (getAddress: (member: FleetGuideMember) => string): string[] =>
  members.flatMap((member) =>
    member.cluster.config.nodes.map(({ name }) => `${getAddress(member)}/32 ${name} [${member.asn}] ${member.asn}:100`),
  )

/** Requests an address from the client until it responds, and returns the name of the responding cluster. */
export async function fetchRespondingCluster(address: string): Promise<string> {
  const body = await pollUntil(
    async () => {
      const response = await fixture.client.fetch(`http://${address}/`)
      return response.ok ? response.body : undefined
    },
    () => `no response from ${address}`,
  )
  return parseRespondingCluster(body)
}

/** Returns the name of the cluster whose application produced this response body. */
export function parseRespondingCluster(body: string): string {
  const node = String(getNestedField(JSON.parse(body), 'node'))
  return members.find(({ cluster }) => cluster.config.nodes.some(({ name }) => name === node))?.letter ?? node
}
