// SPDX-License-Identifier: Apache-2.0
/**
 * Verifies that the samples in docs/dev/samples.md match the current output of the commands for the cluster defined
 * here.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { core, l2, metallb, node, pool } from '../../../../test/model/objects.ts'
import { MemoryObjects } from '../../../../test/sim/memory-objects.ts'
import type { Clock } from '../../../lib/clock.ts'
import { createLog } from '../../../lib/log.ts'
import type { KubeObject } from '../../../lib/object.ts'
import { VERSION } from '../../../lib/version.ts'
import { Controller } from '../../controller/controller.ts'
import { NO_CLUSTER } from '../../controller/questions/cluster-reader.ts'
import { explain } from '../../controller/questions/explain.ts'
import { statusOf } from '../../controller/questions/status.ts'
import { screenOf } from '../status/screen.ts'
import { readErrorPage } from './main.ts'
import { textOf } from './text.ts'

const GUIDE = readFileSync(join(import.meta.dirname, '../../../../docs/dev/samples.md'), 'utf8')
const STARTED_MS = Date.parse('2027-03-01T09:00:00Z')
const ASKED_MS = STARTED_MS + 300_000
const clock: Clock = { monotonicMs: () => 0, wallMs: () => STARTED_MS, after: () => ({ cancel: () => {} }) }
const LEADER = () => 'controller-7c9f6d5b4-x2x8k_uid_1'
const layout = { width: 80, paint: (_: unknown, text: string) => text }

const service = (name: string, status: object = {}, annotations: Record<string, string> = {}): KubeObject => {
  const sections = { spec: { type: 'LoadBalancer', ports: [{ port: 80 }] }, status }
  return core('Service', name, sections, { namespace: 'shop', annotations })
}
const EXCLUDED = { 'node.kubernetes.io/exclude-from-external-load-balancers': '' }
const SILENT = {
  type: 'metallb.io/Announced',
  status: 'False',
  reason: 'nodeLabeledExcludeBalancers',
  message:
    'no node may announce shop/intranet: worker-1 carries the label node.kubernetes.io/exclude-from-external-load-balancers; remove it where traffic should come in: run kubectl label node worker-1 node.kubernetes.io/exclude-from-external-load-balancers-',
  lastTransitionTime: '2027-03-01T08:58:00Z',
}
const NOT_ANNOUNCED = {
  reason: SILENT.reason,
  message:
    'no node may announce <service>: worker-1 carries the label node.kubernetes.io/exclude-from-external-load-balancers',
  node: 'worker-1',
  services: ['shop/intranet'],
}
const FROM_OFFICE = { 'metallb.io/ip-allocated-from-pool': 'office' }
const OBJECTS = [
  pool('lan', ['192.168.1.240-192.168.1.241']),
  pool('office', ['10.0.0.1-10.0.0.40'], { autoAssign: false }),
  l2('lan', { ipAddressPools: ['lan'] }),
  metallb('L2Advertisement', 'office', {
    ipAddressPools: ['office'],
    nodeSelectors: [{ matchLabels: { 'kubernetes.io/hostname': 'worker-1' } }],
  }),
  node('worker-1', EXCLUDED),
  node('worker-2'),
  service('cart'),
  service('api'),
  service('web'),
  service('intranet', { loadBalancer: { ingress: [{ ip: '10.0.0.1' }] }, conditions: [SILENT] }, FROM_OFFICE),
]

/** Returns the output of a `kubectl metallb` command, which the plugin passes through unchanged. */
async function printed(command: string): Promise<string> {
  const api = new MemoryObjects()
  api.apply(...OBJECTS)
  const client = api.open()
  const common = { namespace: 'metallb-system', classes: [], fillDefaults: true, clock }
  const controller = new Controller({ source: client, sink: client, log: createLog('none'), ...common })
  await controller.start()
  const announced = [{ node: 'worker-2', protocol: 'layer2' } as const]
  const announcers = () => new Map(['shop/api', 'shop/cart'].map((name) => [name, announced]))
  const view = { ...controller.view, announcers }
  const speakers = new Map(['worker-1', 'worker-2'].map((name) => [name, { drainsOnCordon: false }]))
  const cluster = {
    ...NO_CLUSTER,
    speakers: () => Promise.resolve(speakers),
    conflicts: () => Promise.resolve([]),
    states: () =>
      Promise.resolve([{ metadata: { name: 'speaker-worker-2' }, status: { notAnnounced: [NOT_ANNOUNCED] } }]),
  }
  const [, , about, kind = '', name = ''] = command.split(' ')
  if (about === 'status') {
    return screenOf(await statusOf({ view, cluster, leader: LEADER, nowMs: ASKED_MS }), layout).text.replace(
      VERSION,
      'VERSION',
    )
  }
  const document = await explain({ view, cluster, history: { mentioning: () => [] } }, { kind, name, nowMs: ASKED_MS })
  return textOf(document, readErrorPage().get(document.code ?? '') ?? [], layout)
}

const SAMPLES = [...GUIDE.matchAll(/^```console\n\$ (kubectl metallb (?:status|explain).*)\n([\s\S]*?)^```$/gm)]

test('docs/dev/samples.md contains three status and explain samples', () => assert.equal(SAMPLES.length, 3))

for (const [, command = '', shown] of SAMPLES) {
  test(`docs/dev/samples.md matches the output of ${command}`, async () => assert.equal(await printed(command), shown))
}
