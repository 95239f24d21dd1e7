// SPDX-License-Identifier: Apache-2.0
/** Delegated authentication and authorization through the TokenReview and SubjectAccessReview APIs. */
import { asRecord, getNestedField, type UnstructuredObject } from '../lib/unstructured.ts'
import type { KubeApi } from './api.ts'

/** The authenticated user of a bearer token, as returned by a TokenReview. */
export type UserInfo = Readonly<{
  username: string
  uid: string
  groups: readonly string[]
  extra: Readonly<Record<string, readonly string[]>>
}>

/** A verb on a non-resource URL, such as `get` on `/metrics`, to authorize with a SubjectAccessReview. */
export type NonResourceAttributes = Readonly<{ verb: string; path: string }>

const TOKEN_REVIEWS_PATH = '/apis/authentication.k8s.io/v1/tokenreviews'
const ACCESS_REVIEWS_PATH = '/apis/authorization.k8s.io/v1/subjectaccessreviews'

/**
 * Authenticates a bearer token with a TokenReview. Returns the user, or null if the cluster does not accept the token.
 * With `audience`, the token must be bound to that audience instead of the API server's. Throws KubeError if the request
 * fails.
 */
export async function reviewToken(api: KubeApi, token: string, audience?: string): Promise<UserInfo | null> {
  const spec = { token, ...(audience !== undefined && { audiences: [audience] }) }
  const body = { apiVersion: 'authentication.k8s.io/v1', kind: 'TokenReview', spec }
  const status = getReviewStatus(await api.request({ method: 'POST', path: TOKEN_REVIEWS_PATH, body }))
  const user = asRecord(status['user'])
  if (status['authenticated'] !== true || typeof user['username'] !== 'string') return null
  // An authenticator that ignores audiences may accept the token, but then does not confirm the audience.
  if (audience !== undefined && !filterStrings(status['audiences']).includes(audience)) return null
  const extra = Object.entries(asRecord(user['extra'])).map(([key, values]) => [key, filterStrings(values)] as const)
  return {
    username: user['username'],
    uid: typeof user['uid'] === 'string' ? user['uid'] : '',
    groups: filterStrings(user['groups']),
    extra: Object.fromEntries(extra),
  }
}

/**
 * Reports whether a SubjectAccessReview allows the user to access a non-resource URL. Throws KubeError if the request
 * fails.
 */
export async function reviewAccess(api: KubeApi, user: UserInfo, access: NonResourceAttributes): Promise<boolean> {
  const { username, uid, groups, extra } = user
  const spec = { user: username, uid, groups, extra, nonResourceAttributes: access }
  const body = { apiVersion: 'authorization.k8s.io/v1', kind: 'SubjectAccessReview', spec }
  const status = getReviewStatus(await api.request({ method: 'POST', path: ACCESS_REVIEWS_PATH, body }))
  return status['allowed'] === true && status['denied'] !== true
}

function getReviewStatus(response: unknown): UnstructuredObject {
  return asRecord(getNestedField(response, 'status'))
}

function filterStrings(value: unknown): string[] {
  return Array.isArray(value) ? value.filter((item) => typeof item === 'string') : []
}
