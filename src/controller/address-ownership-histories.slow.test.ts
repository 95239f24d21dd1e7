// SPDX-License-Identifier: Apache-2.0
/**
 * Randomized test of address ownership. Three tenants compete for a small pool: they create and delete Services,
 * request addresses, and write addresses into statuses, while the wall clock jumps and the leader changes. The
 * reference model uses only monotonic time.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  ControllerFixture,
  GATEWAY_CLASS_SPEC,
  HOUR_MS,
} from '../../test/framework/builders/ipam/controller-fixture.ts'
import { createSeededRandomInt, type RandomInt } from '../../test/framework/seeded-random.ts'

const POOL_SIZE = 7
const ADDRESSES = Array.from({ length: POOL_SIZE }, (_, index) => `192.0.2.${index + 1}`)
const RESERVED = { address: '192.0.2.3', service: 'a/s0' }
const NAMESPACES = ['a', 'b', 'c']
const SERVICES = NAMESPACES.flatMap((namespace) => [0, 1, 2, 3, 4].map((index) => `${namespace}/s${index}`))
const RETAIN_MS = 24 * HOUR_MS

const parseNamespace = (key: string) => key.split('/')[0] ?? ''
type Coverage = Record<'returned' | 'ownReassigned' | 'foreignReassigned' | 'statusIgnored', number>

class History {
  readonly #cluster = new ControllerFixture(POOL_SIZE)
  /** The address that must stay retained for each deleted Service, and the monotonic deadline. */
  readonly #expected = new Map<string, Readonly<{ address: string; untilMs: number }>>()
  readonly #steps: string[] = []
  readonly #coverage: Coverage
  readonly #randomInt: RandomInt

  constructor(seed: number, coverage: Coverage) {
    this.#randomInt = createSeededRandomInt(seed)
    this.#coverage = coverage
    this.#steps.push(`seed ${seed}`)
  }

  async run(): Promise<void> {
    const cluster = this.#cluster
    await cluster.startSpeaker()
    await cluster.reserve('door', { addresses: [RESERVED.address], service: RESERVED.service })
    await cluster.start()
    for (let step = 0; step < 60; step++) {
      await this.#step()
      const retained = this.#readRetained()
      for (const [key, { address, untilMs }] of this.#expected) {
        this.#check(untilMs <= cluster.clock.monotonicMs() || retained.get(address) === key, `${key} lost ${address}`)
      }
    }
    await cluster.advance(RETAIN_MS + 1000)
    this.#check(this.#readRetained().size === 0, 'an address was retained for longer than retainFor')
    await cluster.stop()
  }

  async #step(): Promise<void> {
    const cluster = this.#cluster
    const [key, address] = [this.#pick(SERVICES), this.#pick(ADDRESSES)]
    const existing = SERVICES.filter((one) => cluster.findService(one))
    const action = this.#pick('create create create delete delete request gateway status wait jump restart'.split(' '))
    const target = existing.length > 0 && ['delete', 'status'].includes(action) ? this.#pick(existing) : key
    this.#steps.push(`${action} ${target} ${address}`)
    if (action === 'wait') await cluster.advance(this.#pick([1, 7]) * HOUR_MS)
    else if (action === 'jump') cluster.clock.stepWallClock(this.#pick([-2, 2]) * RETAIN_MS)
    else if (action === 'restart') await cluster.start()
    else if (action === 'gateway') await this.#writeGateway(`${parseNamespace(key)}/gateway`, address)
    else if (action === 'delete') await this.#delete(target)
    else if (action === 'status' && !existing.some((one) => cluster.readAddress(one) === address)) {
      await this.#apply(target, { address })
    } else if (!existing.includes(key)) {
      await this.#apply(key, action === 'request' ? { spec: { loadBalancerIP: address } } : {})
    }
  }

  async #delete(key: string): Promise<void> {
    const address = this.#cluster.readAddress(key)
    await this.#cluster.delete(key)
    if (address !== '' && address !== RESERVED.address) {
      this.#expected.set(key, { address, untilMs: this.#cluster.clock.monotonicMs() + RETAIN_MS })
    }
  }

  async #writeGateway(key: string, address: string): Promise<void> {
    const owner = address === RESERVED.address ? RESERVED.service : this.#readRetained().get(address)
    await this.#cluster.apply(key, { spec: GATEWAY_CLASS_SPEC, address })
    if (owner !== undefined && (address === RESERVED.address || parseNamespace(owner) !== parseNamespace(key))) {
      this.#check(!this.#cluster.isAnnounced(key), `${address} of ${owner} is announced for ${key}`)
      if (!this.#cluster.findService(owner)) {
        await this.#apply(owner, {})
        this.#check(
          this.#cluster.readAddress(owner) === address,
          `${key} prevents ${owner} from getting ${address} back`,
        )
      }
      this.#coverage.statusIgnored++
    }
    await this.#cluster.delete(key)
  }

  async #apply(key: string, fields: Parameters<ControllerFixture['apply']>[1] & {}): Promise<void> {
    const cluster = this.#cluster
    const retained = this.#readRetained()
    const used = new Set([
      RESERVED.address,
      ...SERVICES.filter((one) => one !== key).map((one) => cluster.readAddress(one)),
    ])
    const isFull = ADDRESSES.every((one) => used.has(one) || retained.has(one))
    const previousAddress = cluster.readAddress(key)
    await cluster.apply(key, fields)
    const address = cluster.readAddress(key)
    // Delete a pending Service, because it would get an address in a later step without being checked.
    if (address === '') return await cluster.delete(key)
    this.#expected.delete(key)
    this.#check(address !== RESERVED.address || key === RESERVED.service, `${key} got the reserved address`)
    const owner = address === previousAddress ? undefined : retained.get(address)
    if (owner === undefined) return
    this.#expected.delete(owner)
    if (owner === key) {
      this.#coverage.returned++
      return
    }
    const isSameNamespace = parseNamespace(owner) === parseNamespace(key)
    if (isSameNamespace && Object.keys(fields).length > 0) return
    const count = (namespace: string) =>
      [...retained.values()].filter((one) => parseNamespace(one) === namespace).length
    const isNext =
      count(parseNamespace(key)) === 0 && count(parseNamespace(owner)) === Math.max(...NAMESPACES.map(count))
    this.#check(isFull && !fields.spec && (isSameNamespace || isNext), `${key} got ${address} of ${owner}`)
    this.#coverage[isSameNamespace ? 'ownReassigned' : 'foreignReassigned']++
  }

  /** Returns the owning Service of each retained address, as recorded in the API server. */
  #readRetained(): ReadonlyMap<string, string> {
    const statuses = SERVICES.map((key) => this.#cluster.readStatus(`service.${key.replace('/', '.')}`))
    const retained = statuses.filter(({ state }) => state === 'Retained')
    return new Map(retained.map(({ addresses, service }) => [String(addresses), String(service)]))
  }

  #check(condition: boolean, message: string): void {
    if (!condition) assert.fail(`${message}:\n${this.#steps.join('\n')}`)
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#randomInt(choices.length)] ?? assert.fail('cannot pick from an empty list')
  }
}

test('Controller gives a retained address to another namespace only if the pool is full, and never a reserved one (randomized)', async (context) => {
  const coverage = { returned: 0, ownReassigned: 0, foreignReassigned: 0, statusIgnored: 0 }
  for (let seed = 1; seed <= Number(process.env['FUZZ_RUNS'] ?? 15); seed++) await new History(seed, coverage).run()
  context.diagnostic(JSON.stringify(coverage))
  for (const [what, count] of Object.entries(coverage)) {
    assert.ok(count >= 10, `case ${what} was covered only ${count} times`)
  }
})
