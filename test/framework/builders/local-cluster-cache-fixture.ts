// SPDX-License-Identifier: Apache-2.0
/** Builds a LocalClusterCache and the watch events that its tests apply. */

import { LocalClusterCache } from '../../../src/features/fleet/fleet-controller/local-cluster-cache.ts'
import type { KubeObject, ObjectWatchEvent } from '../../../src/lib/kube-object.ts'
import { createLog } from '../../../src/lib/log.ts'
import { SimClock } from '../fake/clock.ts'
import { ScriptedKubeApi } from '../fake/scripted-api.ts'

export function createFixture(responses: readonly object[] = []) {
  const api = new ScriptedKubeApi()
  api.responses.push(...responses)
  const changed: string[] = []
  const clock = new SimClock()
  const cache = new LocalClusterCache({ api, clock, log: createLog('none'), onChange: (key) => changed.push(key) })
  return { cache, api, clock, changed }
}

export function buildObject(kind: string, name = 'demo', fields: object = {}, annotations = {}): KubeObject {
  const labels = kind === 'EndpointSlice' ? { 'kubernetes.io/service-name': 'demo' } : {}
  return { apiVersion: 'v1', kind, metadata: { name, namespace: 'default', labels, annotations }, ...fields }
}
export const buildAppliedEvent = (one: KubeObject): ObjectWatchEvent => ({ type: 'applied', object: one })
export const buildDeletedEvent = (one: KubeObject): ObjectWatchEvent => ({ type: 'deleted', object: one })
