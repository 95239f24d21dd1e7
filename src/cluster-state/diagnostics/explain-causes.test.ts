// SPDX-License-Identifier: Apache-2.0
/** Tests that `explain` traces an unannounced Service back to the one mistake in its advertisement. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildCoreObject,
  buildL2Advertisement,
  buildNodeObject,
  buildPoolObject,
} from '../../../test/framework/builders/model/kube-objects.ts'
import { MemoryApiServer } from '../../../test/framework/fake/memory-api-server.ts'
import { Controller } from '../../controller/controller.ts'
import { FACTS_WITHOUT_KUBERNETES } from '../../diagnostics/cluster-facts.ts'
import { systemClock } from '../../lib/clock.ts'
import { createLog } from '../../lib/log.ts'
import { explain } from './explain.ts'

const NOT_ANNOUNCED = { type: 'metallb.io/Announced', status: 'False', reason: 'NoMatchingAdvertisement', message: 'x' }
const SERVICE = buildCoreObject(
  'Service',
  'web',
  {
    spec: { type: 'LoadBalancer', ports: [{ port: 80 }] },
    status: { loadBalancer: { ingress: [{ ip: '192.0.2.1' }] }, conditions: [NOT_ANNOUNCED] },
  },
  { namespace: 'shop', annotations: { 'metallb.io/ip-allocated-from-pool': 'two' } },
)
const CASES = [
  { name: 'pool name', spec: { ipAddressPools: ['tow'] }, code: 'unknownPool', fix: /"ipAddressPools":\["two"\]/ },
  {
    name: 'pool label',
    spec: { ipAddressPoolSelectors: [{ matchLabels: { tier: 'glod' } }] },
    code: 'advertisesNoPool',
    fix: /"tier":"gold"/,
  },
  {
    name: 'node label',
    spec: { nodeSelectors: [{ matchLabels: { 'kubernetes.io/hostnam': 'node1' } }] },
    code: 'unknownLabel',
    fix: /hostname":"node-1"/,
  },
]
for (const { name, spec, code, fix } of CASES) {
  test(`explain reports a misspelled ${name} as the only error, and corrects it`, async () => {
    const api = new MemoryApiServer()
    const pool = buildPoolObject('two', ['192.0.2.1/32'], {}, { tier: 'gold' })
    api.apply(pool, buildNodeObject('node-1'), buildL2Advertisement('two', spec), SERVICE)
    const client = api.createClient()
    const common = { namespace: 'metallb-system', classes: [], fillDefaults: true, clock: systemClock }
    const controller = new Controller({ source: client, sink: client, log: createLog('none'), ...common })
    await controller.start()
    const sources = { view: controller.view, cluster: FACTS_WITHOUT_KUBERNETES, history: { findEntries: () => [] } }
    const { findings, remediation } = await explain(sources, { kind: 'service', name: 'shop/web', nowMs: 0 })
    await controller.stop()
    assert.deepEqual(
      findings.map((finding) => `${finding.severity} ${finding.code}`),
      [`error ${code}`],
    )
    assert.match(findings[0]?.fix ?? '', fix)
    assert.match(remediation?.fix ?? '', fix)
  })
}
