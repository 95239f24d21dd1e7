// SPDX-License-Identifier: Apache-2.0
/** The three API servers with the Leases of strict GlobalServices, from the Secrets with their kubeconfigs. */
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

/** On a Secret, beside CLUSTER_LABEL: its kubeconfig is for Leases only. */
const LEASES_LABEL = 'fleet.metallb.io/leases'
/** A Lease has some hundred bytes. */
const MOST_ANSWER_BYTES = 2 ** 16

/** `api` is a text if the Secret cannot be used: the reason. */
export type LeaseServer = Readonly<{ name: string; api: Pick<KubeApi, 'request'> | string }>

type Opened = { name: string; kubeconfig: string; api: KubeApi | string }

/** Whether the credentials in this Secret are for Leases, and not for reading another cluster. */
export function isForLeases({ metadata }: KubeObject): boolean {
  return metadata.labels[LEASES_LABEL] === 'true'
}

export class LeaseServers {
  /** By the name of the Secret. */
  readonly #opened = new Map<string, Opened>()

  /** Sorted by name. */
  get all(): readonly LeaseServer[] {
    return [...this.#opened.values()].toSorted((a, b) => (a.name < b.name ? -1 : 1))
  }

  /** Takes an event of a Secret that has CLUSTER_LABEL. */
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
