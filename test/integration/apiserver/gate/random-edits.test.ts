// SPDX-License-Identifier: Apache-2.0
/**
 * Applies random edits to a running cluster, and compares the verdict of `simulate --fail-on disruption` on each with
 * what then happens to the addresses, the ARP replies, the routes and the sessions.
 *
 * In each round, every tenant makes one edit. Round 0 has fixed edits.
 * GATE_TENANTS, GATE_ROUNDS and GATE_SEED choose another run (README.md).
 */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { parseIp } from '../../../../src/net/ip.ts'
import { isIpInCidrPrefix, parseCidr } from '../../../../src/net/prefix.ts'
import type { ApiClient, Manifest } from '../../../framework/apiserver/api-client.ts'
import { getNestedField } from '../../../framework/apiserver/nested-field.ts'
import { buildNamespace } from '../../../framework/apiserver/object-builders.ts'
import { createSeededRandomInt } from '../../../framework/seeded-random.ts'
import { GateFixture, type Observation, type SimulateOutput } from './gate-fixture.ts'
import { FIXED_EDITS, LOCAL_SERVICE, Tenant } from './tenant.ts'

const TENANTS = Number(process.env['GATE_TENANTS'] || 10)
const ROUNDS = Number(process.env['GATE_ROUNDS'] || 2)
const SEED = Number(process.env['GATE_SEED'] || 4)
/** The controller waits 3 s before it takes an address that has left its pool, and a speaker reports a lost session as late. */
const MIN_SETTLE_MS = 3500

/** Applies the manifests that have changed, and then deletes those that are gone, as Argo CD and Flux do. */
async function sync(client: ApiClient, before: readonly Manifest[], after: readonly Manifest[]): Promise<void> {
  for (const object of after) {
    if (!before.some((old) => isDeepStrictEqual(old, object))) await client.apply(object)
  }
  for (const old of before) {
    const isKept = after.some(({ kind, metadata }) => kind === old.kind && metadata.name === old.metadata.name)
    if (!isKept) await client.delete(old)
  }
}

const listObjects = (tenant: Tenant) => [...tenant.buildEndpointSlices(), ...tenant.buildManifests()]

/** Returns whether a router can deliver traffic for the address of a Service. */
function hasRoute({ routes }: Observation, router: string, service: string, address: string): boolean {
  const ip = parseIp(address)
  const isLocal = service.endsWith(`/${LOCAL_SERVICE.name}`)

  return routes.some((route) => {
    const prefix = parseCidr(route.prefix)
    const reachesPod = !isLocal || route.node === LOCAL_SERVICE.node
    return route.router === router && reachesPod && ip && prefix && isIpInCidrPrefix(prefix, ip)
  })
}

/** Returns what a tenant has lost between two observations, as `TYPE SERVICE`, `route SERVICE ROUTER` and `session ROUTER`. */
function listLosses({ name, routers }: Tenant, before: Observation, after: Observation): ReadonlySet<string> {
  const losses = new Set<string>()

  for (const service of new Set([...before.addresses.keys(), ...after.addresses.keys()])) {
    if (!service.startsWith(`${name}/`)) continue

    const old = before.addresses.get(service)
    const address = after.addresses.get(service)
    if (old === undefined && address === '') losses.add(`pending Service/${service}`)
    if (old && old !== address) losses.add(`address Service/${service}`)
    if (!old || old !== address) continue

    if (before.answered.has(old) && !after.answered.has(old)) losses.add(`announcement Service/${service}`)
    const losesRoute = (router: string) =>
      hasRoute(before, router, service, old) && !hasRoute(after, router, service, old)
    for (const router of routers.filter(losesRoute)) losses.add(`route Service/${service} ${router}`)
  }

  for (const session of before.sessions.filter(({ router }) => routers.includes(router))) {
    if (!after.sessions.some((other) => isDeepStrictEqual(other, session))) losses.add(`session ${session.router}`)
  }
  return losses
}

/** Returns the nodes whose session with a router was reset although it should not have been, or the other way round. */
function listWrongResets(router: string, before: Observation, after: Observation, mustReset: boolean): string[] {
  return before.sessions.flatMap((old) => {
    const current = after.sessions.find(({ node, router: other }) => node === old.node && other === router)
    if (old.router !== router || !current) return []

    const wasReset = current.since !== old.since
    return wasReset === mustReset ? [] : old.node
  })
}

/** Returns the disruptions in the form of `listLosses`. `objects` are those before the edit. */
function listPredictions(
  disruptions: SimulateOutput['disruptions'],
  objects: readonly Manifest[],
): ReadonlySet<string> {
  const predictions = disruptions.map(({ type, object, allowedBy }) => {
    const peer = objects.find(
      ({ kind, metadata }) => kind === 'BGPPeer' && allowedBy.includes(`BGPPeer/${metadata.name}`),
    )
    const router = String(getNestedField(peer, 'spec', 'peerAddress'))
    if (type === 'session') return `session ${router}`
    return type === 'route' ? `route ${object} ${router}` : `${type} ${object}`
  })
  return new Set(predictions)
}

test(`the gate predicts exactly the disruptions of ${TENANTS * ROUNDS} random edits (seed ${SEED})`, async (t) => {
  const random = createSeededRandomInt(SEED)
  const tenants = Array.from({ length: TENANTS }, (_, index) => new Tenant(index))
  const fixture = await GateFixture.start(tenants)
  t.after(() => fixture.close())

  const { client } = fixture.cluster
  for (const { name } of tenants) await client.apply(buildNamespace(name))
  await Promise.all(tenants.map((tenant) => sync(client, [], listObjects(tenant))))
  let before = await fixture.observeWhenSettled()

  const mismatches: string[] = []
  const outcomes: string[] = []
  for (let round = 0; round <= ROUNDS; round++) {
    const edits = []
    for (const [index, tenant] of tenants.entries()) {
      const old = listObjects(tenant)
      const { hasBfd, openParameters } = tenant
      const edit = round === 0 ? tenant.apply(FIXED_EDITS[index] ?? {}) : tenant.edit(random)
      edits.push({
        tenant,
        old,
        description: `round ${round}, ${tenant.name}, ${edit}`,
        removesBfd: hasBfd && !tenant.hasBfd,
        mustReset: tenant.openParameters !== openParameters,
        verdict: await fixture.runGate(tenant),
      })
    }

    await Promise.all(edits.map(({ tenant, old }) => sync(client, old, listObjects(tenant))))
    await sleep(MIN_SETTLE_MS)
    const after = await fixture.observeWhenSettled()

    for (const { tenant, old, description, removesBfd, mustReset, verdict } of edits) {
      const losses = listLosses(tenant, before, after)
      const predictions = listPredictions(verdict.disruptions, old)
      for (const loss of losses.difference(predictions)) mismatches.push(`${description}: missed ${loss}`)

      // The router decides whether the end of BFD resets BGP, and the gate says that it assumes so.
      const [router = ''] = tenant.routers
      const assumesReset = removesBfd && verdict.assumptions.some(({ code }) => code === 'bfd')
      for (const alarm of predictions.difference(losses)) {
        if (assumesReset && alarm === `session ${router}`) t.diagnostic(`${description}: assumed ${alarm}`)
        else mismatches.push(`${description}: false alarm ${alarm}`)
      }

      for (const node of removesBfd ? [] : listWrongResets(router, before, after, mustReset)) {
        mismatches.push(`${description}: the session of ${node} was ${mustReset ? 'not reset' : 'reset without need'}`)
      }

      assert.equal(verdict.status, predictions.size > 0 ? 1 : 0, description)
      const types = new Set(losses.values().map((loss) => loss.replace(/ .*/, '')))
      if (round > 0) outcomes.push([...types].toSorted().join(' and ') || 'harmless')
    }
    before = after
  }

  const counts = [...Map.groupBy(outcomes, String)].map(([outcome, same]) => `${outcome}: ${same.length}`)
  t.diagnostic(counts.join(', '))
  assert.deepEqual(mismatches, [])
  assert.ok(counts.length > 2, 'the edits have too few different effects')
})
