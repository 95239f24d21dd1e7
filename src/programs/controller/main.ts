// SPDX-License-Identifier: Apache-2.0
/** Entry point of `metallb controller`. Constructs each component once, in dependency order. */

import { systemClock as clock, sleep, within } from '../../lib/clock.ts'
import type { Log } from '../../lib/log.ts'
import type { KubeObject } from '../../lib/object.ts'
import { registerClientMetrics } from '../daemon/client-metrics.ts'
import { type DaemonBase, DEFAULT_NAMESPACE, FAREWELL_MS, openDaemon, runUntilStopped } from '../daemon/daemon.ts'
import { whenUsable } from '../daemon/usable-files.ts'
import type { ControllerFlags } from '../flags/daemon-flags.ts'
import { tlsSettingsOf } from '../listeners/open-listeners.ts'
import { openPage, PAGE_PORT } from '../listeners/page-listener.ts'
import type { ControllerEnvironment } from './cluster.ts'
import { Controller } from './controller.ts'
import { controllerDocuments } from './documents.ts'
import { registerAllocatorMetrics, registerServiceMetrics, registerWebhookMetrics } from './metrics.ts'
import { NO_CLUSTER } from './questions/cluster-reader.ts'
import { occupiedIn } from './questions/occupied.ts'
import { runningIn } from './services.ts'
import { lossesBy, type ObjectChange } from './webhooks/losses.ts'
import { judgeReservation } from './webhooks/reservations.ts'
import type { Webhooks, WebhooksOptions } from './webhooks/webhooks.ts'

/** Time for which webhooks keep serving at shutdown, until API servers learn that this replica is stopping. */
const DRAIN_MS = 2000

/**
 * Runs the controller until SIGTERM or SIGINT, then releases the Lease. Throws OperationalError for an invalid flag or
 * a port in use.
 */
export async function main(flags: ControllerFlags, warnings: readonly string[]): Promise<void> {
  const daemon = await openDaemon('controller', flags, warnings)
  const { log, isInCluster, shown } = daemon
  const started = expectStart(flags, daemon)
  const port = flags['page-port'] ?? (isInCluster ? PAGE_PORT : 0)
  const page = port === 0 ? null : await openPage({ documents: () => shown.documents, port, clock, log })
  const environment = await whenUsable(() => openEnvironment(flags, log), daemon)
  if (environment) {
    const { controller, webhooks } = await openController(environment, flags, daemon)
    const replica = environment.join?.(controller) ?? controller
    await runUntilStopped(daemon, {
      start: async () => {
        await replica.start()
        started()
      },
      stop: async () => {
        await within(clock, FAREWELL_MS, Promise.all([replica.stop(), drained(webhooks)]))
        await webhooks?.close()
        environment.api?.close()
      },
    })
  }
  await page?.close()
  await daemon.close()
}

async function openController(
  environment: ControllerEnvironment,
  flags: ControllerFlags,
  daemon: DaemonBase,
): Promise<Readonly<{ controller: Controller; webhooks: Webhooks | null }>> {
  const { log, metrics, history, shown } = daemon
  const { api, leader, cluster } = environment
  const common = { log, clock, classes: flags['lb-class'] }
  const controller = new Controller({ ...environment, ...common, fillDefaults: api === null, standby: api !== null })
  const { view } = controller
  registerAllocatorMetrics(metrics, view)
  registerServiceMetrics(metrics, view)
  registerClientMetrics(metrics, view)
  let webhooks: Webhooks | null = null
  const certificate = () => {
    const endMs = webhooks?.expiresAtMs() ?? null
    return endMs === null ? null : { endMs, secret: flags['disable-cert-rotation'] ? '' : flags['webhook-secret'] }
  }
  const documents = controllerDocuments({ view, history, leader, cluster, certificate, clock })
  Object.assign(shown, { documents, api })
  const known = {
    reservation: (object: KubeObject) => judgeReservation(object, view),
    losses: (change: ObjectChange) => lossesBy(change, runningIn(view)),
    occupied: () => occupiedIn(view, cluster),
  }
  webhooks = await openWebhooks(flags, environment, { ...daemon, ...known })
  if (webhooks) registerWebhookMetrics(metrics, webhooks)
  return { controller, webhooks }
}

async function openEnvironment(flags: ControllerFlags, log: Log): Promise<ControllerEnvironment> {
  if (flags.manifests === '') return await (await import('./cluster.ts')).openCluster(flags, log)
  const { openDirectory } = await import('../../manifests/directory.ts')
  const namespace = flags.namespace || DEFAULT_NAMESPACE
  const directory = openDirectory(flags.manifests, { namespace, log, role: 'controller' })
  return {
    api: null,
    namespace,
    source: directory,
    sink: directory,
    leader: () => null,
    cluster: NO_CLUSTER,
  }
}

/**
 * Registers the startup readiness condition and returns a function to call once the objects have been listed. With
 * webhooks enabled, readiness depends only on the webhook server, because BGPPeers stored as v1beta1 cannot be listed
 * until a ready controller converts them.
 */
function expectStart(flags: ControllerFlags, { isInCluster, readiness }: DaemonBase): () => void {
  if (isInCluster && flags['webhook-mode'] !== 'disabled') {
    readiness.waitFor('webhooks', 'is starting')
    return () => {}
  }
  readiness.waitFor('objects', isInCluster ? 'waits for the API server to say what there is' : 'reads the directory')
  return () => readiness.met('objects')
}

async function openWebhooks(
  flags: ControllerFlags,
  { api, namespace }: ControllerEnvironment,
  {
    log,
    readiness,
    losses,
    reservation,
    occupied,
  }: DaemonBase & Required<Pick<WebhooksOptions, 'losses' | 'reservation' | 'occupied'>>,
): Promise<Webhooks | null> {
  if (!api || flags['webhook-mode'] === 'disabled') return null
  const { startWebhooks, WEBHOOK_PORT } = await import('./webhooks/webhooks.ts')
  return await startWebhooks({
    api,
    log,
    clock,
    random: Math.random,
    namespace,
    certificate: flags['disable-cert-rotation']
      ? { directory: flags['cert-dir'] }
      : { secretName: flags['webhook-secret'], serviceName: flags['cert-service-name'] },
    tls: tlsSettingsOf(flags),
    port: WEBHOOK_PORT,
    readiness,
    losses,
    reservation,
    occupied,
  })
}

/** Keeps serving webhooks for a short time, so that no admission call fails while the Deployment replaces its Pods. */
async function drained(webhooks: Webhooks | null): Promise<void> {
  if (webhooks?.ready() === true) await sleep(clock, DRAIN_MS)
}
