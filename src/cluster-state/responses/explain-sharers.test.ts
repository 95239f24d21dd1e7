// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { INSTALLED_FACTS } from '../../../test/framework/builders/diagnostics/cluster-snapshot.ts'
import { buildStatusSources, startController } from '../../../test/framework/builders/diagnostics/controller.ts'
import { buildSpeakerFacts } from '../../../test/framework/builders/diagnostics/standings.ts'
import {
  buildCoreObject,
  buildL2Advertisement,
  buildNodeObject,
  buildPoolObject,
} from '../../../test/framework/builders/model/kube-objects.ts'
import { buildReadyEndpoint } from '../../../test/framework/builders/plan/cluster-state-fixture.ts'
import { explain } from './explain.ts'

const NODES = ['n1', 'n2', 'n3']

function buildSharer(name: string, port: number) {
  const spec = { type: 'LoadBalancer', externalTrafficPolicy: 'Local', selector: { app: name }, ports: [{ port }] }
  const annotations = { 'metallb.io/allow-shared-ip': 'key', 'metallb.io/allow-different-backends': 'true' }
  return buildCoreObject('Service', name, { spec }, { namespace: 'shop', annotations })
}

/** The explained Service `shop/a` has Pods on all nodes, and the Service `shop/b` only on the announcer. */
for (const { name, announcer, isReadable, expected } of [
  ...NODES.map((node) => ({
    name: `follows the other Service to ${node}`,
    announcer: node,
    isReadable: true,
    expected: /is not among the nodes chosen for the Services that share the address/,
  })),
  {
    name: 'judges no node without the endpoints of the other Service',
    announcer: 'n1',
    isReadable: false,
    expected: /unknown: another Service shares the address, and the endpoints/,
  },
]) {
  test(`explain for a Service that allows different backends ${name}`, async (context) => {
    const controller = await startController([
      buildPoolObject('lan', ['192.0.2.16/32']),
      buildL2Advertisement('lan'),
      ...NODES.map((node) => buildNodeObject(node)),
      buildSharer('a', 80),
      buildSharer('b', 25),
    ])
    context.after(() => controller.stop())

    const endpoints = NODES.map((node) => buildReadyEndpoint(node))
    const getEndpoints = (service: { name: string }) =>
      service.name === 'a' ? endpoints : [buildReadyEndpoint(announcer)]
    const announcers = new Map([['shop/a', [{ node: announcer, protocol: 'layer2' as const, via: [] }]]])
    const sources = {
      ...(await buildStatusSources(controller, announcers)),
      cluster: { ...INSTALLED_FACTS, ...buildSpeakerFacts(['n1', 'n2', 'n3']), endpoints },
      fetchEndpoints: (services: readonly { name: string }[]) =>
        Promise.resolve(isReadable ? services.map(getEndpoints) : null),
    }

    const { steps } = await explain(sources, { kind: 'service', name: 'shop/a', nowMs: 0 })

    const facts = steps.flatMap((step) => step.facts)
    const text = facts.map((fact) => fact.text).join('\n')
    assert.match(
      text,
      /\bshared by shop\/a and shop\/b \(oldest first\), which decide together where it is announced$/m,
    )
    assert.match(text, expected)
    assert.deepEqual(
      facts.filter(({ ok }) => ok === false),
      [],
    )
  })
}
