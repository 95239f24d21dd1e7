// SPDX-License-Identifier: Apache-2.0
/** Failure scenarios for the controllers, the API server and etcd. */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { listAssignedAddresses, waitForAddress } from '../../framework/apiserver/controller-fixture.ts'
import { buildService } from '../../framework/apiserver/object-builders.ts'
import type { FailureFixture } from './failure-fixture.ts'
import { restartSpeaker } from './speaker-scenarios.ts'

/** Duration of the API server outage in seconds. */
const API_OUTAGE_SECONDS = Number(process.env['FAILURES_AWAY_SECONDS'] ?? 20)

/** Maximum number of warnings that one component may log in the second half of the outage. */
const MAX_WARNINGS = 3

/** Kills all controllers and restarts them. A Service that is created in between stays pending until then. */
export async function crashControllers(fixture: FailureFixture): Promise<void> {
  await Promise.all(fixture.controllers.map((controller) => controller.kill()))
  await fixture.createService('late')
  await sleep(3000)
  assert.equal((await listAssignedAddresses(fixture.server)).get('late'), '')
  await fixture.startControllers()
  await waitForAddress(fixture.server, 'late')
  await fixture.server.client.delete(buildService('late'))
}

/**
 * Stops the API server for the configured outage. Halfway through, a speaker is restarted, as a kubelet may do without
 * an API server.
 */
export async function interruptApiServer(fixture: FailureFixture): Promise<void> {
  await fixture.server.kill()
  await sleep((API_OUTAGE_SECONDS * 1000) / 2)
  await restartSpeaker(fixture)
  const since = new Date().toISOString()
  await sleep((API_OUTAGE_SECONDS * 1000) / 2)
  // A status write that keeps failing is logged once a minute.
  const repeatedWarnings = Math.floor(API_OUTAGE_SECONDS / 2 / 60)
  for (const component of fixture.processes) {
    const warnings = component.lines.filter(({ ts, level }) => level === 'warn' && ts > since)
    assert.ok(
      warnings.length <= MAX_WARNINGS + repeatedWarnings,
      `too many warnings while the API server is unavailable: ${component.formatLogTail()}`,
    )
  }
  await fixture.server.start()
}

/**
 * Takes an etcd backup that contains the Services `kept` and `gone`, and then runs `work`. After the backup, `gone` is
 * deleted and `young` gets its former address. After a restore, `gone` must have that address again, and no other
 * Service may have it.
 */
export async function withEtcdBackup<T>(fixture: FailureFixture, work: () => Promise<T>): Promise<T> {
  const { server } = fixture
  for (const name of ['kept', 'gone']) {
    await fixture.createService(name)
    await waitForAddress(server, name)
  }
  await server.backUp()
  await server.client.delete(buildService('gone'))
  await fixture.createService('young')
  await waitForAddress(server, 'young')
  // Real backups are hours old, so resourceVersions must have advanced by more than the API server writes at startup.
  for (let round = 0; round < 100; round++) {
    await server.client.apply(buildService('kept', {}, { labels: { round: `${round}` } }))
  }
  return await work()
}

export async function restoreEtcd(fixture: FailureFixture): Promise<void> {
  const { server } = fixture
  const beforeRestore = await listAssignedAddresses(server)
  await server.restore()
  await fixture.createService('next')
  await waitForAddress(server, 'next')
  const afterRestore = await listAssignedAddresses(server)
  assert.equal(
    afterRestore.get('gone'),
    beforeRestore.get('young'),
    'the restored Service must have its previous address',
  )
  for (const name of ['near', 'far', 'kept']) assert.equal(afterRestore.get(name), beforeRestore.get(name))
  assert.equal(
    new Set(afterRestore.values()).size,
    afterRestore.size,
    `an address is assigned twice: ${JSON.stringify([...afterRestore])}`,
  )
  for (const name of ['kept', 'gone', 'next']) await server.client.delete(buildService(name))
}
