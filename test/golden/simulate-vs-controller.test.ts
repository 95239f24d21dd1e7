// SPDX-License-Identifier: Apache-2.0
/**
 * Property tests that `simulate A --then B` predicts what a running controller does when it sees A and then B, with
 * changed or unchanged pools.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import * as fc from 'fast-check'
import { Controller } from '../../src/controller/controller.ts'
import { parseServiceStatus } from '../../src/ipam/service-status.ts'
import { systemClock } from '../../src/lib/clock.ts'
import type { KubeObject } from '../../src/lib/kube-object.ts'
import { createLog } from '../../src/lib/log.ts'
import { MemoryApiServer } from '../framework/fake/memory-api-server.ts'
import { runSimulate } from '../framework/run-simulate.ts'

const scratch = mkdtempSync(join(tmpdir(), 'metallb-golden-'))
after(() => rmSync(scratch, { recursive: true }))

const buildPool = (name: string, first: number, last: number): KubeObject => ({
  apiVersion: 'metallb.io/v1beta1',
  kind: 'IPAddressPool',
  metadata: { name, namespace: 'metallb-system', labels: {}, annotations: {} },
  spec: { addresses: [`192.0.2.${first}-192.0.2.${last}`] },
})

type ServiceRequest = Readonly<{ name: string; wants: string; shares: boolean; port: number; day: number }>

const buildService = ({ name, wants, shares, port, day }: ServiceRequest): KubeObject => ({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: {
    name,
    namespace: 'default',
    labels: {},
    annotations: {
      ...(wants === '' ? {} : { 'metallb.io/loadBalancerIPs': wants }),
      ...(shares ? { 'metallb.io/allow-shared-ip': 'k' } : {}),
    },
    creationTimestamp: `2026-01-0${day}T00:00:00Z`,
  },
  spec: { type: 'LoadBalancer', ports: [{ port }] },
})

const requestArbitrary = fc.record({
  name: fc.constantFrom('a', 'b', 'c', 'd', 'e'),
  wants: fc.constantFrom('', '', '192.0.2.2', '192.0.2.12'),
  shares: fc.boolean(),
  port: fc.constantFrom(80, 81),
  day: fc.integer({ min: 1, max: 5 }),
})
const services = fc.uniqueArray(requestArbitrary, { selector: ({ name }) => name, maxLength: 5 })
const rangeEnds = fc.integer({ min: 1, max: 5 })

async function allocateWithController(
  first: readonly KubeObject[],
  second: readonly KubeObject[],
  deleted: readonly string[],
) {
  const api = new MemoryApiServer()
  api.apply(...first)
  const client = api.createClient()
  const log = createLog('error', () => {})
  const options = { namespace: 'metallb-system', classes: [], fillDefaults: true }
  const controller = new Controller({ source: client, sink: client, log, clock: systemClock, ...options })
  await controller.start()
  for (const name of deleted) api.delete('Service', 'default', name)
  api.apply(...second)
  await controller.idle()
  await controller.stop()
  const all = [...api.objects.values()].filter(({ kind }) => kind === 'Service')
  return Object.fromEntries(all.map((object) => [object.metadata.name, getAddressOrReason(object)]))
}

function getAddressOrReason(object: KubeObject): string {
  const { ips, condition } = parseServiceStatus(object)
  return ips.join() || (condition?.reason ?? '')
}

async function allocateWithSimulate(
  first: readonly KubeObject[],
  second: readonly KubeObject[],
  deleted: readonly string[],
) {
  const files = [first, second].map((items, at) => {
    const file = join(scratch, `${at}.json`)
    writeFileSync(file, JSON.stringify({ apiVersion: 'v1', kind: 'List', items }))
    return file
  })
  const deletions = deleted.map((name) => `--delete Service/default/${name}`).join(' ')
  const { text } = await runSimulate(`${files[0]} --then ${files[1]} ${deletions}`)
  const found: { services: { name: string; ips: string[]; error: { code: string } | null }[] } = JSON.parse(text)
  return Object.fromEntries(found.services.map(({ name, ips, error }) => [name, ips.join() || error?.code]))
}

test('metallb simulate allocates the same addresses as the controller for random Services, changed pools and deletions', async () => {
  await fc.assert(
    fc.property(
      services,
      services,
      rangeEnds,
      rangeEnds,
      fc.subarray(['a', 'b', 'c']),
      async (one, two, m, n, chosen) => {
        const first = [buildPool('p', 1, m), ...one.map(buildService)]
        const second = [buildPool('p', 1, n), buildPool('q', 11, 12), ...two.map(buildService)]
        const firstNames = new Set<string>(one.map(({ name }) => name))
        const secondNames = new Set<string>(two.map(({ name }) => name))
        const deleted = chosen.filter((name) => firstNames.has(name) && !secondNames.has(name))

        assert.deepEqual(
          await allocateWithSimulate(first, second, deleted),
          await allocateWithController(first, second, deleted),
        )
      },
    ),
    { numRuns: 100 },
  )
})

/** Formats each Service's result as `<name> <address>` or `<name> none`. */
function formatAddresses(found: Readonly<Record<string, string | undefined>>): string[] {
  return Object.entries(found).map(([name, result = '']) => `${name} ${/^\d/.test(result) ? result : 'none'}`)
}

/**
 * A pool without autoAssign, so that a Service can leave pool p on request while others wait for a free address there.
 */
const manualPool = { ...buildPool('q', 12, 12), spec: { addresses: ['192.0.2.12/32'], autoAssign: false } }

test('metallb simulate allocates the same addresses as the controller for random Services, unchanged pools and deletions', async () => {
  await fc.assert(
    fc.property(services, services, rangeEnds, fc.subarray(['a', 'b', 'c']), async (one, changed, m, chosen) => {
      const pools = [buildPool('p', 1, m), manualPool]
      const touched = new Set<string>(changed.map(({ name }) => name))
      const deleted = one.flatMap(({ name }) => (chosen.includes(name) && !touched.has(name) ? [name] : []))
      // Most Services are unchanged, so no watch event makes the controller reconcile them.
      const first = [...pools, ...one.map(buildService)]
      const second = [...pools, ...changed.map(buildService)]
      const [predicted, actual] = [
        await allocateWithSimulate(first, second, deleted),
        await allocateWithController(first, second, deleted),
      ]
      assert.deepEqual(formatAddresses(predicted).toSorted(), formatAddresses(actual).toSorted())
    }),
    { numRuns: 300 },
  )
})
