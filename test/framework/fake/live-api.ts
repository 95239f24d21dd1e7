// SPDX-License-Identifier: Apache-2.0
/** Lets the in-memory API server of a FakeCluster issue tokens and answer requests of the live API. */

import { PODS, SERVICES } from '../../../src/kube/api-resources.ts'
import { getNestedList } from '../../../src/lib/unstructured.ts'
import { parseSpeakerLivePath } from '../../../src/server/live-protocol.ts'
import type { FakeCluster } from './cli-context.ts'
import type { LoggedRequest } from './memory-kube-api.ts'

export type FakeLiveApiOptions = Readonly<{
  /** The nodes that get a running speaker Pod. */
  nodes?: readonly string[]
  /** Returns or throws the response. `node` is '' for an endpoint of the controller. */
  respond(request: LoggedRequest & Readonly<{ node: string }>): unknown
}>

/** Adds the controller's Service and the speaker Pods. Each token is `token for AUDIENCE`. */
export function installFakeLiveApi(
  { api, metallbNamespace: namespace }: FakeCluster,
  { nodes = [], respond }: FakeLiveApiOptions,
): void {
  const metadata = { namespace, name: 'metallb-controller', labels: { app: 'metallb', component: 'controller' } }
  api.put(SERVICES, { metadata, spec: { ports: [{ name: 'metricshttps', port: 9120 }] } })

  for (const node of nodes) {
    const owned = { labels: { component: 'speaker' }, ownerReferences: [{ kind: 'DaemonSet' }] }
    api.put(PODS, {
      metadata: { namespace, name: `speaker-${node}`, ...owned },
      spec: { nodeName: node },
      status: { phase: 'Running' },
    })
  }

  api.intercept({ subresource: 'token' }, ({ body }) => ({
    status: { token: `token for ${getNestedList(body, 'spec', 'audiences').join()}` },
  }))
  api.intercept({ subresource: 'proxy' }, (request) => {
    const proxiedPath = request.path.replace(/^.*?\/proxy/, '')
    const node = parseSpeakerLivePath(proxiedPath)?.node ?? ''
    return respond({ ...request, node })
  })
}
