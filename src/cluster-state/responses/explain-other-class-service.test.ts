// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { UNREAD_FACTS } from '../../../test/framework/builders/diagnostics/cluster-snapshot.ts'
import { buildStatusSources, startController } from '../../../test/framework/builders/diagnostics/controller.ts'
import {
  buildCoreObject,
  buildL2Advertisement,
  buildNodeObject,
  buildPoolObject,
} from '../../../test/framework/builders/model/kube-objects.ts'
import type { ExplainResponse } from '../../diagnostics/explain-response.ts'
import { explain } from './explain.ts'

const CLASS = 'example.com/gateway'
const GATEWAY = buildCoreObject(
  'Service',
  'gw',
  {
    spec: { type: 'LoadBalancer', loadBalancerClass: CLASS, ports: [{ port: 80 }] },
    status: { loadBalancer: { ingress: [{ ip: '192.0.2.1' }] } },
  },
  { namespace: 'shop' },
)

async function explainGateway(t: TestContext, announceClasses: readonly string[]): Promise<ExplainResponse> {
  const pool = buildPoolObject('lan', ['192.0.2.0/28'], { announceClasses })
  const controller = await startController([pool, buildL2Advertisement('lan'), buildNodeObject('n1'), GATEWAY])
  t.after(() => controller.stop())

  const announcers = new Map([['shop/gw', [{ node: 'n1', protocol: 'layer2' as const, via: [] }]]])
  const sources = { ...(await buildStatusSources(controller, announcers)), cluster: UNREAD_FACTS }
  return await explain(sources, { kind: 'service', name: 'shop/gw', nowMs: 0 })
}

test('explain says how to have the pool address of a Service with another class announced', async (t) => {
  const { findings } = await explainGateway(t, [])

  assert.deepEqual(
    findings.map(({ message }) => message),
    [
      `This load balancer does not handle Services with class "${CLASS}", so no speaker announces 192.0.2.1 of pool lan. Add "${CLASS}" to spec.announceClasses of the pool.`,
    ],
  )
})

test('explain names the node that announces a Service whose class the pool lists', async (t) => {
  const { summary } = await explainGateway(t, [CLASS])

  assert.match(summary, /^it .*\. Pool lan lists the class in announceClasses, so 192\.0\.2\.1 is announced by n1$/)
})
