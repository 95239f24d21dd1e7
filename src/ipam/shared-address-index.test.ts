// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { SharedAddressIndex } from './pool-usage.ts'

test('an empty SharedAddressIndex finds no address to share', () => {
  const shared = new SharedAddressIndex()
  assert.ok(shared.isEmpty)
  assert.equal(shared.findFirstWithFreePorts(['TCP/80']), null)
})

test('SharedAddressIndex offers the first shareable address to a Service without ports', () => {
  const shared = new SharedAddressIndex()
  shared.occupy(7n, ['TCP/80'])
  shared.occupy(3n, ['TCP/80'])
  assert.equal(shared.findFirstWithFreePorts([]), 3n)
})

test('SharedAddressIndex skips addresses on which any requested port is in use', () => {
  const shared = new SharedAddressIndex()
  shared.occupy(1n, ['TCP/80'])
  shared.occupy(2n, ['TCP/443'])
  shared.occupy(3n, ['TCP/80', 'TCP/443'])
  shared.occupy(4n, ['UDP/80'])
  assert.equal(shared.findFirstWithFreePorts(['TCP/443']), 1n)
  assert.equal(shared.findFirstWithFreePorts(['TCP/80']), 2n)
  assert.equal(shared.findFirstWithFreePorts(['TCP/80', 'TCP/443']), 4n)
  assert.equal(shared.findFirstWithFreePorts(['TCP/80', 'TCP/443', 'UDP/80']), null)
})

/** Reference model: maps each position to the ports of each of its users. */
type Naive = Map<bigint, Set<string>[]>

const PORTS = ['TCP/80', 'TCP/443', 'UDP/53', 'TCP/22']
const portsArbitrary = fc.subarray(PORTS)
const stepArbitrary = fc.record({
  position: fc.bigInt({ min: 0n, max: 9n }),
  ports: portsArbitrary,
  leave: fc.boolean(),
})

test('property: SharedAddressIndex finds the same address as a linear scan', async () => {
  await fc.assert(
    fc.property(fc.array(stepArbitrary, { maxLength: 80 }), portsArbitrary, (steps, requested) => {
      const shared = new SharedAddressIndex()
      const naive: Naive = new Map()
      for (const step of steps) apply(shared, naive, step)
      const fitting = [...naive]
        .filter(([, users]) => users.every((used) => requested.every((port) => !used.has(port))))
        .map(([position]) => position)
        .toSorted((a, b) => (a < b ? -1 : 1))
      assert.equal(shared.findFirstWithFreePorts(requested), fitting[0] ?? null)
      assert.equal(shared.isEmpty, naive.size === 0)
    }),
    { numRuns: 500 },
  )
})

/** Applies one step to both implementations: removes a user, or adds a user whose ports are free. */
function apply(
  shared: SharedAddressIndex,
  naive: Naive,
  step: { position: bigint; ports: string[]; leave: boolean },
): void {
  const users = naive.get(step.position) ?? []
  if (step.leave) {
    const leaver = users.shift()
    if (!leaver) return
    shared.vacate(step.position, [...leaver])
    if (users.length === 0) naive.delete(step.position)
    return
  }
  if (users.some((used) => step.ports.some((port) => used.has(port)))) return
  naive.set(step.position, [...users, new Set(step.ports)])
  shared.occupy(step.position, step.ports)
}
