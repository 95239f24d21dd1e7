// SPDX-License-Identifier: Apache-2.0
/** Calls etcd's JSON gateway for operations that the API server does not expose. */
import { once } from 'node:events'
import { request } from 'node:http'

/** Compacts etcd up to the current revision, as the API server does every five minutes. */
export async function compactEtcdHistory(url: string): Promise<void> {
  const { header } = await postJson(`${url}/v3/kv/range`, { key: 'AA==', limit: 1, keys_only: true })
  await postJson(`${url}/v3/kv/compaction`, { revision: header.revision, physical: true })
}

/**
 * Stores values in one transaction, which is far faster than creating objects through the API server. They must be of
 * different resources, because watches miss objects that share a resourceVersion.
 */
export async function putEtcdValues(url: string, values: readonly (readonly [string, string])[]): Promise<void> {
  const success = values.map(([key, value]) => ({ request_put: { key: encode(key), value: encode(value) } }))
  await postJson(`${url}/v3/kv/txn`, { success })
}

function encode(text: string): string {
  return Buffer.from(text).toString('base64')
}

async function postJson(url: string, body: object): Promise<{ header: { revision: string } }> {
  const sent = request(url, { method: 'POST', headers: { 'Content-Type': 'application/json' } })
  sent.end(JSON.stringify(body))

  const [response] = await once(sent, 'response')
  let text = ''
  for await (const chunk of response.setEncoding('utf8')) text += chunk

  if (response.statusCode !== 200) throw new Error(`${url}: ${response.statusCode} ${text}`)
  return JSON.parse(text)
}
