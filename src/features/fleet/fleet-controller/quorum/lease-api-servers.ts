// SPDX-License-Identifier: Apache-2.0
/**
 * Maintains clients for the three API servers that store the Leases of strict GlobalServices, based on the Secrets with
 * their kubeconfigs.
 */

import type { KubeApi } from '../../../../kube/api.ts'
import { createKubeClient } from '../../../../kube/client.ts'
import { parseKubeconfig } from '../../../../kube/kubeconfig.ts'
import { runInBackground } from '../../../../lib/background-task.ts'
import { OperationalError } from '../../../../lib/errors.ts'
import type { KubeObject, ObjectWatchEvent } from '../../../../lib/kube-object.ts'
import { getNestedString } from '../../../../lib/unstructured.ts'
import { VERSION } from '../../../../lib/version.ts'
import {
  KUBECONFIG_SECRET_CLUSTER_LABEL,
  KUBECONFIG_SECRET_LEASES_LABEL,
} from '../../../../model/fleet/fleet-objects.ts'
import { isValidClusterName } from '../../policy/global-service-status-codec.ts'

/** Maximum size of a response in bytes. A Lease has a few hundred. */
const MAX_RESPONSE_BYTES = 2 ** 16

/**
 * An API server that stores Leases of strict GlobalServices. If its Secret is unusable, `api` is the error message
 * instead of a client.
 */
export type LeaseApiServer = Readonly<{ name: string; api: Pick<KubeApi, 'request'> | string }>

type Connection = { name: string; kubeconfig: string; api: KubeApi | string }

/** Returns whether a kubeconfig Secret is for accessing Leases, and not for reading a remote cluster. */
export function isLeaseKubeconfigSecret({ metadata }: KubeObject): boolean {
  return metadata.labels[KUBECONFIG_SECRET_LEASES_LABEL] === 'true'
}

/** The set of API servers that store the Leases of strict GlobalServices, with one client for each. */
export class LeaseApiServerSet {
  /** Connections, keyed by Secret name. */
  readonly #connections = new Map<string, Connection>()

  /** All configured API servers, sorted by name. */
  get all(): readonly LeaseApiServer[] {
    return [...this.#connections.values()].toSorted((a, b) => (a.name < b.name ? -1 : 1))
  }

  /**
   * Updates the clients for the API servers that store Leases from a watch event of a kubeconfig Secret that has
   * `KUBECONFIG_SECRET_CLUSTER_LABEL`.
   */
  applyEvents({ type, object }: ObjectWatchEvent): void {
    const { name: secret, labels } = object.metadata
    const name = labels[KUBECONFIG_SECRET_CLUSTER_LABEL] ?? ''
    const kubeconfig = Buffer.from(getNestedString(object['data'], 'kubeconfig'), 'base64').toString()
    const isWanted = type === 'applied' && isLeaseKubeconfigSecret(object) && isValidClusterName(name)
    const previous = this.#connections.get(secret)
    if (isWanted && previous?.name === name && previous.kubeconfig === kubeconfig) return
    this.#drop(secret)
    if (!isWanted) return
    const connection = { name, kubeconfig, api: `Secret ${secret} is not read yet` }
    this.#connections.set(secret, connection)
    runInBackground('reading a kubeconfig', connect(connection, secret))
  }

  close(): void {
    for (const secret of this.#connections.keys()) this.#drop(secret)
  }

  #drop(secret: string): void {
    const api = this.#connections.get(secret)?.api
    if (typeof api === 'object') api.close()
    this.#connections.delete(secret)
  }
}

async function connect(connection: Connection, secret: string): Promise<void> {
  try {
    const access = await parseKubeconfig(connection.kubeconfig, `Secret ${secret}`)
    connection.api = createKubeClient(access, {
      userAgent: `metallb-fleet/${VERSION}`,
      maxResponseBytes: MAX_RESPONSE_BYTES,
    })
  } catch (error) {
    if (!(error instanceof OperationalError)) throw error
    connection.api = error.message
  }
}
