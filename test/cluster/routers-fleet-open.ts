// SPDX-License-Identifier: Apache-2.0
/** Creates the guide's three clusters, which are shared by all case files that routers-fleet.ts imports. */
import assert from 'node:assert/strict'
import { after } from 'node:test'
import { inParallel } from '../../lab/cluster/apply.ts'
import { fieldAt } from '../../lab/cluster/field.ts'
import type { FleetCluster } from '../../lab/fleet/cluster.ts'
import { buildFleet, endFleet } from '../../lab/fleet/scene.ts'
import { sandboxDirectory, settleIn } from '../../lab/sandbox.ts'
import { until } from '../../lab/wait.ts'
import { CLUSTERS, type GuideCluster } from './guide-clusters.ts'
import { GuideWorld } from './guide-world.ts'

export const PATIENCE_MS = 30_000
const directory = sandboxDirectory()
assert.ok(directory, 'this file must be run in a sandbox by routers-fleet.long.test.ts')
await settleIn()
process.channel?.unref() // The IPC channel to the launcher must not keep this process alive.
// Temporary directories are named by PID, and PIDs are unique only within the sandbox.
process.env['TMPDIR'] = directory
export const scene = await buildFleet(directory, 'frr')
after(async () => await endFleet(scene))

export type Member = GuideCluster & Readonly<{ cluster: FleetCluster; world: GuideWorld }>
export const members: readonly Member[] = CLUSTERS.map((told) => {
  const cluster = scene.clusters.find(({ name }) => name === told.letter)
  assert.ok(cluster)
  return { ...told, cluster, world: new GuideWorld(cluster.server) }
})
const nodes = members.flatMap(({ cluster }) => cluster.plan.nodes)

export async function inEach(work: (member: Member) => Promise<void>): Promise<void> {
  await inParallel(members, members.length, work)
}

/** Waits until every router has exactly these routes, each given as `PREFIX NODE [AS PATH] COMMUNITIES`. */
export async function routesAre(expected: readonly string[]): Promise<void> {
  const wanted = expected.toSorted().join('\n')
  for (const { name, router } of scene.routers) {
    let seen = ''
    const probe = async () => {
      const lines = (await router.routes()).map(({ prefix, peer, asPath, communities }) => {
        const node = nodes.find(({ address }) => address === peer)?.name
        return `${prefix} ${node} [${asPath.join(' ')}] ${communities.join(' ')}`
      })
      seen = lines.toSorted().join('\n')
      return seen === wanted ? true : undefined
    }
    await until(probe, () => `${name} has the routes\n${seen}\nexpected\n${wanted}`, PATIENCE_MS)
  }
}

export const pathsTo = (addressOf: (member: Member) => string): string[] =>
  members.flatMap((member) =>
    member.cluster.plan.nodes.map(({ name }) => `${addressOf(member)}/32 ${name} [${member.asn}] ${member.asn}:100`),
  )

/** Requests an address from the client until it responds, and returns the name of the responding cluster. */
export async function answererOf(address: string): Promise<string> {
  const body = await until(
    async () => {
      const answer = await scene.client.fetch(`http://${address}/`)
      return answer.ok ? answer.body : undefined
    },
    () => `no response from ${address}`,
  )
  return answererIn(body)
}

/** Returns the name of the cluster whose application produced this response body. */
export function answererIn(body: string): string {
  const node = String(fieldAt(JSON.parse(body), 'node'))
  return members.find(({ cluster }) => cluster.plan.nodes.some(({ name }) => name === node))?.letter ?? node
}
