// SPDX-License-Identifier: Apache-2.0
/**
 * Verifies that the samples in test/golden/cli-outputs.md match the current output of the commands for the cluster
 * defined here.
 */

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { INSTALLED_FACTS } from '../../../test/framework/builders/diagnostics/cluster-snapshot.ts'
import { buildStatusSources, startController } from '../../../test/framework/builders/diagnostics/controller.ts'
import { buildSpeakerFacts } from '../../../test/framework/builders/diagnostics/standings.ts'
import {
  buildCoreObject,
  buildL2Advertisement,
  buildMetallbObject,
  buildNodeObject,
  buildPoolObject,
} from '../../../test/framework/builders/model/kube-objects.ts'
import { explain } from '../../cluster-state/responses/explain.ts'
import { buildStatusResponse } from '../../cluster-state/responses/status-and-doctor-responses.ts'
import type { Clock } from '../../lib/clock.ts'
import type { KubeObject } from '../../lib/kube-object.ts'
import { VERSION } from '../../lib/version.ts'
import { parseConfigurationState } from '../../model/configuration-state.ts'
import { assumeEndpointsOn } from '../../model/service/endpoint-slice.ts'
import { renderClusterStatus } from '../status/render.ts'
import { loadErrorCodeDocs } from './error-code-docs.ts'
import { renderExplanation } from './render.ts'

const GUIDE = readFileSync(join(import.meta.dirname, '../../../test/golden/cli-outputs.md'), 'utf8')
const STARTED_MS = Date.parse('2027-03-01T09:00:00Z')
const QUERY_TIME_MS = STARTED_MS + 300_000
const clock: Clock = { monotonicMs: () => 0, wallMs: () => STARTED_MS, after: () => ({ cancel: () => {} }) }
const getLeader = () => 'controller-7c9f6d5b4-x2x8k_uid_1'
const layout = { width: 80, paint: (_: unknown, text: string) => text }

const buildService = (name: string, status: object = {}, annotations: Record<string, string> = {}): KubeObject => {
  const sections = { spec: { type: 'LoadBalancer', ports: [{ port: 80 }] }, status }
  return buildCoreObject('Service', name, sections, { namespace: 'shop', annotations })
}
const EXCLUDED = { 'node.kubernetes.io/exclude-from-external-load-balancers': '' }
const NOT_ANNOUNCED_CONDITION = {
  type: 'metallb.io/Announced',
  status: 'False',
  reason: 'nodeLabeledExcludeBalancers',
  message:
    'No node may announce shop/intranet: worker-1 carries the label node.kubernetes.io/exclude-from-external-load-balancers. Remove the label from the nodes that should receive traffic. Run: kubectl label node worker-1 node.kubernetes.io/exclude-from-external-load-balancers-',
  lastTransitionTime: '2027-03-01T08:58:00Z',
}
const NOT_ANNOUNCED = {
  reason: NOT_ANNOUNCED_CONDITION.reason,
  message:
    'No node may announce <service>: worker-1 carries the label node.kubernetes.io/exclude-from-external-load-balancers.',
  node: 'worker-1',
  services: ['shop/intranet'],
}
const FROM_OFFICE = { 'metallb.io/ip-allocated-from-pool': 'office' }
const OBJECTS = [
  buildPoolObject('lan', ['192.168.1.240-192.168.1.241']),
  buildPoolObject('office', ['10.0.0.1-10.0.0.40'], { autoAssign: false }),
  buildL2Advertisement('lan', { ipAddressPools: ['lan'] }),
  buildMetallbObject('L2Advertisement', 'office', {
    ipAddressPools: ['office'],
    nodeSelectors: [{ matchLabels: { 'kubernetes.io/hostname': 'worker-1' } }],
  }),
  buildNodeObject('worker-1', EXCLUDED),
  buildNodeObject('worker-2'),
  buildService('cart'),
  buildService('api'),
  buildService('web'),
  buildService(
    'intranet',
    { loadBalancer: { ingress: [{ ip: '10.0.0.1' }] }, conditions: [NOT_ANNOUNCED_CONDITION] },
    FROM_OFFICE,
  ),
]

/** Returns the output of a `kubectl metallb` command. */
async function runCommand(command: string): Promise<string> {
  const controller = await startController(OBJECTS, clock)
  const announced = [{ node: 'worker-2', protocol: 'layer2' } as const]
  const announcers = new Map(['shop/api', 'shop/cart'].map((name) => [name, announced]))
  const sources = await buildStatusSources(controller, announcers)
  const speakerFacts = buildSpeakerFacts(['worker-1', 'worker-2'])
  const cluster = {
    ...INSTALLED_FACTS,
    ...speakerFacts,
    conflicts: [],
    endpoints: assumeEndpointsOn(speakerFacts.speakers.keys()),
    states: [{ metadata: { name: 'speaker-worker-2' }, status: { notAnnounced: [NOT_ANNOUNCED] } }].map(
      parseConfigurationState,
    ),
  }
  const [, , subcommand, kind = '', name = ''] = command.split(' ')
  if (subcommand === 'status') {
    return renderClusterStatus(
      await buildStatusResponse({ ...sources, cluster, leader: getLeader, nowMs: QUERY_TIME_MS }),
      layout,
    ).text.replace(VERSION, 'VERSION')
  }
  const response = await explain({ ...sources, cluster }, { kind, name, nowMs: QUERY_TIME_MS })
  return renderExplanation(response, loadErrorCodeDocs().get(response.code ?? '') ?? [], layout)
}

const SAMPLES = [...GUIDE.matchAll(/^```console\n\$ (kubectl metallb (?:status|explain).*)\n([\s\S]*?)^```$/gm)]

test('test/golden/cli-outputs.md contains three status and explain samples', () => assert.equal(SAMPLES.length, 3))

for (const [, command = '', documented] of SAMPLES) {
  test(`test/golden/cli-outputs.md matches the output of ${command}`, async () =>
    assert.equal(await runCommand(command), documented))
}
