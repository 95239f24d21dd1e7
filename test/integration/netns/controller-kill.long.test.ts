// SPDX-License-Identifier: Apache-2.0
/**
 * Kills the real controller with SIGKILL at random moments while Services are created, updated and deleted. At every
 * point, no address is assigned to two Services, none lies outside the pool, and a Service keeps the address that it
 * was seen with.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { DaemonProcess } from '../../packaging/daemon-process.ts'

const METALLB = join(import.meta.dirname, '../../../bin/metallb')
const KILL_COUNT = 25
const SERVICE_COUNT = 40
const POOL_SIZE = 30 // Fewer addresses than Services, so that a freed address is always in demand.
const POOL = {
  apiVersion: 'metallb.io/v1beta1',
  kind: 'IPAddressPool',
  metadata: { name: 'a', namespace: 'metallb-system' },
  spec: { addresses: [`192.0.2.1-192.0.2.${POOL_SIZE}`] },
}

/** Returns a seeded linear congruential generator, so that the same seed gives the same operations. */
function createRandomInt(seed: number): (limit: number) => number {
  let state = seed
  return (limit) => {
    state = (state * 1_103_515_245 + 12_345) % 2_147_483_648
    return Math.floor((state / 2_147_483_648) * limit)
  }
}

/** Returns each Service's address according to the status files. */
function readAssignedAddresses(directory: string): Map<string, string> {
  const folder = join(directory, '.status/services')
  const assigned = new Map<string, string>()
  for (const file of existsSync(folder) ? readdirSync(folder) : []) {
    const { metadata, status } = JSON.parse(readFileSync(join(folder, file), 'utf8'))
    const [entry] = status.loadBalancer.ingress ?? []
    if (entry) assigned.set(metadata.name, entry.ip)
  }
  return assigned
}

function assertValidAllocations(assigned: ReadonlyMap<string, string>, when: string): void {
  const ips = [...assigned.values()]
  assert.equal(new Set(ips).size, ips.length, `${when}: an address is assigned twice: ${JSON.stringify([...assigned])}`)
  for (const ip of ips) assert.ok(Number(ip.split('.')[3]) <= POOL_SIZE, `${when}: ${ip} is outside the pool`)
}

test(`the controller loses and duplicates no address over ${KILL_COUNT} kills at random moments`, async (context) => {
  const seed = Date.now() % 1_000_000
  context.diagnostic(`seed ${seed}`)
  const randomInt = createRandomInt(seed)
  const directory = mkdtempSync(join(tmpdir(), 'metallb-kill-'))
  const present = new Set<string>()
  /** Addresses at the last kill of the Services that have existed continuously since. */
  let known = new Map<string, string>()
  const write = (name: string) => {
    const spec = { type: 'LoadBalancer', ports: [{ port: 1 + randomInt(1000) }] }
    const manifest = { apiVersion: 'v1', kind: 'Service', metadata: { name, namespace: 'default' }, spec }
    writeFileSync(join(directory, `${name}.json`), JSON.stringify(manifest))
    present.add(name)
  }
  const remove = (name: string) => {
    rmSync(join(directory, `${name}.json`), { force: true })
    present.delete(name)
    known.delete(name) // A Service that is recreated under this name is a new one.
  }
  try {
    writeFileSync(join(directory, 'pool.json'), JSON.stringify(POOL))
    for (let i = 0; i < SERVICE_COUNT; i++) write(`s${i}`)
    for (let kill = 1; kill <= KILL_COUNT; kill++) {
      const daemon = new DaemonProcess([METALLB, 'controller', '--manifests', directory])
      const closed = once(daemon.child, 'close')
      // Some controllers are killed during startup and some while reconciling.
      if (randomInt(3) > 0) await daemon.ready
      for (let change = randomInt(12); change > 0; change--) {
        const name = `s${randomInt(SERVICE_COUNT)}`
        if (randomInt(3) === 0) remove(name)
        else write(name)
        if (randomInt(2) === 0) await sleep(randomInt(25))
      }
      await sleep(randomInt(60))
      daemon.child.kill('SIGKILL')
      await closed
      const assigned = readAssignedAddresses(directory)
      assertValidAllocations(assigned, `kill ${kill}`)
      for (const [name, ip] of known) {
        assert.equal(assigned.get(name), ip, `kill ${kill}: ${name} was moved or lost its address`)
      }
      known = new Map([...assigned].filter(([name]) => present.has(name)))
    }
    const last = new DaemonProcess([METALLB, 'controller', '--manifests', directory])
    await last.ready
    assert.equal(await last.stop(), 0, last.output)
    const assigned = readAssignedAddresses(directory)
    assertValidAllocations(assigned, 'at the end')
    assert.equal(assigned.size, Math.min(present.size, POOL_SIZE), 'Services get addresses until the pool is exhausted')
    assert.deepEqual(
      [...assigned.keys()].filter((name) => !present.has(name)),
      [],
      'no deleted Service keeps an address',
    )
  } finally {
    rmSync(directory, { recursive: true })
  }
})
