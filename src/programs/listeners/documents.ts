// SPDX-License-Identifier: Apache-2.0
/** The read-only admin API endpoints under /api/v1/ that describe one running daemon as JSON. */
import { type HttpAnswer, plain } from './answer.ts'

export const DOCUMENTS = ['state', 'plan', 'peers', 'members', 'history'] as const
export type DocumentName = (typeof DOCUMENTS)[number]

/**
 * The admin API endpoints that describe the whole cluster, which only controllers serve, and `fleet`, which describes
 * several clusters and is served only by fleet controllers. Their handlers may have to query the API server.
 */
export const CLUSTER_DOCUMENTS = ['status', 'explain', 'doctor', 'moves', 'fleet'] as const
export type ClusterDocumentName = (typeof CLUSTER_DOCUMENTS)[number]

type Content = Readonly<Record<string, unknown>>

/**
 * The handlers of the admin API, one per endpoint, called on each request. A field of the result may be a generator. It
 * is streamed as a JSON array item by item, so that 10,000 Services are never held in memory as text.
 */
export type Documents = Readonly<Record<DocumentName, () => Content>> & Partial<ClusterDocuments>

/** The handlers of the cluster-wide admin API endpoints. `params` holds the URL query parameters. */
export type ClusterDocuments = Readonly<Record<ClusterDocumentName, (asked: URLSearchParams) => Promise<Content>>>

export const ALL_DOCUMENTS = [...DOCUMENTS, ...CLUSTER_DOCUMENTS] as const
export type AnyDocumentName = (typeof ALL_DOCUMENTS)[number]

const ROOT = '/api/v1/'

/** Returns the admin API endpoint among `names` that a URL path refers to, or null if there is none. */
export function documentAt<N extends AnyDocumentName>(path: string, names: readonly N[]): N | null {
  return names.find((name) => path === documentPath(name)) ?? null
}

/** Builds the URL path of an admin API endpoint, with `params` as its query string. */
export function documentPath(name: AnyDocumentName, asked: Readonly<Record<string, string>> = {}): string {
  const query = new URLSearchParams(asked).toString()
  return `${ROOT}${name}${query && `?${query}`}`
}

/**
 * Serves an admin API endpoint as JSON, or responds with status 404 if this daemon has no handler for it. The URL
 * parameter `only` is a comma-separated list of the fields to return; generators of other fields do not run.
 */
export async function documentAnswer(documents: Documents, name: AnyDocumentName, url: string): Promise<HttpAnswer> {
  const read = documents[name]
  if (!read && name === 'fleet') return plain(404, 'only a fleet controller knows the other clusters')
  if (!read) return plain(404, `only a controller knows the ${name} of the cluster`)
  const asked = new URLSearchParams(url.replace(/^[^?]*/s, ''))
  const only = asked.get('only')?.split(',')
  const fields = Object.entries(await read(asked)).filter(([field]) => only?.includes(field) ?? true)
  return { status: 200, type: 'application/json', pieces: jsonPieces(Object.fromEntries(fields)) }
}

/**
 * Serializes an object as JSON in chunks, followed by a newline. A generator field becomes an array with one item per
 * line.
 */
export function* jsonPieces(fields: Readonly<Record<string, unknown>>): Generator<string> {
  let separator = '{'
  for (const [name, value] of Object.entries(fields)) {
    yield `${separator}\n${JSON.stringify(name)}: `
    separator = ','
    if (isGenerator(value)) yield* listPieces(value)
    else yield JSON.stringify(value) ?? 'null'
  }
  yield separator === '{' ? '{}\n' : '\n}\n'
}

function* listPieces(items: Iterable<unknown>): Generator<string> {
  let separator = '['
  for (const item of items) {
    yield `${separator}\n${JSON.stringify(item) ?? 'null'}`
    separator = ','
  }
  yield separator === '[' ? '[]' : '\n]'
}

function isGenerator(value: unknown): value is Generator {
  return typeof value === 'object' && value !== null && 'next' in value && Symbol.iterator in value
}
