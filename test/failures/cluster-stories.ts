// SPDX-License-Identifier: Apache-2.0
/** Failure scenarios for the controllers, the API server and etcd. */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { service } from '../../lab/cluster/objects.ts'
import { addressOf, holdings } from '../cluster/controller-stage.ts'
import type { FailureScene } from './failure-scene.ts'
import { speakerStops } from './speaker-stories.ts'

/** Duration of the API server outage in seconds. */
const AWAY_S = Number(process.env['FAILURES_AWAY_SECONDS'] ?? 20)

/** Maximum number of warnings that one component may log in the second half of the outage. */
const MOST_TOLD = 3

/** Kills all controllers and restarts them. A Service that is created in between stays pending until then. */
export async function controllersCrash(scene: FailureScene): Promise<void> {
  await Promise.all(scene.controllers.map((controller) => controller.kill()))
  await scene.serve('late')
  await sleep(3000)
  assert.equal((await holdings(scene.server)).get('late'), '')
  await scene.startControllers()
  await addressOf(scene.server, 'late')
  await scene.server.client.delete(service('late'))
}

/**
 * Stops the API server for the configured outage. Halfway through, a speaker is restarted, as a kubelet may do without
 * an API server.
 */
export async function apiServerIsAway(scene: FailureScene): Promise<void> {
  await scene.server.kill()
  await sleep((AWAY_S * 1000) / 2)
  await speakerStops(scene)
  const since = new Date().toISOString()
  await sleep((AWAY_S * 1000) / 2)
  for (const program of scene.programs) {
    const warnings = program.lines.filter(({ ts, level }) => level === 'warn' && ts > since)
    assert.ok(
      warnings.length <= MOST_TOLD,
      `too many warnings while the API server is unavailable: ${program.lastWords()}`,
    )
  }
  await scene.server.start()
}

/**
 * Takes an etcd backup that contains the Services `kept` and `gone`, and then runs `work`. After the backup, `gone` is
 * deleted and `young` gets its former address. After a restore, `gone` must have that address again, and no other
 * Service may have it.
 */
export async function withBackup<T>(scene: FailureScene, work: () => Promise<T>): Promise<T> {
  const { server } = scene
  for (const name of ['kept', 'gone']) {
    await scene.serve(name)
    await addressOf(server, name)
  }
  await server.backUp()
  await server.client.delete(service('gone'))
  await scene.serve('young')
  await addressOf(server, 'young')
  // Real backups are hours old, so resourceVersions must have advanced by more than the API server writes at startup.
  for (let round = 0; round < 100; round++) {
    await server.client.apply(service('kept', {}, { labels: { round: `${round}` } }))
  }
  return await work()
}

export async function etcdIsRestored(scene: FailureScene): Promise<void> {
  const { server } = scene
  const later = await holdings(server)
  await server.restore()
  await scene.serve('next')
  await addressOf(server, 'next')
  const held = await holdings(server)
  assert.equal(held.get('gone'), later.get('young'), 'the restored Service must have its previous address')
  for (const name of ['near', 'far', 'kept']) assert.equal(held.get(name), later.get(name))
  assert.equal(new Set(held.values()).size, held.size, `an address is assigned twice: ${JSON.stringify([...held])}`)
  for (const name of ['kept', 'gone', 'next']) await server.client.delete(service(name))
}
