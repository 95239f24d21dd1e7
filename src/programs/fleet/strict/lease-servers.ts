// SPDX-License-Identifier: Apache-2.0
/**
 * Maintains clients for the three API servers that store the Leases of strict GlobalServices, based on the Secrets with
 * their kubeconfigs.
 */
import { isName } from '../../../fleet/report.ts'
import type { KubeApi } from '../../../kube/api.ts'
import { openClient } from '../../../kube/client.ts'
import { parseKubeconfig } from '../../../kube/kubeconfig.ts'
import { Fault } from '../../../lib/fault.ts'
import type { KubeObject, ObjectEvent } from '../../../lib/object.ts'
import { supervise } from '../../../lib/supervise.ts'
import { textAt } from '../../../lib/unchecked.ts'
import { VERSION } from '../../../lib/version.ts'
import { CLUSTER_LABEL } from '../others/other-clusters.ts'

/** Label on a cluster Secret that marks its kubeconfig as being for Leases only. */
const LEASES_LABEL = 'fleet.metallb.io/leases'
/** Maximum size of a response in bytes. A Lease has a few hundred. */
const MOST_ANSWER_BYTES = 2 ** 16

/**
 * An API server that stores Leases of strict GlobalServices. If its Secret is unusable, `api` is the error message
 * instead of a client.
 */
export type LeaseServer = Readonly<{ name: string; api: Pick<KubeApi, 'request'> | string }>

type Opened = { name: string; kubeconfig: string; api: KubeApi | string }

/** Returns whether a kubeconfig Secret is for accessing Leases, and not for reading a remote cluster. */
export function isForLeases({ metadata }: KubeObject): boolean {
  return metadata.labels[LEASES_LABEL] === 'true'
}

/** The set of API servers that store the Leases of strict GlobalServices, with one client for each. */
export class LeaseServers {
  /** Connections, keyed by Secret name. */
  readonly #opened = new Map<string, Opened>()

  /** All configured API servers, sorted by name. */
  get all(): readonly LeaseServer[] {
    return [...this.#opened.values()].toSorted((a, b) => (a.name < b.name ? -1 : 1))
  }

  /** Applies a watch event of a Secret that has `CLUSTER_SECRET_LABEL`. */
  take({ type, object }: ObjectEvent): void {
    const { name: secret, labels } = object.metadata
    const name = labels[CLUSTER_LABEL] ?? ''
    const kubeconfig = Buffer.from(textAt(object['data'], 'kubeconfig'), 'base64').toString()
    const isWanted = type === 'applied' && isForLeases(object) && isName(name)
    const before = this.#opened.get(secret)
    if (isWanted && before?.name === name && before.kubeconfig === kubeconfig) return
    this.#drop(secret)
    if (!isWanted) return
    const opened = { name, kubeconfig, api: `Secret ${secret} is not read yet` }
    this.#opened.set(secret, opened)
    supervise('reading a kubeconfig', connect(opened, secret))
  }

  close(): void {
    for (const secret of this.#opened.keys()) this.#drop(secret)
  }

  #drop(secret: string): void {
    const api = this.#opened.get(secret)?.api
    if (typeof api === 'object') api.close()
    this.#opened.delete(secret)
  }
}

async function connect(opened: Opened, secret: string): Promise<void> {
  try {
    const access = await parseKubeconfig(opened.kubeconfig, `Secret ${secret}`)
    opened.api = openClient(access, { userAgent: `metallb-fleet/${VERSION}`, maxAnswerBytes: MOST_ANSWER_BYTES })
  } catch (thrown) {
    if (!(thrown instanceof Fault)) throw thrown
    opened.api = thrown.message
  }
}
