// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../../test/sim/clock.ts'
import { StatusStore } from '../../../../test/sim/status-store.ts'
import { SimLinks } from '../../../../test/sim/wire.ts'
import { READINGS } from '../../../../test/speaker/peers-sample.ts'
import type { KubeApi } from '../../../kube/api.ts'
import { createLog } from '../../../lib/log.ts'
import { listAt } from '../../../lib/unchecked.ts'
import { EMPTY_SURROUNDING } from '../../../model/network.ts'
import { Reports } from './reports.ts'

/** With 300 speakers, each may write about every 4 s. */
const MEMBERS = new Set(Array.from({ length: 300 }, (_, at) => `node-${at}`))
const FINDING = { code: 'mtuDiffers', severity: 'warning', message: 'eth0 is larger', fix: '' } as const
const PROBED = {
  ...EMPTY_SURROUNDING,
  strangers: [{ address: '192.0.2.1', mac: '02:00:00:00:00:01' }],
  probedPools: ['lan/5d41402a'],
}

test('SpeakerStatusReporter does not let a rate-limited ConfigurationState write delay or overwrite a later urgent one', async () => {
  const clock = new SimClock()
  const store = new StatusStore(clock)
  /** The number of external hosts in each write. */
  const written: number[] = []
  const api: KubeApi = {
    request(request) {
      if (request.path.endsWith('/speaker-node-0/status'))
        written.push(listAt(request.body, 'status', 'externalHosts').length)
      return store.request(request)
    },
    stream: (request) => store.stream(request),
    close: () => {},
  }
  const reports = new Reports({
    api,
    namespace: 'metallb-system',
    node: 'node-0',
    links: new SimLinks([]),
    excludeInterfaces: [],
    ring: () => MEMBERS,
    reportsBgp: () => false,
    whySilent: () => null,
    otherSender: () => null,
    reachable: async () => {},
    decided: async () => {},
    peers: { ...READINGS, node: 'node-0' },
    clock,
    log: createLog('none'),
  })
  reports.observer.problems([])
  await reports.begin(null)
  await clock.advance(61_000)
  written.length = 0

  reports.found([FINDING])
  await clock.advance(10)
  assert.equal(written.length, 0, 'the first write waits for the rate limit')
  reports.surrounded(PROBED)
  await clock.advance(100)
  assert.equal(written.at(-1), 1, 'the urgent write is sent at once')
  const { length } = written
  await clock.advance(60_000)
  assert.deepEqual(written.slice(length), [], 'no older status follows it')

  reports.found([])
  await clock.advance(10)
  assert.equal(written.length, length, 'later writes are rate-limited again')
  await clock.advance(60_000)
  assert.deepEqual(written.slice(length), [1])
  await reports.stop()
})
