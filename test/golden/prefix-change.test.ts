// SPDX-License-Identifier: Apache-2.0
/**
 * Property tests that each Service keeps its IPv6 suffix when the prefix of its pool changes, so that none gets the
 * suffix of another. They run the controller with its grace periods, the allocator in batches, and `simulate`.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import * as fc from 'fast-check'
import { Controller } from '../../src/controller/controller.ts'
import { Allocator, type AllocatorServiceEntry } from '../../src/ipam/allocator.ts'
import { parseServiceStatus } from '../../src/ipam/service-status.ts'
import type { KubeObject } from '../../src/lib/kube-object.ts'
import { createLog } from '../../src/lib/log.ts'
import * as parsed from '../framework/builders/ipam/parsed-objects.ts'
import { SimClock } from '../framework/fake/clock.ts'
import { MemoryApiServer } from '../framework/fake/memory-api-server.ts'
import { runSimulate } from '../framework/run-simulate.ts'

const scratch = mkdtempSync(join(tmpdir(), 'metallb-prefix-change-'))
after(() => rmSync(scratch, { recursive: true }))

/** The old range has the suffixes ::1 to ::9. The new one ends at ::6, and a second range has room for all others. */
const OLD_RANGES = ['192.0.2.0/24', 'fd0a::1-fd0a::9']
const NEW_RANGES = ['192.0.2.0/24', 'fd0b::1-fd0b::6', 'fd0b::100/120']
const LAST_KEPT_SUFFIX = 6

type Policy = 'SingleStack' | 'PreferDualStack' | 'RequireDualStack'
/** A Service before the change. A new Service has the suffix 0, and no address. */
type Subject = Readonly<{ name: string; suffix: number; policy: Policy; day: number; port: number; key: string }>
type Addresses = Readonly<Record<string, readonly string[]>>

const policyArbitrary = fc.constantFrom<Policy>('SingleStack', 'PreferDualStack', 'RequireDualStack')
const dayArbitrary = fc.integer({ min: 1, max: 4 })

/** Generates Services in any order and of any age. Each address has one Service, or two that share it. */
const existingArbitrary: fc.Arbitrary<Subject[]> = fc
  .uniqueArray(
    fc.record({
      suffix: fc.integer({ min: 1, max: 9 }),
      policy: policyArbitrary,
      days: fc.array(dayArbitrary, { minLength: 1, maxLength: 2 }),
    }),
    { selector: ({ suffix }) => suffix, minLength: 2 },
  )
  .map((addresses) =>
    addresses.flatMap(({ suffix, policy, days }, index) => {
      const key = days.length > 1 ? `key-${suffix}` : ''
      return days.map((day, at) => ({ name: `old-${index}-${at}`, suffix, policy, day, port: 80 + at, key }))
    }),
  )

const newArbitrary: fc.Arbitrary<Subject[]> = fc
  .array(fc.record({ policy: policyArbitrary, day: dayArbitrary }), { maxLength: 3 })
  .map((items) => items.map((item, index) => ({ ...item, name: `new-${index}`, suffix: 0, port: 80, key: '' })))

function listAddresses({ suffix, policy }: Subject, prefix: string): string[] {
  if (suffix === 0) return []
  return policy === 'SingleStack' ? [`${prefix}${suffix}`] : [`192.0.2.${100 + suffix}`, `${prefix}${suffix}`]
}

/** Asserts that each Service has a new IPv6 address, keeps its suffix if that fits, and has no suffix of another. */
function assertSuffixesKept(subjects: readonly Subject[], addresses: Addresses): void {
  const keepers = subjects.filter(({ suffix }) => suffix > 0 && suffix <= LAST_KEPT_SUFFIX)
  const kept = new Set(keepers.map(({ suffix }) => `fd0b::${suffix}`))

  for (const subject of subjects) {
    const ips = addresses[subject.name] ?? []
    if (keepers.includes(subject)) {
      assert.deepEqual(ips, listAddresses(subject, 'fd0b::'), subject.name)
    } else {
      const ipv6 = ips.find((ip) => ip.startsWith('fd0b::')) ?? assert.fail(`${subject.name} has ${ips.join()}`)
      assert.ok(!kept.has(ipv6), `${subject.name} has ${ipv6}`)
    }
  }
}

function buildPool(addresses: readonly string[]): KubeObject {
  const metadata = { name: 'lan', namespace: 'metallb-system', labels: {}, annotations: {} }
  return { apiVersion: 'metallb.io/v1beta1', kind: 'IPAddressPool', metadata, spec: { addresses } }
}

function buildService(subject: Subject): KubeObject {
  const { name, policy, day, port, key } = subject
  const annotations = key === '' ? {} : { 'metallb.io/allow-shared-ip': key }
  const ipFamilies = policy === 'SingleStack' ? ['IPv6'] : ['IPv4', 'IPv6']
  return {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name, namespace: 'default', labels: {}, annotations, creationTimestamp: `2026-01-0${day}T00:00:00Z` },
    spec: { type: 'LoadBalancer', ipFamilyPolicy: policy, ipFamilies, ports: [{ port }] },
    status: { loadBalancer: { ingress: listAddresses(subject, 'fd0a::').map((ip) => ({ ip })) } },
  }
}

/** Runs a controller with its grace periods on simulated time. */
class ControllerRun {
  readonly api = new MemoryApiServer({ versioned: true })
  readonly #clock = new SimClock()
  #controller: Controller | undefined

  async start(): Promise<void> {
    const client = this.api.createClient()
    this.#controller = new Controller({
      source: client,
      sink: client,
      log: createLog('error', () => {}),
      clock: this.#clock,
      namespace: 'metallb-system',
      classes: [],
      fillDefaults: true,
      installation: { check: async () => () => null },
    })
    await this.#controller.start()
  }

  async stop(): Promise<void> {
    await this.#controller?.stop()
  }

  /** Lets `ms` pass, and returns the addresses of each Service. */
  async advance(ms: number): Promise<Addresses> {
    await this.#controller?.idle()
    await this.#clock.advance(ms)
    await this.#controller?.idle()

    const services = [...this.api.objects.values()].filter(({ kind }) => kind === 'Service')
    return Object.fromEntries(services.map((object) => [object.metadata.name, parseServiceStatus(object).ips]))
  }
}

async function startWithOldPrefix(existing: readonly Subject[]): Promise<ControllerRun> {
  const run = new ControllerRun()
  run.api.apply(buildPool(OLD_RANGES), ...existing.map(buildService))
  await run.start()
  await run.advance(60_000)
  return run
}

async function simulate(existing: readonly Subject[]): Promise<Addresses> {
  const steps = [[buildPool(OLD_RANGES), ...existing.map(buildService)], [buildPool(NEW_RANGES)]]
  const files = steps.map((items, at) => {
    const file = join(scratch, `${at}.json`)
    writeFileSync(file, JSON.stringify({ apiVersion: 'v1', kind: 'List', items }))
    return file
  })

  const { text } = await runSimulate(files.join(' --then '))
  const found: { services: { name: string; ips: string[] }[] } = JSON.parse(text)
  return Object.fromEntries(found.services.map(({ name, ips }) => [name, ips]))
}

test('property: the controller keeps the suffixes after a prefix change, exactly as simulate predicts', async () => {
  const property = fc.asyncProperty(existingArbitrary, async (existing) => {
    const run = await startWithOldPrefix(existing)

    run.api.apply(buildPool(NEW_RANGES))
    const addresses = await run.advance(3000)
    await run.stop()

    assertSuffixesKept(existing, addresses)
    assert.deepEqual(await simulate(existing), addresses)
  })
  await fc.assert(property, { numRuns: 40 })
})

test('property: neither a restart nor a Service that is created during the grace period takes a suffix', async () => {
  const restartArbitrary = fc.constantFrom('never', 'across the change', 'during the grace period')
  const property = fc.asyncProperty(existingArbitrary, newArbitrary, restartArbitrary, async (old, added, restart) => {
    const run = await startWithOldPrefix(old)

    if (restart === 'across the change') await run.stop()
    run.api.apply(buildPool(NEW_RANGES))
    await run.advance(1000)
    if (restart === 'during the grace period') await run.stop()
    run.api.apply(...added.map(buildService))
    if (restart !== 'never') await run.start()
    const addresses = await run.advance(10_000)
    await run.stop()

    assertSuffixesKept([...old, ...added], addresses)
  })
  await fc.assert(property, { numRuns: 60 })
})

test('the controller changes the prefix only after the grace period, and stores nothing but the status', async () => {
  const run = await startWithOldPrefix([{ name: 'web', suffix: 5, policy: 'SingleStack', day: 1, port: 80, key: '' }])
  const listObjects = () => [...run.api.objects.values()].map(({ kind, metadata }) => [kind, metadata.annotations])
  const before = listObjects()

  run.api.apply(buildPool(NEW_RANGES))

  assert.deepEqual(await run.advance(2900), { web: ['fd0a::5'] })
  assert.deepEqual(await run.advance(100), { web: ['fd0b::5'] })
  assert.deepEqual(listObjects(), before)
  await run.stop()
})

function buildEntry(subject: Subject): AllocatorServiceEntry {
  const { name, policy, day, port, key } = subject
  const service = parsed.buildService(name, {
    ...(policy === 'SingleStack' ? parsed.IPV6_ONLY : { ...parsed.PREFER_DUAL_STACK, ipFamilyPolicy: policy }),
    ...parsed.withIngressIps(...listAddresses(subject, 'fd0a::')),
    ...parsed.withPorts(`TCP/${port}`),
    ...parsed.withMetallbAnnotations({ 'allow-shared-ip': key }),
    createdMs: day,
  })
  return { service, readable: true, lastEvents: null }
}

test('property: Allocator keeps the suffixes if the grace periods end in any order, with restarts in between', async () => {
  // Each Service has a grace period of its own, so a pass may have any subset of the Services.
  const batchesArbitrary = fc.tuple(existingArbitrary, newArbitrary).chain(([existing, added]) => {
    const subjects = [...existing, ...added]
    const batch = fc.record({ members: fc.subarray(subjects), restarts: fc.boolean() })
    const batches = fc.array(batch, { maxLength: 5 })
    return fc.tuple(fc.constant(subjects), batches)
  })

  const property = fc.property(batchesArbitrary, ([subjects, batches]) => {
    const entries = new Map(subjects.map((subject) => [`default/${subject.name}`, buildEntry(subject)]))
    const frozen = new Set(entries.keys())
    const startAllocator = () => {
      const started = new Allocator(entries, ({ key }) => frozen.has(key))
      started.configure({ pools: [parsed.buildPool('lan', NEW_RANGES.join(' '))], pendingPools: [] }, '')
      started.reconcile().toArray()
      return started
    }

    let allocator = startAllocator()
    for (const { members, restarts } of [...batches, { members: subjects, restarts: false }]) {
      for (const { name } of members) {
        frozen.delete(`default/${name}`)
        allocator.requeue(`default/${name}`)
      }
      if (restarts) allocator = startAllocator()
      else allocator.reconcile().toArray()
    }

    const addresses = entries.values().map(({ service }) => [service.name, service.ingress.map(({ ip }) => ip)])
    assertSuffixesKept(subjects, Object.fromEntries(addresses))
  })
  await fc.assert(property, { numRuns: 300 })
})
