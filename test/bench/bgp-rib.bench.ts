// SPDX-License-Identifier: Apache-2.0
/** Measures the BGP RIB: memory per Service, and the time to update one Service in a small and in a large table. */
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import type { PeerRoute } from '../../src/bgp/originated-routes.ts'
import { Rib } from '../../src/bgp/rib.ts'
import { buildRoute, EGRESS } from '../framework/builders/bgp/rib-fixture.ts'
import { type Measurement, median } from './measurement.ts'

const PEERS = ['tor-1', 'tor-2', 'tor-3', 'tor-4']
const MEMORY_SERVICE_COUNT = 2000
const [SMALL_SERVICE_COUNT, LARGE_SERVICE_COUNT] = [10, 10_000]
const CHANGES = 1000
const ROUNDS = 9

export function bench(): Promise<readonly Measurement[]> {
  const bytes = median(Array.from({ length: 3 }, measureBytesPerService))
  const rounds = Array.from(
    { length: ROUNDS },
    () => [measureChangeMs(SMALL_SERVICE_COUNT), measureChangeMs(LARGE_SERVICE_COUNT)] as const,
  )
  const [few, many] = [0, 1].map((column) => median(rounds.map((round) => round[column] ?? Number.NaN)))
  const name = `BGP: one changed Service, ${PEERS.length} peers`
  return Promise.resolve([
    {
      name: `BGP: routes of one of 2,000 Services, ${PEERS.length} peers`,
      value: bytes,
      unit: 'bytes',
      threshold: 1500,
    },
    { name: `${name}, among 10,000`, value: many ?? Number.NaN, unit: 'ms', threshold: null },
    {
      name: `${name}, among 10,000 against among 10`,
      value: (many ?? Number.NaN) / (few ?? Number.NaN),
      unit: '',
      threshold: 2.5,
    },
  ])
}

/** Returns a RIB in which the routes of all Services have been sent to all four peers. */
function buildRib(services: number): Rib {
  const rib = new Rib()
  for (const peer of PEERS) rib.establish(peer, EGRESS)
  for (let service = 0; service < services; service++) rib.set(formatServiceKey(service), buildRoutes(service, 0))
  sendAll(rib)
  return rib
}

function sendAll(rib: Rib): void {
  for (const peer of PEERS) for (const _ of rib.generateUpdates(peer));
}

function formatServiceKey(service: number): string {
  return `team-${service % 50}/service-number-${service}`
}

function buildRoutes(service: number, version: number): readonly PeerRoute[] {
  const prefix = `10.${(service >> 16) & 255}.${(service >> 8) & 255}.${service & 255}/32`
  const route = buildRoute(prefix, { communities: [0xfde8_0001, 0xfde8_0100 + version] })
  return PEERS.map((peer) => ({ peer, route }))
}

/**
 * Returns the mean CPU milliseconds per change. Changes alternate between modifying a Service's communities and
 * restoring them.
 */
function measureChangeMs(services: number): number {
  const rib = buildRib(services)
  const changes = Array.from({ length: CHANGES }, (_, index) => {
    const service = Math.floor(index / 2) % services
    return [formatServiceKey(service), buildRoutes(service, (index + 1) % 2)] as const
  })
  const startMs = readThreadCpuMs()
  for (const [name, routes] of changes) {
    rib.set(name, routes)
    sendAll(rib)
  }
  return (readThreadCpuMs() - startMs) / CHANGES
}

/** Returns the CPU time of this thread in milliseconds, which other processes do not affect. */
function readThreadCpuMs(): number {
  const { user, system } = process.threadCpuUsage()
  return (user + system) / 1000
}

setFlagsFromString('--expose-gc')
const collectGarbage: () => void = runInNewContext('gc')

function measureBytesPerService(): number {
  buildRib(MEMORY_SERVICE_COUNT) // Warm up, so that compiled code is not included in the measurement.
  const before = readHeapBytes()
  const rib = buildRib(MEMORY_SERVICE_COUNT)
  const bytes = readHeapBytes() - before
  if (rib.getCounts(PEERS[0] ?? '').sent !== MEMORY_SERVICE_COUNT) throw new Error('the RIB has not sent all routes')
  return bytes / MEMORY_SERVICE_COUNT
}

function readHeapBytes(): number {
  for (let time = 0; time < 3; time++) collectGarbage()
  return process.memoryUsage().heapUsed
}
