// SPDX-License-Identifier: Apache-2.0
/**
 * Fakes the API server of a cluster that an attacker controls. It sends responses of the test's choosing to any client
 * that has its Secret.
 */
import { once } from 'node:events'
import { createServer, type ServerResponse } from 'node:http'
import type { Manifest } from '../../../framework/apiserver/api-client.ts'
import { NAMESPACE } from '../../../framework/apiserver/credentials.ts'
import { pollUntil } from '../../../framework/netns/poll.ts'

type RequestHandler = (url: string, response: ServerResponse) => void

export class CompromisedApiServer {
  readonly name = 'evil'
  readonly #server = createServer(({ url = '' }, response) => this.#handleRequest(url, response))
  /** Number of times that its Lease was read. */
  #leaseReads = 0
  /** The GlobalServices that it returns. */
  globalServices: readonly object[] = []
  /** If set, handles list and watch requests instead of the default handler. */
  attack: RequestHandler | null = null

  async listen(): Promise<void> {
    await once(this.#server.listen(0, '127.0.0.1'), 'listening')
  }

  /**
   * Waits until the victim takes this cluster's status into account, having seen Lease renewals and read its objects.
   */
  async waitUntilTrusted(): Promise<void> {
    await pollUntil(
      () => this.#leaseReads > 4 || undefined,
      () => `its Lease was read ${this.#leaseReads} times`,
      30_000,
    )
  }

  close(): void {
    this.#server.closeAllConnections()
    this.#server.close()
  }

  /** The cluster Secret that the victim's administrator would apply. */
  get secret(): Manifest {
    const { name } = this
    const address = this.#server.address()
    const server = `http://127.0.0.1:${typeof address === 'object' ? address?.port : ''}`
    const kubeconfig = {
      clusters: [{ name, cluster: { server } }],
      contexts: [{ name, context: { cluster: name, user: '' } }],
      'current-context': name,
    }
    const metadata = { name: `cluster-${name}`, namespace: NAMESPACE, labels: { 'fleet.metallb.io/cluster': name } }
    return { apiVersion: 'v1', kind: 'Secret', metadata, stringData: { kubeconfig: JSON.stringify(kubeconfig) } }
  }

  #handleRequest(url: string, response: ServerResponse): void {
    if (url.includes('/leases/')) {
      this.#leaseReads++
      response.end(JSON.stringify({ spec: { renewTime: new Date().toISOString() } }))
    } else if (this.attack) this.attack(url, response)
    else if (url.includes('watch=1')) response.flushHeaders()
    else {
      const items = url.includes('/globalservices') ? this.globalServices : []
      response.end(JSON.stringify({ metadata: { resourceVersion: '9' }, items }))
    }
  }
}
