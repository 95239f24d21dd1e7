// SPDX-License-Identifier: Apache-2.0
/** Runs an informer for the Services of an API server while the server, or the connection to it, fails. */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ApiServer } from '../../lab/cluster/api-server.ts'
import { type KubeApi } from '../../src/kube/api.ts'
import { openClient } from '../../src/kube/client.ts'
import type { KubeConfig } from '../../src/kube/config.ts'
import { pathOf, SERVICES } from '../../src/kube/resource.ts'
import { type KubeSource, openSource } from '../../src/kube/source.ts'
import { Versions } from '../../src/kube/versions.ts'
import { systemClock } from '../../src/lib/clock.ts'
import { createLog } from '../../src/lib/log.ts'
import { keyOfObject, type ObjectEvent, type ObjectListener } from '../../src/lib/object.ts'

export const WANTED = { resource: SERVICES, fieldSelector: 'spec.type=LoadBalancer' } as const

/** Builds a client configuration for an API server. If `caFile` is null, the system's CAs are used. */
export function configOf(url: string, token: string, caFile: string | null): KubeConfig {
  return {
    server: new URL(url),
    authority: caFile === null ? null : { file: caFile },
    insecure: false,
    serverName: null,
    token: { text: token },
    certificate: null,
    namespace: 'default',
  }
}

/** An ObjectListener that records the current objects and every delivered resourceVersion. */
export class Listener implements ObjectListener {
  readonly objects = new Map<string, string>()
  readonly versions: string[] = []
  batches = 0

  onEvents(events: readonly ObjectEvent[]): void {
    this.batches++
    for (const { type, object } of events) {
      const { name, resourceVersion = '' } = object.metadata
      this.versions.push(`${type} ${keyOfObject(object)} ${resourceVersion}`)
      if (type === 'applied') this.objects.set(name, resourceVersion)
      else this.objects.delete(name)
    }
  }

  onProblems(): void {}
}

/** The started informer, its listener and its log lines, as passed to a test scenario. */
export type Scene = Readonly<{ source: KubeSource; listener: Listener; log: string[] }>

/**
 * Starts an informer against `url` (the API server or a proxy) and runs the scenario. Then asserts that the informer's
 * cache matches the API server and that nothing was delivered twice.
 */
export async function play(
  server: ApiServer,
  { url = server.url, random = Math.random }: Readonly<{ url?: string; random?: () => number }>,
  story: (scene: Scene) => Promise<void>,
): Promise<void> {
  const api: KubeApi = openClient(configOf(url, server.adminToken, server.caFile), { userAgent: 'faults/1' })
  const listener = new Listener()
  const log: string[] = []
  const source = openSource({
    api,
    wanted: [WANTED],
    versions: new Versions(),
    log: createLog('info', (line) => log.push(line)),
    clock: systemClock,
    random,
  })
  try {
    await source.start(listener)
    await story({ source, listener, log })
    await agree(server, listener)
    const twice = listener.versions.filter((told, index) => listener.versions.indexOf(told) !== index)
    assert.deepEqual(twice, [], 'no event is delivered twice')
  } finally {
    await source.stop()
    api.close()
  }
}

/** Waits up to 60 s until the listener has exactly the Services and resourceVersions that the API server has. */
export async function agree(server: ApiServer, listener: Listener): Promise<void> {
  const path = `${pathOf(SERVICES)}?fieldSelector=spec.type%3DLoadBalancer`
  const expected = async () => {
    const { items } = await server.client.list(path)
    return items.map(({ metadata }) => `${metadata.name} ${metadata.resourceVersion}`).toSorted()
  }
  const told = () => [...listener.objects].map((entry) => entry.join(' ')).toSorted()
  for (const end = performance.now() + 60_000; told().join() !== (await expected()).join(); await sleep(20)) {
    if (performance.now() > end) assert.deepEqual(told(), await expected())
  }
}
