// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../test/sim/clock.ts'
import { refused } from '../../../test/sim/scripted-api.ts'
import type { KubeApi, KubeFaultCode, KubeRequest } from '../../kube/api.ts'
import { Installation } from './installation.ts'

const NAMESPACE = '/api/v1/namespaces/metallb-system'
const definition = (plural: string) => `/apis/apiextensions.k8s.io/v1/customresourcedefinitions/${plural}.metallb.io`
const POOLS = definition('ipaddresspools')
const MADE = '2026-01-01T00:00:00Z'
const OBJECT_MADE = '2026-01-01T00:00:01Z'

/**
 * The state of an object in the fake API server: its creation and deletion times, or the error that reading it returns.
 */
type Answer = Readonly<{ creationTimestamp: string; deletionTimestamp?: string }> | KubeFaultCode
const GOING = { creationTimestamp: MADE, deletionTimestamp: '2026-02-01T00:00:00Z' }

function open(answers: Record<string, Answer>) {
  const clock = new SimClock()
  const asked: string[] = []
  const api: KubeApi = {
    request({ path }: KubeRequest) {
      asked.push(path)
      const answer = answers[path] ?? { creationTimestamp: MADE }
      return typeof answer === 'string' ? Promise.reject(refused(answer)) : Promise.resolve({ metadata: answer })
    },
    async *stream() {},
    close: () => {},
  }
  const { signal } = new AbortController()
  const installation = new Installation({ api, namespace: 'metallb-system', clock, signal })
  const look = async (kind: string, madeAt = OBJECT_MADE) => {
    const looked = installation.look([kind])
    await clock.advance(10_000)
    return (await looked)(kind, madeAt)
  }
  return { answers, asked, installation, look, clock }
}

/**
 * Each case has a change made after startup, and the deletion cause that is then expected for a missing IPAddressPool.
 */
const ROWS: readonly [name: string, change: Record<string, Answer>, why: string | null][] = [
  ['the CRD and the namespace are intact', {}, null],
  ['its CRD is being deleted', { [POOLS]: GOING }, 'the definition ipaddresspools.metallb.io is being deleted'],
  ['its CRD no longer exists', { [POOLS]: 'notFound' }, 'the definition ipaddresspools.metallb.io is gone'],
  [
    'the RBAC permissions were removed',
    { [POOLS]: 'forbidden' },
    'the definition ipaddresspools.metallb.io may not be read any more',
  ],
  [
    'the ServiceAccount was deleted',
    { [POOLS]: 'unauthorized' },
    'the definition ipaddresspools.metallb.io may not be read any more',
  ],
  ['the namespace is being deleted', { [NAMESPACE]: GOING }, 'the namespace metallb-system is being deleted'],
  ['the namespace no longer exists', { [NAMESPACE]: 'notFound' }, 'the namespace metallb-system is gone'],
  ['the CRD of another kind is being deleted', { [definition('communities')]: GOING }, null],
  [
    'its CRD was recreated',
    { [POOLS]: { creationTimestamp: '2026-01-01T00:02:00Z' } },
    'the definition ipaddresspools.metallb.io was made anew',
  ],
  [
    'its CRD appears newer only because of clock skew',
    { [POOLS]: { creationTimestamp: '2026-01-01T00:00:30Z' } },
    null,
  ],
]
for (const [name, change, why] of ROWS) {
  test(`CrdPresenceChecker classifies the deletion of a pool when ${name}`, async () => {
    const { answers, installation, look, clock } = open({})
    installation.begin()
    await clock.advance(0)
    Object.assign(answers, change)
    assert.equal(await look('IPAddressPool'), why)
  })
}

test('CrdPresenceChecker ignores CRDs that it was never allowed to read but still checks the namespace', async () => {
  const { answers, look } = open({ [POOLS]: 'forbidden' })
  assert.equal(await look('IPAddressPool'), null)
  assert.equal(await look('L2Advertisement'), null)
  answers[NAMESPACE] = GOING
  assert.equal(await look('L2Advertisement'), 'the namespace metallb-system is being deleted')
})

test('CrdPresenceChecker does not mistake denials from a starting API server for missing permissions', async () => {
  const { answers, installation, look, clock } = open({ [POOLS]: 'forbidden', [NAMESPACE]: 'forbidden' })
  installation.begin()
  await clock.advance(2000)
  for (const path of [POOLS, NAMESPACE]) delete answers[path]
  await clock.advance(2000)
  answers[POOLS] = 'forbidden'
  assert.notEqual(await look('IPAddressPool'), null)
})

test('CrdPresenceChecker treats the deletion of an object without a creation time as deliberate if the CRD and namespace exist', async () => {
  const { look } = open({ [POOLS]: { creationTimestamp: '2026-01-01T09:00:00Z' } })
  assert.equal(await look('IPAddressPool', ''), null)
})

test('CrdPresenceChecker retries while the API server is unavailable and reads each CRD once per check', async () => {
  const { answers, asked, installation, clock } = open({})
  installation.begin()
  await clock.advance(0)
  asked.length = 0
  answers[POOLS] = 'unavailable'
  const looked = installation.look(['IPAddressPool', 'IPAddressPool', 'BGPPeer'])
  await clock.advance(3000)
  const tries = asked.filter((path) => path === POOLS).length
  assert.ok(tries >= 3 && tries <= 6, `${tries} attempts in 3 s`)
  answers[POOLS] = GOING
  await clock.advance(30_000)
  const judge = await looked
  assert.equal(judge('BGPPeer', OBJECT_MADE), null)
  assert.match(judge('IPAddressPool', OBJECT_MADE) ?? '', /being deleted/)
  assert.deepEqual(asked.filter((path) => path !== POOLS).toSorted(), [NAMESPACE, definition('bgppeers')])
})
