// SPDX-License-Identifier: Apache-2.0
/**
 * Property test with random histories in which GlobalService specs differ between clusters: no DNS server may return
 * NXDOMAIN or NODATA for a name that a cluster serves.
 */
import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { type SimController, SimFleet, ZONE } from './fleet-controllers.ts'

const CLUSTERS = ['a', 'b', 'c']
const qualify = (name: string) => (name === '@' ? ZONE : `${name}.${ZONE}`)
const HOSTNAMES = ['@', 'x', 'y', 'x.y', 'x.x.y', '*', '*.y', '*.x.y'].map(qualify)
const QUESTIONS = ['@', 'x', 'y', 'z', 'x.y', 'z.y', 'z.x', 'x.x.y', 'z.x.y', 'z.x.x.y'].map(qualify)

const cluster = fc.constantFrom(...CLUSTERS)
const spec = fc.record({
  hostnames: fc.subarray(HOSTNAMES, { maxLength: 3 }),
  policy: fc.constantFrom('all', 'failover', 'weighted'),
  clusters: fc.shuffledSubarray(CLUSTERS, { minLength: 1 }).map((names) => names.map((name) => ({ name }))),
  ttl: fc.constantFrom('1s', '10s', '1h'),
})
const change = fc.record({ cluster, key: fc.constantFrom('one/shop', 'two/wiki'), spec: fc.option(spec) })
const link = fc.record({ pair: fc.subarray(CLUSTERS, { minLength: 2, maxLength: 2 }), isCut: fc.boolean() })
const history = fc.array(fc.oneof({ weight: 4, arbitrary: change }, { weight: 1, arbitrary: link }), {
  minLength: 2,
  maxLength: 8,
})

function covers(hostname: string, question: string): boolean {
  return hostname.startsWith('*.') ? question.endsWith(hostname.slice(1)) : question === hostname
}

/**
 * Checks `count` random histories. Throws with the shortest one in which a served name gets a negative DNS answer. The
 * same `seed` gives the same histories.
 */
export async function checkHostnameHistories(count: number, seed?: number): Promise<void> {
  const property = fc.asyncProperty(history, async (events) => {
    const world = new SimFleet(CLUSTERS)
    const applied = new Map<string, readonly string[]>()
    for (const event of events) {
      if ('pair' in event) world.setCut(event.pair[0] ?? '', event.pair[1] ?? '', event.isCut)
      else {
        world.get(event.cluster).apply(event.key, event.spec)
        applied.set(`${event.cluster} ${event.key}`, event.spec?.hostnames ?? [])
      }
      await world.settle()
      checkAnswers(world, applied)
    }
  })
  await fc.assert(property, { numRuns: count, ...(seed !== undefined && { seed }) })
}

/**
 * Checks the DNS answers of all clusters. `applied` maps `cluster namespace/name` to the hostnames of that copy of a
 * GlobalService.
 */
function checkAnswers(world: SimFleet, applied: ReadonlyMap<string, readonly string[]>): void {
  for (const question of QUESTIONS) {
    const answers = CLUSTERS.map((name) => world.get(name).resolve(question))
    const context = `${question}: ${answers.join(', ')}`
    const copies = [...applied].filter(([, hostnames]) => hostnames.some((hostname) => covers(hostname, question)))
    const keys = copies.map(([copy]) => copy.slice(copy.indexOf(' ') + 1))
    // Once the last cluster has removed a name, no DNS server may serve it.
    if (keys.length === 0 && world.cuts.size === 0) assert.ok(answers.every(isDenial), context)
    if (keys.length === 0 || !answers.some((answer) => /^\d/.test(answer))) continue
    for (const controller of world.controllers.values()) {
      const knowsAddress = world.cuts.size === 0 && keys.every((key) => controller.published.get(key)?.targets.length)
      const isExcused = !knowsAddress && isEmptyParent(controller, question)
      assert.ok(!isDenial(controller.resolve(question)) || isExcused, context)
    }
  }
}

function isDenial(answer: string): boolean {
  return answer === 'NXDOMAIN' || answer === 'NODATA'
}

/**
 * Returns whether a documented limitation applies: a server that knows no address for the zone apex, or for the parent
 * of another name, returns NODATA.
 */
function isEmptyParent(controller: SimController, question: string): boolean {
  const isParent = question === ZONE || controller.records.some((set) => set.name.endsWith(`.${question}.`))
  return isParent && controller.resolve(question) === 'NODATA'
}
