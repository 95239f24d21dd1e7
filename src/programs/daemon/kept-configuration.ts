// SPDX-License-Identifier: Apache-2.0
/**
 * Persists the last valid configuration (last-valid.ts) in a ConfigMap. The leading controller writes it, and a daemon
 * that starts while the configuration has an error reads it once.
 */
import { promisify } from 'node:util'
import { gunzip, gzip } from 'node:zlib'
import { APPLY_PATCH, type KubeApi, orNull } from '../../kube/api.ts'
import { CONFIG_MAPS, pathOf } from '../../kube/resource.ts'
import { Fault, reasonOf } from '../../lib/fault.ts'
import { textAt } from '../../lib/unchecked.ts'

export type Place = Readonly<{ api: Pick<KubeApi, 'request'>; namespace: string }>

export type UnreadableFault = Readonly<{ code: 'unreadableConfiguration' }>

const NAME = 'metallb-last-valid'
const KEY = 'configuration.json.gz'
/**
 * Maximum size of the decompressed configuration in bytes. A user who can write the ConfigMap must not be able to
 * exhaust the daemon's memory.
 */
const MOST_BYTES = 64 * 1024 * 1024

/**
 * Reads the serialized last valid configuration from its ConfigMap. Returns null if the ConfigMap does not exist.
 * Throws a KubeError if the request fails, or an OperationalError with code `unreadableConfiguration` if the content
 * cannot be decompressed.
 */
export async function readKept({ api, namespace }: Place, timeoutMs?: number): Promise<string | null> {
  const path = pathOf(CONFIG_MAPS, { namespace, name: NAME })
  const found = await orNull(api.request({ method: 'GET', path, ...(timeoutMs === undefined ? {} : { timeoutMs }) }))
  if (found === null) return null
  try {
    const bytes = Buffer.from(textAt(found, 'binaryData', KEY), 'base64')
    return (await promisify(gunzip)(bytes, { maxOutputLength: MOST_BYTES })).toString()
  } catch (thrown) {
    const message = `the ConfigMap ${NAME} cannot be read: ${reasonOf(thrown)}`
    throw new Fault<UnreadableFault>({ code: 'unreadableConfiguration' }, message, thrown)
  }
}

/**
 * Compresses the serialized last valid configuration and applies it to its ConfigMap. Throws a KubeError on failure,
 * including when the data exceeds the API server's limit of 1 MiB (roughly ten thousand objects).
 */
export async function writeKept({ api, namespace }: Place, text: string): Promise<void> {
  const binaryData = { [KEY]: (await promisify(gzip)(text)).toString('base64') }
  await api.request({
    method: 'PATCH',
    path: pathOf(CONFIG_MAPS, { namespace, name: NAME }),
    query: { fieldManager: 'metallb-controller', force: 'true' },
    contentType: APPLY_PATCH,
    body: { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: NAME, namespace }, binaryData },
  })
}
