// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { KubeApi, KubeRequest } from './api.ts'
import { type NonResourceAttributes, reviewAccess, reviewToken, type UserInfo } from './auth-review.ts'

/** Creates a fake API client that always responds with `status` and records its requests. */
function createFakeApi(status: unknown): { api: KubeApi; requests: KubeRequest[] } {
  const requests: KubeRequest[] = []
  const api: KubeApi = {
    request: async (request) => {
      requests.push(request)
      return { status }
    },
    stream: () => assert.fail('a review must not use streaming'),
    close: () => {},
  }
  return { api, requests }
}

const ALICE: UserInfo = { username: 'alice', uid: '7', groups: ['ops'], extra: { scopes: ['read'] } }

const TOKEN_REVIEW_CASES: [string, unknown, UserInfo | null][] = [
  ['returns the user of a valid token', { authenticated: true, user: ALICE }, ALICE],
  [
    'defaults the user fields other than the name',
    { authenticated: true, user: { username: 'bob' } },
    { username: 'bob', uid: '', groups: [], extra: {} },
  ],
  ['returns null for a rejected token', { authenticated: false, error: 'expired' }, null],
  ['returns null for an empty status', {}, null],
  ['returns null for a missing status', undefined, null],
  ['returns null for an authenticated status without a user', { authenticated: true }, null],
  ['returns null if authenticated is not the boolean true', { authenticated: 'true', user: ALICE }, null],
]
for (const [name, status, expected] of TOKEN_REVIEW_CASES) {
  test(`reviewToken ${name}`, async () => {
    const { api, requests } = createFakeApi(status)
    assert.deepEqual(await reviewToken(api, 'secret'), expected)
    const body = { apiVersion: 'authentication.k8s.io/v1', kind: 'TokenReview', spec: { token: 'secret' } }
    assert.deepEqual(requests, [{ method: 'POST', path: '/apis/authentication.k8s.io/v1/tokenreviews', body }])
  })
}

const ACCESS_REVIEW_CASES: [string, unknown, boolean][] = [
  ['allowed', { allowed: true }, true],
  ['not allowed', { allowed: false }, false],
  ['allowed by one authorizer, denied by another', { allowed: true, denied: true }, false],
  ['empty', {}, false],
  ['null', null, false],
]
for (const [name, status, expected] of ACCESS_REVIEW_CASES) {
  test(`reviewAccess interprets a SubjectAccessReview status that is ${name}`, async () => {
    const access: NonResourceAttributes = { verb: 'get', path: '/metrics' }
    assert.equal(await reviewAccess(createFakeApi(status).api, ALICE, access), expected)
  })
}

test('reviewAccess posts a SubjectAccessReview with the user and nonResourceAttributes', async () => {
  const { api, requests } = createFakeApi({ allowed: true })
  await reviewAccess(api, ALICE, { verb: 'get', path: '/metrics' })
  const { username: user, uid, groups, extra } = ALICE
  assert.deepEqual(
    requests.map(({ path, body }) => [path, body]),
    [
      [
        '/apis/authorization.k8s.io/v1/subjectaccessreviews',
        {
          apiVersion: 'authorization.k8s.io/v1',
          kind: 'SubjectAccessReview',
          spec: { user, uid, groups, extra, nonResourceAttributes: { verb: 'get', path: '/metrics' } },
        },
      ],
    ],
  )
})
