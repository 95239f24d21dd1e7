// SPDX-License-Identifier: Apache-2.0
/** Verifies that each node's plan agrees with the full election in clusters that are large enough for the shortcut. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { l2Ad, node, ready, service, world } from '../../test/plan/sample-world.ts'
import { parseCidr } from '../lib/prefix.ts'
import { dutiesOf } from './asker.ts'
import { electL2, planL2 } from './l2.ts'
import { NodeNetworks } from './networks.ts'
import type { World } from './world.ts'

const NAMES = Array.from({ length: 24 }, (_, at) => `n${at}`)
const NETWORK = parseCidr('10.0.0.0/24') ?? assert.fail()
const few = fc.uniqueArray(fc.constantFrom(...NAMES), { maxLength: 5 })
/** Generates no nodes, a few nodes, or all but a few. */
const some = fc
  .oneof(
    fc.constant([]),
    few,
    few.map((but) => NAMES.filter((name) => !but.includes(name))),
  )
  .map((names) => new Set<string>(names))
const sets = { preferred: some, drained: some, unaware: some, failing: some, far: some, mute: some, waiting: some }

const rings = fc.record({ ...sets, dead: few }).map(({ preferred, failing, far, dead, waiting, ...rest }): World => {
  const seniority = new Map(NAMES.map((name, at) => [name, { turn: at % 5, waits: waiting.has(name) }]))
  const scores = new Map([...preferred].map((name) => [name, 1]))
  return world(
    { nodes: NAMES.map((name) => node(name)), l2: [l2Ad(NAMES, { scores })] },
    {
      ...rest,
      seniority: rest.unaware.size === 0 ? seniority : undefined,
      speakers: new Set(NAMES.filter((name) => !dead.includes(name))),
      failing: { get: () => failing },
      networks: new NodeNetworks(new Map(NAMES.map((name) => [name, far.has(name) ? [] : [NETWORK]]))),
    },
  )
})
const services = fc.tuple(fc.integer({ min: 1, max: 254 }), fc.boolean()).map(([last, isLocal]) => {
  const local = { externalTrafficPolicy: 'Local', healthCheckNodePort: 30_000 } as const
  return service({
    ips: [`10.0.0.${last}`],
    annotations: { 'metallb.io/healthCheckNodePort': '8080' },
    ...(isLocal && local),
  })
})
const ENDPOINTS = NAMES.slice(3).map(ready)

test('with the election shortcut, only the winner of the full election announces and exactly one node probes its address', () => {
  fc.assert(
    fc.property(rings, services, (given, asked) => {
      const { owner } = electL2(asked, ENDPOINTS, given)
      const sites = [...given.speakers].map((name) => ({ world: given, node: name }))
      const announcers = sites.filter((site) => planL2(asked, ENDPOINTS, site).announce).map((site) => site.node)
      assert.deepEqual(announcers, owner === null ? [] : [owner])
      const owners = sites.flatMap((site) => dutiesOf(asked, ENDPOINTS, site)).map((duty) => duty.owner)
      assert.deepEqual(owners, announcers)
    }),
    { numRuns: 400 },
  )
})

test('planL2 on the successor names the owner as the outranking node, so the address is replanned first when the owner fails', () => {
  fc.assert(
    fc.property(rings, services, (given, asked) => {
      const { owner } = electL2(asked, ENDPOINTS, given)
      const heir = electL2(asked, ENDPOINTS, { ...given, speakers: given.speakers.difference(new Set([owner])) }).owner
      if (heir === null) return
      const plan = planL2(asked, ENDPOINTS, { world: given, node: heir })
      assert.equal(!plan.announce && plan.ahead, owner)
    }),
    { numRuns: 400 },
  )
})

test('planL2 elects the same owner as MetalLB for 150 addresses among 60 nodes', () => {
  const names = Array.from({ length: 60 }, (_, at) => `node-${at}`)
  const given = world({ nodes: names.map((name) => node(name)), l2: [l2Ad(names)] })
  for (let last = 1; last <= 150; last++) {
    const ip = `10.0.0.${last}`
    const digests = new Map(names.map((name) => [createHash('sha256').update(`${name}#${ip}`).digest(), name]))
    const [lowest] = [...digests].toSorted(([a], [b]) => Buffer.compare(a, b))
    const asked = service({ ips: [ip] })
    const announcers = names.filter((name) => planL2(asked, [ready('node-0')], { world: given, node: name }).announce)
    assert.deepEqual(announcers, [lowest?.[1]])
  }
})
