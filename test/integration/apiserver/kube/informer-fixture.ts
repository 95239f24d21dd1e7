// SPDX-License-Identifier: Apache-2.0
/** Runs an informer for the Services of an API server while the server, or the connection to it, fails. */
import assert from 'node:assert/strict'
import { type KubeApi } from '../../../../src/kube/api.ts'
import { buildResourcePath, SERVICES } from '../../../../src/kube/api-resources.ts'
import { createKubeClient } from '../../../../src/kube/client.ts'
import type { KubeConfig } from '../../../../src/kube/config.ts'
import { createInformerSet, type KubeInformerSet } from '../../../../src/kube/informer-set.ts'
import { ResourceVersionTracker } from '../../../../src/kube/resource-versions.ts'
import { systemClock } from '../../../../src/lib/clock.ts'
import { getObjectKey, type ObjectWatchEvent, type ObjectWatchListener } from '../../../../src/lib/kube-object.ts'
import { createLog } from '../../../../src/lib/log.ts'
import type { ApiServer } from '../../../framework/apiserver/api-server.ts'
import { eventually } from '../../../framework/netns/poll.ts'

export const LOAD_BALANCER_WATCH = { resource: SERVICES, fieldSelector: 'spec.type=LoadBalancer' } as const

/** Builds a client configuration for an API server. If `caFile` is null, the system's CAs are used. */
export function buildKubeConfig(url: string, token: string, caFile: string | null): KubeConfig {
  return {
    server: new URL(url),
    ca: caFile === null ? null : { file: caFile },
    insecure: false,
    serverName: null,
    token: { text: token },
    certificate: null,
    namespace: 'default',
  }
}

/** An ObjectWatchListener that records the current objects and every delivered resourceVersion. */
export class RecordingListener implements ObjectWatchListener {
  readonly objects = new Map<string, string>()
  readonly versions: string[] = []
  batches = 0

  onEvents(events: readonly ObjectWatchEvent[]): void {
    this.batches++
    for (const { type, object } of events) {
      const { name, resourceVersion = '' } = object.metadata
      this.versions.push(`${type} ${getObjectKey(object)} ${resourceVersion}`)
      if (type === 'applied') this.objects.set(name, resourceVersion)
      else this.objects.delete(name)
    }
  }

  onProblems(): void {}
}

/** The started informer, its listener and its log lines, as passed to a test scenario. */
export type InformerFixture = Readonly<{ source: KubeInformerSet; listener: RecordingListener; log: string[] }>

/**
 * Starts an informer against `url` (the API server or a proxy) and runs the scenario. Then asserts that the informer's
 * cache matches the API server and that nothing was delivered twice.
 */
export async function runInformerScenario(
  server: ApiServer,
  { url = server.url, random = Math.random }: Readonly<{ url?: string; random?: () => number }>,
  scenario: (fixture: InformerFixture) => Promise<void>,
): Promise<void> {
  const api: KubeApi = createKubeClient(buildKubeConfig(url, server.adminToken, server.caFile), {
    userAgent: 'faults/1',
  })
  const listener = new RecordingListener()
  const log: string[] = []
  const source = createInformerSet({
    api,
    resources: [LOAD_BALANCER_WATCH],
    versions: new ResourceVersionTracker(),
    log: createLog('info', (line) => log.push(line)),
    clock: systemClock,
    random,
  })
  try {
    await source.start(listener)
    await scenario({ source, listener, log })
    await waitForInformerSync(server, listener)
    const duplicates = listener.versions.filter((version, index) => listener.versions.indexOf(version) !== index)
    assert.deepEqual(duplicates, [], 'no event is delivered twice')
  } finally {
    await source.stop()
    api.close()
  }
}

/** Waits up to 60 s until the listener has exactly the Services and resourceVersions that the API server has. */
export async function waitForInformerSync(server: ApiServer, listener: RecordingListener): Promise<void> {
  const path = `${buildResourcePath(SERVICES)}?fieldSelector=spec.type%3DLoadBalancer`
  const listFromServer = async () => {
    const { items } = await server.client.list(path)
    return items.map(({ metadata }) => `${metadata.name} ${metadata.resourceVersion}`).toSorted()
  }
  const listCached = () => [...listener.objects].map((entry) => entry.join(' ')).toSorted()
  await eventually(async () => assert.deepEqual(listCached(), await listFromServer()), 60_000)
}
