// SPDX-License-Identifier: Apache-2.0
/**
 * Persists the last valid configuration (last-good-config-codec.ts) in a ConfigMap. The leading controller writes the
 * ConfigMap, and a daemon that starts while the configuration has an error reads it once.
 */
import { promisify } from 'node:util'
import { gunzip, gzip } from 'node:zlib'
import type { KubeApi } from '../kube/api.ts'
import { CONFIG_MAPS } from '../kube/api-resources.ts'
import { getObject } from '../kube/objects.ts'
import { getErrorMessage, OperationalError } from '../lib/errors.ts'
import type { ConfigMapContent } from './configmap-publisher.ts'

export type KubeApiWithNamespace = Readonly<{ api: Pick<KubeApi, 'request'>; namespace: string }>

type UnreadableConfigErrorDetails = Readonly<{ code: 'unreadableConfiguration' }>

/** Name of the ConfigMap in which the leading controller stores the last valid configuration. */
export const LAST_GOOD_CONFIG_MAP = 'metallb-last-valid'
const DATA_KEY = 'configuration.json.gz'
/**
 * Maximum size of the decompressed configuration in bytes. A user who can write the ConfigMap must not be able to
 * exhaust the daemon's memory.
 */
const MAX_DECOMPRESSED_BYTES = 64 * 1024 * 1024

/**
 * Reads the serialized last valid configuration from its ConfigMap. Returns null if the ConfigMap does not exist.
 * Throws a KubeError if the request fails, or an OperationalError with code `unreadableConfiguration` if the content
 * cannot be decompressed.
 */
export async function readLastGoodConfigMap(
  { api, namespace }: KubeApiWithNamespace,
  timeoutMs?: number,
): Promise<string | null> {
  const name = LAST_GOOD_CONFIG_MAP
  const configMap = await getObject(api, CONFIG_MAPS, {
    namespace,
    name,
    ...(timeoutMs !== undefined && { timeoutMs }),
  })
  if (configMap === null) return null

  try {
    const bytes = Buffer.from(configMap.binaryData?.[DATA_KEY] ?? '', 'base64')
    const decompressed = await promisify(gunzip)(bytes, { maxOutputLength: MAX_DECOMPRESSED_BYTES })
    return decompressed.toString()
  } catch (error) {
    const message = `the ConfigMap ${LAST_GOOD_CONFIG_MAP} cannot be read: ${getErrorMessage(error)}`
    throw new OperationalError<UnreadableConfigErrorDetails>({ code: 'unreadableConfiguration' }, message, error)
  }
}

/**
 * Compresses the serialized last valid configuration for its ConfigMap. The API server rejects more than 1 MiB (roughly
 * ten thousand objects).
 */
export async function encodeLastGoodConfigMap(text: string): Promise<ConfigMapContent> {
  const compressed = await promisify(gzip)(text)
  return { binaryData: { [DATA_KEY]: compressed.toString('base64') } }
}
