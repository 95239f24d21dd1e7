// SPDX-License-Identifier: Apache-2.0
/** Collects the facts for the responses of the controller's admin API. They lack what only the CLI may read. */

import type { ClusterView } from '../../cluster-state/cluster-view.ts'
import {
  type InputLister,
  listUncachedObjects,
  parseListedFacts,
} from '../../cluster-state/diagnostics/collect-facts.ts'
import { prioritizeForPodCheck } from '../../cluster-state/diagnostics/service-backend-checks.ts'
import { hasSharedService } from '../../cluster-state/diagnostics/status-and-doctor-responses.ts'
import { fetchServiceEndpoints } from '../../cluster-state/service-endpoints.ts'
import type { SpeakerInventory } from '../../cluster-state/speaker-inventory.ts'
import type { ClusterFacts } from '../../diagnostics/cluster-facts.ts'
import type { KubeApi } from '../../kube/api.ts'
import { listObjects } from '../../kube/objects.ts'
import { awaitWithTimeout, type Clock } from '../../lib/clock.ts'
import { OperationalError } from '../../lib/errors.ts'
import type { Service } from '../../model/service/service.ts'
import type { BackendPodProber } from './backend-pod-prober.ts'
import type { InstallationReader } from './installation-facts-reader.ts'

export type FactSources = Readonly<{
  api: KubeApi
  clock: Clock
  speakers: Pick<SpeakerInventory, 'read'>
  readInstallation: InstallationReader
  probePods: BackendPodProber
}>

/** `refresh` repeats cached lookups. `service` is being explained: its endpoints are read, and its Pods come first. */
export type CollectOptions = Readonly<{ refresh?: boolean; service?: Service | null }>

/** Timeout for each read. A user is waiting, and a partial result is more useful than a slow one. */
const READ_TIMEOUT_MS = 2000

/** Collects the facts in parallel. A read that fails or takes too long does not throw, and leaves its fact unknown. */
export async function collectFacts(
  sources: FactSources,
  view: ClusterView,
  { refresh = false, service }: CollectOptions,
): Promise<ClusterFacts> {
  const { api, clock } = sources
  const scope = { namespace: view.configuration.namespace, listsGlobalServices: hasSharedService(view) }
  const [objects, inventory, installation, backends, endpoints] = await Promise.all([
    listUncachedObjects(createTimedLister(sources), scope),
    readInTime(clock, sources.speakers.read()),
    sources.readInstallation(refresh),
    sources.probePods(prioritizeForPodCheck(view, service?.key)),
    service ? readInTime(clock, fetchServiceEndpoints(api, service)) : null,
  ])
  return { ...parseListedFacts(objects, inventory, clock.wallMs()), ...installation, backends, endpoints }
}

/** Creates a lister that gives up after 2 s. */
export function createTimedLister({ api, clock }: FactSources): InputLister {
  return (_input, resource, scope) => readInTime(clock, listObjects(api, resource, scope))
}

async function readInTime<T>(clock: Clock, reading: Promise<T>): Promise<T | null> {
  const tolerated = reading.catch((error: unknown) => {
    if (error instanceof OperationalError) return null
    throw error
  })
  return (await awaitWithTimeout(clock, READ_TIMEOUT_MS, tolerated)) ?? null
}
