// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../test/framework/fake/clock.ts'
import { createApiError } from '../../test/framework/fake/scripted-api.ts'
import type { KubeApi, KubeErrorCode, KubeRequest } from '../kube/api.ts'
import { CrdPresenceChecker } from './crd-presence.ts'

const NAMESPACE = '/api/v1/namespaces/metallb-system'
const buildCrdPath = (plural: string) => `/apis/apiextensions.k8s.io/v1/customresourcedefinitions/${plural}.metallb.io`
const POOLS_CRD_PATH = buildCrdPath('ipaddresspools')
const CREATED_AT = '2026-01-01T00:00:00Z'
const OBJECT_CREATED_AT = '2026-01-01T00:00:01Z'

/**
 * The state of an object in the fake API server: its creation and deletion times, or the error that reading it returns.
 */
type ScriptedResponse = Readonly<{ creationTimestamp: string; deletionTimestamp?: string }> | KubeErrorCode
const TERMINATING = { creationTimestamp: CREATED_AT, deletionTimestamp: '2026-02-01T00:00:00Z' }

function createFixture(responses: Record<string, ScriptedResponse>) {
  const clock = new SimClock()
  const requestedPaths: string[] = []
  const api: KubeApi = {
    request({ path }: KubeRequest) {
      requestedPaths.push(path)
      const response = responses[path] ?? { creationTimestamp: CREATED_AT }
      return typeof response === 'string'
        ? Promise.reject(createApiError(response))
        : Promise.resolve({ metadata: response })
    },
    async *stream() {},
    close: () => {},
  }
  const { signal } = new AbortController()
  const checker = new CrdPresenceChecker({ api, namespace: 'metallb-system', clock, signal })
  const getCause = async (kind: string, createdAt = OBJECT_CREATED_AT) => {
    const pending = checker.check([kind])
    await clock.advance(10_000)
    return (await pending)(kind, createdAt)
  }
  return { responses, requestedPaths, checker, getCause, clock }
}

/**
 * Each case has a change made after startup, and the deletion cause that is then expected for a missing IPAddressPool.
 */
const CASES: readonly Readonly<{ name: string; change: Record<string, ScriptedResponse>; expected: string | null }>[] =
  [
    { name: 'the CRD and the namespace are intact', change: {}, expected: null },
    {
      name: 'its CRD is being deleted',
      change: { [POOLS_CRD_PATH]: TERMINATING },
      expected: 'the CRD ipaddresspools.metallb.io is being deleted',
    },
    {
      name: 'its CRD no longer exists',
      change: { [POOLS_CRD_PATH]: 'notFound' },
      expected: 'the CRD ipaddresspools.metallb.io no longer exists',
    },
    {
      name: 'the RBAC permissions were removed',
      change: { [POOLS_CRD_PATH]: 'forbidden' },
      expected: 'the CRD ipaddresspools.metallb.io can no longer be read (access denied)',
    },
    {
      name: 'the ServiceAccount was deleted',
      change: { [POOLS_CRD_PATH]: 'unauthorized' },
      expected: 'the CRD ipaddresspools.metallb.io can no longer be read (access denied)',
    },
    {
      name: 'the namespace is being deleted',
      change: { [NAMESPACE]: TERMINATING },
      expected: 'the namespace metallb-system is being deleted',
    },
    {
      name: 'the namespace no longer exists',
      change: { [NAMESPACE]: 'notFound' },
      expected: 'the namespace metallb-system no longer exists',
    },
    {
      name: 'the CRD of another kind is being deleted',
      change: { [buildCrdPath('communities')]: TERMINATING },
      expected: null,
    },
    {
      name: 'its CRD was recreated',
      change: { [POOLS_CRD_PATH]: { creationTimestamp: '2026-01-01T00:02:00Z' } },
      expected: 'the CRD ipaddresspools.metallb.io was recreated',
    },
    {
      name: 'its CRD appears newer only because of clock skew',
      change: { [POOLS_CRD_PATH]: { creationTimestamp: '2026-01-01T00:00:30Z' } },
      expected: null,
    },
  ]
for (const { name, change, expected } of CASES) {
  test(`CrdPresenceChecker decides whether a pool was deleted deliberately or with its CRD or namespace when ${name}`, async () => {
    const { responses, checker, getCause, clock } = createFixture({})
    checker.start()
    await clock.advance(0)
    Object.assign(responses, change)
    assert.equal(await getCause('IPAddressPool'), expected)
  })
}

test('CrdPresenceChecker ignores CRDs that it was never allowed to read but still checks the namespace', async () => {
  const { responses, getCause } = createFixture({
    [POOLS_CRD_PATH]: 'forbidden',
    [buildCrdPath('l2advertisements')]: 'forbidden',
  })
  assert.equal(await getCause('IPAddressPool'), null)
  assert.equal(await getCause('L2Advertisement'), null)
  responses[NAMESPACE] = TERMINATING
  assert.equal(await getCause('L2Advertisement'), 'the namespace metallb-system is being deleted')
})

test('CrdPresenceChecker checks the CRDs once it gets the permission that it lacked at the start', async () => {
  const { responses, getCause } = createFixture({ [POOLS_CRD_PATH]: 'forbidden' })
  assert.equal(await getCause('IPAddressPool'), null)
  responses[POOLS_CRD_PATH] = TERMINATING
  assert.match((await getCause('IPAddressPool')) ?? '', /is being deleted$/)
  responses[POOLS_CRD_PATH] = 'forbidden'
  assert.match((await getCause('IPAddressPool')) ?? '', /access denied/)
})

test('CrdPresenceChecker does not mistake denials from a starting API server for missing permissions', async () => {
  const { responses, checker, getCause, clock } = createFixture({
    [POOLS_CRD_PATH]: 'forbidden',
    [NAMESPACE]: 'forbidden',
  })
  checker.start()
  await clock.advance(2000)
  for (const path of [POOLS_CRD_PATH, NAMESPACE]) delete responses[path]
  await clock.advance(2000)
  responses[POOLS_CRD_PATH] = 'forbidden'
  assert.notEqual(await getCause('IPAddressPool'), null)
})

test('CrdPresenceChecker treats the deletion of an object without a creation time as deliberate if the CRD and namespace exist', async () => {
  const { getCause } = createFixture({ [POOLS_CRD_PATH]: { creationTimestamp: '2026-01-01T09:00:00Z' } })
  assert.equal(await getCause('IPAddressPool', ''), null)
})

test('CrdPresenceChecker retries while the API server is unavailable and reads each CRD once per check', async () => {
  const { responses, requestedPaths, checker, clock } = createFixture({})
  checker.start()
  await clock.advance(0)
  requestedPaths.length = 0
  responses[POOLS_CRD_PATH] = 'unavailable'
  const pending = checker.check(['IPAddressPool', 'IPAddressPool', 'BGPPeer'])
  await clock.advance(3000)
  const attempts = requestedPaths.filter((path) => path === POOLS_CRD_PATH).length
  assert.ok(attempts >= 3 && attempts <= 6, `${attempts} attempts in 3 s`)
  responses[POOLS_CRD_PATH] = TERMINATING
  await clock.advance(30_000)
  const lookUpCause = await pending
  assert.equal(lookUpCause('BGPPeer', OBJECT_CREATED_AT), null)
  assert.match(lookUpCause('IPAddressPool', OBJECT_CREATED_AT) ?? '', /being deleted/)
  assert.deepEqual(requestedPaths.filter((path) => path !== POOLS_CRD_PATH).toSorted(), [
    NAMESPACE,
    buildCrdPath('bgppeers'),
  ])
})
