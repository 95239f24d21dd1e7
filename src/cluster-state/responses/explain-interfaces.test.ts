// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { INSTALLED_FACTS } from '../../../test/framework/builders/diagnostics/cluster-snapshot.ts'
import { buildStatusSources, startController } from '../../../test/framework/builders/diagnostics/controller.ts'
import {
  buildCoreObject,
  buildL2Advertisement,
  buildNodeObject,
  buildPoolObject,
} from '../../../test/framework/builders/model/kube-objects.ts'
import { buildReadyEndpoint } from '../../../test/framework/builders/plan/cluster-state-fixture.ts'
import { parseConfigurationState } from '../../model/configuration-state.ts'
import { explain } from './explain.ts'

const LAN = { name: 'eth0', networks: ['192.0.2.0/24'] }
const OTHERS = [{ name: 'eth1', networks: ['203.0.113.0/24'] }, { name: 'eth2' }]

const formatNote = (names: string) =>
  `n1 does not announce 192.0.2.16 on ${names}, where the node is not in the network of that address. If clients are there, set spec.interfaces of the L2Advertisement`

for (const { name, advertised, layer2Interfaces, expected } of [
  {
    name: 'names the interfaces outside the network',
    advertised: [[]],
    layer2Interfaces: [LAN, ...OTHERS],
    expected: [formatNote('eth1 and eth2')],
  },
  {
    name: 'does not name an interface that another advertisement adds',
    advertised: [[], ['eth2']],
    layer2Interfaces: [LAN, ...OTHERS],
    expected: [formatNote('eth1')],
  },
  { name: 'names no interface for a routed address', advertised: [[]], layer2Interfaces: OTHERS, expected: [] },
  {
    name: 'names no interface if the user has chosen them',
    advertised: [['eth0']],
    layer2Interfaces: [LAN, ...OTHERS],
    expected: [],
  },
  { name: 'accepts a report without interfaces', advertised: [[]], layer2Interfaces: undefined, expected: [] },
  {
    name: 'prints no control characters of a reported interface',
    advertised: [[]],
    layer2Interfaces: [LAN, { name: 'eth\n1', networks: 7 }, null],
    expected: [formatNote('(unknown)')],
  },
]) {
  test(`explain for a Layer 2 Service ${name}`, async (context) => {
    const controller = await startController([
      buildPoolObject('lan', ['192.0.2.16/32']),
      ...advertised.map((interfaces, at) => buildL2Advertisement(`ad-${at}`, { interfaces })),
      buildNodeObject('n1'),
      buildCoreObject('Service', 'a', { spec: { type: 'LoadBalancer', ports: [{ port: 80 }] } }, { namespace: 'shop' }),
    ])
    context.after(() => controller.stop())

    const states = [parseConfigurationState({ metadata: { name: 'speaker-n1' }, status: { layer2Interfaces } })]
    const announcers = new Map([['shop/a', [{ node: 'n1', protocol: 'layer2' as const, via: [] }]]])
    const sources = {
      ...(await buildStatusSources(controller, announcers)),
      cluster: { ...INSTALLED_FACTS, speakers: null, endpoints: [buildReadyEndpoint('n1')], states },
    }

    const { steps } = await explain(sources, { kind: 'service', name: 'shop/a', nowMs: 0 })

    const [announcing, ...notes] = steps.find(({ title }) => title === 'Layer 2')?.facts ?? []
    assert.equal(announcing?.ok, true)
    assert.deepEqual(
      notes.map(({ subject, text }) => `${subject} ${text}`),
      expected,
    )
  })
}
