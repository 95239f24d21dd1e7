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

const TOKEN_REVIEW_CASES: Readonly<{ name: string; status: unknown; expected: UserInfo | null }>[] = [
  { name: 'returns the user of a valid token', status: { authenticated: true, user: ALICE }, expected: ALICE },
  {
    name: 'defaults the user fields other than the name',
    status: { authenticated: true, user: { username: 'bob' } },
    expected: { username: 'bob', uid: '', groups: [], extra: {} },
  },
  { name: 'returns null for a rejected token', status: { authenticated: false, error: 'expired' }, expected: null },
  { name: 'returns null for an empty status', status: {}, expected: null },
  { name: 'returns null for a missing status', status: undefined, expected: null },
  { name: 'returns null for an authenticated status without a user', status: { authenticated: true }, expected: null },
  {
    name: 'returns null if authenticated is not the boolean true',
    status: { authenticated: 'true', user: ALICE },
    expected: null,
  },
]
for (const { name, status, expected } of TOKEN_REVIEW_CASES) {
  test(`when authenticating a bearer token with a TokenReview, reviewToken ${name}`, async () => {
    const { api, requests } = createFakeApi(status)
    assert.deepEqual(await reviewToken(api, 'secret'), expected)
    const body = { apiVersion: 'authentication.k8s.io/v1', kind: 'TokenReview', spec: { token: 'secret' } }
    assert.deepEqual(requests, [{ method: 'POST', path: '/apis/authentication.k8s.io/v1/tokenreviews', body }])
  })
}

const ACCESS_REVIEW_CASES: Readonly<{ name: string; status: unknown; expected: boolean }>[] = [
  { name: 'allowed', status: { allowed: true }, expected: true },
  { name: 'not allowed', status: { allowed: false }, expected: false },
  { name: 'allowed by one authorizer, denied by another', status: { allowed: true, denied: true }, expected: false },
  { name: 'empty', status: {}, expected: false },
  { name: 'null', status: null, expected: false },
]
for (const { name, status, expected } of ACCESS_REVIEW_CASES) {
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
