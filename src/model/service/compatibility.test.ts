// SPDX-License-Identifier: Apache-2.0
/** Tests that the caches and the planner of the daemons keep what --compatibility depends on. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SERVICES } from '../../kube/api-resources.ts'
import { ObjectTrimmer } from '../../kube/trim-cached-objects.ts'
import {
  ADDRESS_ANNOTATIONS,
  CILIUM_CROSS_NAMESPACE_ANNOTATIONS,
  CILIUM_SHARING_KEY_ANNOTATIONS,
  KUBE_VIP_IGNORE_ANNOTATION,
  mayShareAddress,
} from './compatibility.ts'
import { isHandledLoadBalancerClass, parseService, trimServiceForSpeaker } from './service.ts'

const KEYS = [
  ...Object.values(ADDRESS_ANNOTATIONS).flat(),
  ...CILIUM_SHARING_KEY_ANNOTATIONS,
  ...CILIUM_CROSS_NAMESPACE_ANNOTATIONS,
  KUBE_VIP_IGNORE_ANNOTATION,
]

function buildCachedService() {
  const keys = [...Array.from({ length: 200 }, (_, at) => `a${at}`), ...KEYS]
  const metadata = { name: 'web', namespace: 'a', annotations: Object.fromEntries(keys.map((key) => [key, 'v'])) }
  const spec = { type: 'LoadBalancer', loadBalancerClass: 'io.cilium/bgp-control-plane' }
  return new ObjectTrimmer(SERVICES).trim({ metadata, spec }) ?? assert.fail()
}

test('ObjectTrimmer keeps the annotations of Cilium and kube-vip on a Service with too many others', () => {
  const { annotations } = buildCachedService().metadata
  assert.deepEqual(
    KEYS.filter((key) => !(key in annotations)),
    [],
  )
})

test("a speaker handles a mode's classes and expects shared addresses, although it caches none of the annotations", () => {
  const object = trimServiceForSpeaker(buildCachedService())
  assert.deepEqual(object.metadata.annotations, {})
  const results = ([[], ['kube-vip'], ['cilium']] as const).map((compatibility) => {
    const parsed = parseService(object, { fillDefaults: false, compatibility })
    assert.ok(parsed.ok)
    return [isHandledLoadBalancerClass(['own'], parsed.service), mayShareAddress(parsed.service)]
  })
  assert.deepEqual(results, [
    [false, false],
    [false, true],
    [true, true],
  ])
})
