// SPDX-License-Identifier: Apache-2.0
/** Runs the ObjectSource and StatusAndEventSink contract suite against the implementations for a real API server. */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { buildConfigurationStateStatus } from '../../../../src/daemon/configuration-state-status.ts'
import { readKubeconfig } from '../../../../src/daemon/kubeconfig.ts'
import type { KubeApi } from '../../../../src/kube/api.ts'
import {
  buildResourcePath,
  CONFIGURATION_STATES,
  IP_ADDRESS_POOLS,
  SERVICES,
} from '../../../../src/kube/api-resources.ts'
import { createKubeClient } from '../../../../src/kube/client.ts'
import { createInformerSet } from '../../../../src/kube/informer-set.ts'
import { ResourceVersionTracker } from '../../../../src/kube/resource-versions.ts'
import { createStatusWriter } from '../../../../src/kube/status-writer.ts'
import { systemClock } from '../../../../src/lib/clock.ts'
import type { ObjectSource, StatusAndEventSink } from '../../../../src/lib/kube-object.ts'
import { createLog } from '../../../../src/lib/log.ts'
import type { StatusFields } from '../../../../src/model/configuration-state.ts'
import type { Manifest as Stored } from '../../../framework/apiserver/api-client.ts'
import { type ApiServer, startApiServer } from '../../../framework/apiserver/api-server.ts'
import { applyCrds, applyManifests } from '../../../framework/apiserver/apply-manifests.ts'
import { buildNamespace } from '../../../framework/apiserver/object-builders.ts'
import { defineObjectSourceTests, type Manifest, toKubeObject } from '../../contract/object-source-suite.ts'

let server: ApiServer
let api: KubeApi

before(async () => {
  server = await startApiServer({ audit: false })
  await applyCrds(server.client)
  await applyManifests(server.client, [buildNamespace()])
  api = createKubeClient(await readKubeconfig(server.kubeconfig), { userAgent: 'contract/1' })
})
after(async () => {
  api.close()
  await server.stop()
})

const WANTED = [
  { resource: SERVICES, fieldSelector: 'spec.type=LoadBalancer' },
  { resource: IP_ADDRESS_POOLS, namespace: 'metallb-system' },
]
const log = createLog('none')

function openController(): ObjectSource & StatusAndEventSink {
  const versions = new ResourceVersionTracker()
  const source = createInformerSet({ api, resources: WANTED, versions, log, clock: systemClock, random: Math.random })
  const sink = createStatusWriter({
    api,
    versions,
    mayWrite: () => true,
    clock: systemClock,
    component: 'controller',
    nodeName: '',
    getOwner: () => null,
  })
  return {
    start: (listener) => source.start(listener),
    refresh: () => source.refresh(),
    locate: (problem) => source.locate(problem),
    stop: () => source.stop(),
    writeStatus: (write) => sink.writeStatus(write),
    writeEvent: (event) => sink.writeEvent(event),
  }
}

/**
 * Converts a manifest of the suite into one that the API server accepts: Services get ports, and the namespace defaults
 * to `default`.
 */
function toApiManifest(manifest: Manifest): Stored {
  const { metadata, ...rest } = toKubeObject(manifest)
  const { labels, annotations, name, namespace: objectNamespace } = metadata
  const object = { ...rest, metadata: { name, namespace: objectNamespace, labels, annotations } }
  if (object.kind !== 'Service') return object
  const spec = { allocateLoadBalancerNodePorts: false, ports: [{ name: 'http', port: 80, protocol: 'TCP' }] }
  return { ...object, spec: { ...spec, ...Object(manifest['spec']) } }
}

/** Deletes all test objects, because the tests run one after the other against the same API server. */
async function deleteAllObjects(): Promise<void> {
  const services = `${buildResourcePath(SERVICES)}?${new URLSearchParams({ fieldSelector: 'spec.type=LoadBalancer' }).toString()}`
  for (const path of [services, buildResourcePath(IP_ADDRESS_POOLS)]) {
    const resource = path === services ? SERVICES : IP_ADDRESS_POOLS
    for (const { metadata } of (await server.client.list(path)).items) {
      const { name, namespace: objectNamespace = '' } = metadata
      await server.client.request('DELETE', buildResourcePath(resource, { namespace: objectNamespace, name }))
    }
  }
}

defineObjectSourceTests('API server', async () => ({
  openController,
  openSpeaker: () =>
    createInformerSet({
      api,
      resources: WANTED,
      versions: new ResourceVersionTracker(),
      log,
      clock: systemClock,
      random: Math.random,
    }),
  apply: async (manifest) => {
    await server.client.apply(toApiManifest(manifest))
  },
  delete: async (manifest) => await server.client.delete(toApiManifest(manifest)),
  close: deleteAllObjects,
}))

/** Each object in the status of a ConfigurationState, with one of its fields. */
const STATUS_OBJECTS = {
  autoForwarding: { limitation: 'eth9 does not exist' },
  dataPath: { updateTime: '2027-01-01T00:00:00Z' },
  drain: { id: 'reboot' },
  l2Probe: { ok: 1 },
  returnPath: { gateways: [] },
} satisfies StatusFields
for (const [field, value] of Object.entries(STATUS_OBJECTS)) {
  test(`the API server accepts a ConfigurationState whose status.${field} loses its last field`, async () => {
    const sink = openController()
    const object = { kind: 'ConfigurationState', namespace: 'metallb-system', name: field.toLowerCase() } as const
    for (const [step, content] of [value, {}, value, null].entries()) {
      const input = { type: 'configReconcilerValid', summary: `error ${step}`, currentStatus: null, wallMs: 0 }
      const fields: StatusFields = { [field]: content }
      const status = buildConfigurationStateStatus({ ...input, fields }) ?? assert.fail()
      await sink.writeStatus({ object, status, annotations: {} })
      assert.deepEqual((await server.client.get(buildResourcePath(CONFIGURATION_STATES, object)))['status'], status)
    }
  })
}
