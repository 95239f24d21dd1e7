// SPDX-License-Identifier: Apache-2.0
/**
 * Property test with random histories in which GlobalService specs differ between clusters: no DNS server may return
 * NXDOMAIN or NODATA for a name that a cluster serves.
 */
import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { SIM_DNS_ZONE, SimFleet, type SimFleetController } from './fleet-controllers.ts'

const CLUSTERS = ['a', 'b', 'c']
const qualify = (name: string) => (name === '@' ? SIM_DNS_ZONE : `${name}.${SIM_DNS_ZONE}`)
const HOSTNAMES = ['@', 'x', 'y', 'x.y', 'x.x.y', '*', '*.y', '*.x.y'].map(qualify)
const QUERY_NAMES = ['@', 'x', 'y', 'z', 'x.y', 'z.y', 'z.x', 'x.x.y', 'z.x.y', 'z.x.x.y'].map(qualify)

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

function matchesHostname(hostname: string, queryName: string): boolean {
  return hostname.startsWith('*.') ? queryName.endsWith(hostname.slice(1)) : queryName === hostname
}

/**
 * Checks `count` random histories. Throws with the shortest one in which a served name gets a negative DNS answer. The
 * same `seed` gives the same histories.
 */
export async function checkHostnameHistories(count: number, seed?: number): Promise<void> {
  const property = fc.property(history, async (events) => {
    const fleet = new SimFleet(CLUSTERS)
    const applied = new Map<string, readonly string[]>()

    for (const event of events) {
      if ('pair' in event) {
        fleet.setPartitioned(event.pair[0] ?? '', event.pair[1] ?? '', event.isCut)
      } else {
        fleet.get(event.cluster).apply(event.key, event.spec)
        applied.set(`${event.cluster} ${event.key}`, event.spec?.hostnames ?? [])
      }

      await fleet.settle()
      checkAnswers(fleet, applied)
    }
  })

  await fc.assert(property, { numRuns: count, ...(seed !== undefined && { seed }) })
}

/**
 * Checks the DNS answers of all clusters. `applied` maps `cluster namespace/name` to the hostnames of that copy of a
 * GlobalService.
 */
function checkAnswers(fleet: SimFleet, applied: ReadonlyMap<string, readonly string[]>): void {
  for (const queryName of QUERY_NAMES) {
    const answers = CLUSTERS.map((name) => fleet.get(name).resolve(queryName))
    const context = `${queryName}: ${answers.join(', ')}`

    const copies = [...applied].filter(([, hostnames]) =>
      hostnames.some((hostname) => matchesHostname(hostname, queryName)),
    )
    const keys = copies.map(([copy]) => copy.slice(copy.indexOf(' ') + 1))

    // Once the last cluster has removed a name, no DNS server may serve it.
    if (keys.length === 0 && fleet.partitions.size === 0) assert.ok(answers.every(isNegativeAnswer), context)
    const hasAddressAnswer = answers.some((answer) => /^\d/.test(answer))
    if (keys.length === 0 || !hasAddressAnswer) continue

    for (const controller of fleet.controllers.values()) {
      const knowsAddress =
        fleet.partitions.size === 0 && keys.every((key) => controller.published.get(key)?.targets.length)
      const isExcused = !knowsAddress && isEmptyParent(controller, queryName)
      assert.ok(!isNegativeAnswer(controller.resolve(queryName)) || isExcused, context)
    }
  }
}

function isNegativeAnswer(answer: string): boolean {
  return answer === 'NXDOMAIN' || answer === 'NODATA'
}

/**
 * Returns whether a documented limitation applies: a server that knows no address for the zone apex, or for the parent
 * of another name, returns NODATA.
 */
function isEmptyParent(controller: SimFleetController, queryName: string): boolean {
  const isParent = queryName === SIM_DNS_ZONE || controller.records.some((set) => set.name.endsWith(`.${queryName}.`))
  return isParent && controller.resolve(queryName) === 'NODATA'
}
