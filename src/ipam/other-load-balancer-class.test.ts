// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildService,
  withIngressIps,
  withMetallbAnnotations,
} from '../../test/framework/builders/ipam/parsed-objects.ts'
import { buildPoolObject, loadTestConfig } from '../../test/framework/builders/model/kube-objects.ts'
import { ALLOCATED_FROM_POOL_ANNOTATION_NAME } from '../model/service/service-annotations.ts'
import { checkOtherClassService, explainOtherClassServicePending } from './other-load-balancer-class.ts'

test('checkOtherClassService advises undoing a change of the class if the address was allocated here', () => {
  const { model } = loadTestConfig(buildPoolObject('lan', ['192.0.2.0/28']))
  const service = buildService('shop/web', {
    loadBalancerClass: 'example.com/lan',
    ...withIngressIps('192.0.2.1'),
    ...withMetallbAnnotations({ [ALLOCATED_FROM_POOL_ANNOTATION_NAME]: 'lan' }),
  })

  const problem = checkOtherClassService(service, model ?? assert.fail())

  assert.equal(
    problem?.message,
    'This load balancer does not handle Services with class "example.com/lan" any more. The address was allocated here, but no speaker announces it now. Undo the change of the Helm value loadBalancerClass (--lb-class), or add "example.com/lan" to it.',
  )
})

test('explainOtherClassServicePending says how a Service of another class gets an address', () => {
  assert.equal(
    explainOtherClassServicePending(buildService('shop/web', { loadBalancerClass: 'metallb' })),
    'This load balancer does not handle Services with class "metallb". No other controller has assigned this Service an address. To get one here, create it again without spec.loadBalancerClass or with a handled class, or add its class to --lb-class.',
  )
})
