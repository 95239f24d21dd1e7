// SPDX-License-Identifier: Apache-2.0
/** Delegated authentication and authorization through the TokenReview and SubjectAccessReview APIs. */
import type { KubeApi } from './api.ts'
import { SUBJECT_ACCESS_REVIEWS, TOKEN_REVIEWS } from './api-resources.ts'
import { createObject } from './objects.ts'

/** The authenticated user of a bearer token, as returned by a TokenReview. */
export type UserInfo = Readonly<{
  username: string
  uid: string
  groups: readonly string[]
  extra: Readonly<Record<string, readonly string[]>>
}>

/** A verb on a non-resource URL, such as `get` on `/metrics`, to authorize with a SubjectAccessReview. */
export type NonResourceAttributes = Readonly<{ verb: string; path: string }>

/**
 * Authenticates a bearer token with a TokenReview. Returns the user, or null if the cluster does not accept the token.
 * With `audience`, the token must be bound to that audience instead of the API server's. Throws KubeError if the request
 * fails.
 */
export async function reviewToken(api: KubeApi, token: string, audience?: string): Promise<UserInfo | null> {
  const spec = { token, ...(audience !== undefined && { audiences: [audience] }) }
  const { status } = await createObject(api, TOKEN_REVIEWS, { object: { spec } })

  const { username, uid = '', groups = [], extra = {} } = status?.user ?? {}
  if (status?.authenticated !== true || username === undefined) return null

  // An authenticator that ignores audiences may accept the token, but then does not confirm the audience.
  if (audience !== undefined && !status.audiences?.includes(audience)) return null

  return { username, uid, groups, extra }
}

/**
 * Reports whether a SubjectAccessReview allows the user to access a non-resource URL. Throws KubeError if the request
 * fails.
 */
export async function reviewAccess(api: KubeApi, user: UserInfo, access: NonResourceAttributes): Promise<boolean> {
  const { username, uid, groups, extra } = user
  const spec = { user: username, uid, groups, extra, nonResourceAttributes: access }
  const { status } = await createObject(api, SUBJECT_ACCESS_REVIEWS, { object: { spec } })
  return status?.allowed === true && status.denied !== true
}
