// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { Resolver } from 'node:dns/promises'
import { test } from 'node:test'
import { buildEvaluation } from '../../../../../test/framework/builders/fleet-evaluation.ts'
import { SimClock } from '../../../../../test/framework/fake/clock.ts'
import { createLog } from '../../../../lib/log.ts'
import type { DnsOrHaproxyPod } from './dns-haproxy-pod-cache.ts'
import { PowerDnsPublisher } from './powerdns-publisher.ts'

const KEY = 'default/shop'

/** `pods` is null if another replica updates the PowerDNS Pods. */
function createFixture(pods: readonly DnsOrHaproxyPod[] | null) {
  const clock = new SimClock()
  const publisher = new PowerDnsPublisher({
    config: { zones: ['example.com'], nameServers: [{ cluster: 'a', ips: [] }] },
    servers: { pods: () => pods, keyDirectory: '' },
    resolver: null,
    isEveryClusterRead: () => true,
    hasExternalDns: false,
    clock,
    random: () => 0,
    log: createLog('none'),
    onChange: () => {},
  })
  return { clock, publisher }
}

test('leaves no timer running if it is closed while a rebuild of the zones is scheduled', () => {
  const { clock, publisher } = createFixture([])

  const idleTimerCount = clock.pendingTimerCount
  publisher.onSyncComplete()
  assert.equal(clock.pendingTimerCount, idleTimerCount + 1, 'the first sync schedules a rebuild')

  publisher.close()
  assert.equal(clock.pendingTimerCount, 0)
})

test('PowerDnsPublisher reports a zone that it cannot update', async () => {
  const { clock, publisher } = createFixture([])

  publisher.publish(KEY, buildEvaluation('a'))
  await clock.advance(5000)

  assert.deepEqual(publisher.getProblem(KEY), {
    code: 'dnsUnreachable',
    message: 'The fleet controller cannot update the records of example.com: none of its Pods is running',
  })
  publisher.close()
})

test('PowerDnsPublisher reports a zone that is delegated elsewhere, with the missing records', async (t) => {
  t.mock.method(Resolver.prototype, 'resolveNs', async () => ['ns.example.org'])
  const { clock, publisher } = createFixture(null)

  publisher.publish(KEY, buildEvaluation('a'))
  await clock.advance(15_000)

  assert.deepEqual(publisher.getProblem(KEY), {
    code: 'zoneNotDelegated',
    message:
      'Clients cannot resolve example.com: the resolver finds other name servers: ns.example.org. The parent zone needs: example.com. 3600 IN NS ns-a.example.com.',
  })
  publisher.close()
})
