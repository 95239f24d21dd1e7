// SPDX-License-Identifier: Apache-2.0
import { Controller } from '../../../../src/controller/controller.ts'
import { type Clock, systemClock } from '../../../../src/lib/clock.ts'
import type { KubeObject } from '../../../../src/lib/kube-object.ts'
import { createLog } from '../../../../src/lib/log.ts'
import { MemoryApiServer } from '../../fake/memory-api-server.ts'
import { NAMESPACE } from '../model/kube-objects.ts'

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
