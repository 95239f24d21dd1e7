// SPDX-License-Identifier: Apache-2.0

import type { ExplainInputs } from '../../../../src/cluster-state/responses/explain-types.ts'
import { buildAllocationTable } from '../../../../src/cluster-state/responses/service-dry-run.ts'
import type { AnnouncersByService } from '../../../../src/cluster-state/responses/service-status-rows.ts'
import type { StatusSources } from '../../../../src/cluster-state/status-sources.ts'
import { Controller } from '../../../../src/controller/controller.ts'
import { type Clock, systemClock } from '../../../../src/lib/clock.ts'
import type { KubeObject } from '../../../../src/lib/kube-object.ts'
import { createLog } from '../../../../src/lib/log.ts'
import { MemoryApiServer } from '../../fake/memory-api-server.ts'
import { NAMESPACE } from '../model/kube-objects.ts'
import { UNREAD_FACTS } from './cluster-snapshot.ts'

/** Starts a controller on an in-memory API server that has these objects. The caller must stop it. */
export async function startController(objects: readonly KubeObject[], clock: Clock = systemClock): Promise<Controller> {
  const api = new MemoryApiServer()
  api.apply(...objects)

  const client = api.createClient()
  const common = { namespace: NAMESPACE, classes: [], fillDefaults: true, clock }
  const controller = new Controller({ source: client, sink: client, log: createLog('none'), ...common })
  await controller.start()
  return controller
}

/** Builds the input of `status`, `doctor` and `explain` from a controller's caches. All other facts are unknown. */
export async function buildStatusSources(
  { view }: Controller,
  announcers: AnnouncersByService = null,
): Promise<StatusSources & ExplainInputs> {
  const { model } = view.configuration
  const table = model && (await buildAllocationTable(view, model))

  return {
    view: {
      ...view,
      listAnnouncers: () => announcers,
      listFreeAddresses: (pool, family) => table?.listFree(pool, family) ?? [],
    },
    cluster: UNREAD_FACTS,
    history: { findEntries: () => [] },
    leader: () => null,
    certificate: () => null,
    nowMs: 0,
    listNetworkPolicies: () => Promise.resolve(null),
    mayHavePluginPolicies: () => Promise.resolve(false),
    fetchEndpoints: () => Promise.resolve(null),
  }
}
