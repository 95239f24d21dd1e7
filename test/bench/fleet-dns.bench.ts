// SPDX-License-Identifier: Apache-2.0
/**
 * Measures the time from a routing decision of the fleet controller until its DNS server returns the new address, with
 * 1,000 hostnames.
 */
import { Resolver } from 'node:dns/promises'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { PowerDnsPublisher } from '../../src/features/fleet/fleet-controller/publish/powerdns-publisher.ts'
import { systemClock as clock } from '../../src/lib/clock.ts'
import { createLog } from '../../src/lib/log.ts'
import { createStaticServerPods, mountControlKeys, startHaproxy } from '../framework/netns/control-port.ts'
import { pollUntil } from '../framework/netns/poll.ts'
import { startNameServer } from '../framework/netns/powerdns.ts'
import { DNS_CONFIG, evaluateGlobalService, ZONE } from '../integration/interop/fleet-dns-fixture.ts'
import { type Measurement, median } from './measurement.ts'

const [PORT, API_PORT] = [22_053, 22_081]
const POD_IP = '127.0.22.1'
const HOSTNAME_COUNT = 1000
const ROUNDS = 20
const WEIGHTS = { a: 1, b: 0 }
const ADDRESSES = ['192.0.2.10', '192.0.2.60']

const formatHostname = (index: number) => `name-${index}.${ZONE}`

/** Moves one hostname back and forth between two clusters. */
export async function bench(): Promise<readonly Measurement[]> {
  const directory = mkdtempSync(join(tmpdir(), 'metallb-names-'))
  const keys = await mountControlKeys(directory)
  const control = startHaproxy({ directory, keys, podIp: POD_IP }, `127.0.0.1:${API_PORT}`)
  const server = await startNameServer({ directory, keys, address: '127.0.0.1', port: PORT, apiPort: API_PORT })
  const publisher = new PowerDnsPublisher({
    config: DNS_CONFIG,
    servers: createStaticServerPods(keys, POD_IP),
    resolver: '127.0.0.1:1',
    clock,
    hasExternalDns: false,
    isEveryClusterRead: () => true,
    random: Math.random,
    log: createLog('none'),
    onChange: () => {},
  })
  try {
    for (let index = 0; index < HOSTNAME_COUNT; index++) {
      publisher.publish(
        `default/${index}`,
        evaluateGlobalService({ hostname: formatHostname(index), weights: WEIGHTS }),
      )
    }
    await waitForDnsAnswer(formatHostname(HOSTNAME_COUNT - 1), ADDRESSES[0])
    const latenciesMs: number[] = []
    for (let round = 1; round <= ROUNDS; round++) {
      const startMs = performance.now()
      publisher.publish(
        'default/0',
        evaluateGlobalService({ hostname: formatHostname(0), weights: WEIGHTS }, ...(round % 2 ? ['a'] : [])),
      )
      await waitForDnsAnswer(formatHostname(0), ADDRESSES[round % 2])
      latenciesMs.push(performance.now() - startMs)
    }
    const name = `a decision about one of ${HOSTNAME_COUNT.toLocaleString('en-US')} names is answered by DNS`
    return [
      { name: `${name}, median`, value: median(latenciesMs), unit: 'ms', threshold: null },
      {
        name: `${name}, the longest of ${ROUNDS}`,
        value: Math.max(...latenciesMs),
        unit: 'ms',
        threshold: null,
      },
    ]
  } finally {
    publisher.close()
    for (const program of [control, server]) program.signal('SIGKILL')
    await server.waitForExit()
    rmSync(directory, { recursive: true })
  }
}

/** Waits until the DNS server resolves `name` to `address`. */
async function waitForDnsAnswer(name: string, address: string | undefined): Promise<void> {
  const resolver = new Resolver({ timeout: 1000, tries: 1 })
  resolver.setServers([`127.0.0.1:${PORT}`])
  const resolvesToAddress = async () => (await resolver.resolve4(name).catch(() => []))[0] === address || undefined
  await pollUntil(resolvesToAddress, () => `${name} does not resolve to ${address}`)
}
