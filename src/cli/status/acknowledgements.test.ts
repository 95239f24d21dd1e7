// SPDX-License-Identifier: Apache-2.0
/** Tests acknowledged warnings from the API objects to the exit status. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildL2Advertisement,
  buildNodeObject,
  buildPoolObject,
} from '../../../test/framework/builders/model/kube-objects.ts'
import { FakeCommandContext } from '../../../test/framework/fake/cli-context.ts'
import {
  buildLoadBalancer,
  createDiagnosedCluster,
  publishReport,
} from '../../../test/framework/fake/diagnosed-cluster.ts'
import { IP_ADDRESS_POOLS, L2_ADVERTISEMENTS, NODES, SERVICES } from '../../kube/api-resources.ts'
import type { KubeObject } from '../../lib/kube-object.ts'
import { runDoctor } from '../doctor.ts'
import { runExplain } from '../explain/main.ts'
import { runStatus } from './main.ts'

const CASES = [
  {
    name: 'tells how to acknowledge a warning',
    value: '',
    status: 1,
    expected: /annotate --overwrite l2advertisement idle metallb\.io\/acknowledged-warnings=advertisesNoPool/,
  },
  {
    name: 'still lists an acknowledged warning',
    value: 'advertisesNoPool',
    status: 0,
    expected: /Acknowledged on L2Advertisement idle: .*\(advertisesNoPool\)/,
  },
  {
    name: 'reports a misspelt code, and does not suggest acknowledging the misspelling',
    value: 'advertisesNoPol',
    status: 1,
    expected:
      /^(?!.*warnings=\S*unknownAcknowledgement)(?=.*\(unknownAcknowledgement\)).*did you mean advertisesNoPool\?/i,
  },
]
for (const [command, run] of Object.entries({ status: runStatus, doctor: runDoctor })) {
  for (const { name, value, status, expected } of CASES) {
    test(`${command} ${name}`, async () => {
      const context = createDiagnosedCluster()
      const idle = buildL2Advertisement('idle', { ipAddressPoolSelectors: [{ matchLabels: { use: 'later' } }] })
      const annotations = { 'metallb.io/acknowledged-warnings': value }
      context.cluster.api.put(L2_ADVERTISEMENTS, { ...idle, metadata: { ...idle.metadata, annotations } })
      assert.equal(await context.run(() => run(context, { output: 'table' })), status, context.stdout)
      assert.match(context.stdout.replaceAll(/\s+/g, ' ').replaceAll(' \\ ', ' '), expected)
    })
  }
}

const TABLE = { output: 'table' }

function acknowledge(object: KubeObject, code: string): KubeObject {
  return { ...object, metadata: { ...object.metadata, annotations: { 'metallb.io/acknowledged-warnings': code } } }
}

/** Returns a cluster without speakers and advertisements. `reason` is that of the Service's condition Announced. */
function createAllocationOnlyCluster(acknowledged: string, reason: string | null): FakeCommandContext {
  const context = new FakeCommandContext()
  const { api } = context.cluster
  context.cluster.setLeader()
  api.put(NODES, buildNodeObject('node-1'))
  api.put(IP_ADDRESS_POOLS, acknowledge(buildPoolObject('lan', ['192.0.2.10-192.0.2.19']), acknowledged))
  api.put(SERVICES, buildLoadBalancer('default/web', '192.0.2.10'))
  const conditions = reason === null ? [] : [{ type: 'metallb.io/Announced', status: 'False', reason, message: 'm' }]
  api.patch(SERVICES, { namespace: 'default', name: 'web' }, { status: { conditions } })
  publishReport(context, { redactedObjects: [] })
  return context
}

const COMMANDS = {
  status: (context: FakeCommandContext) => runStatus(context, TABLE),
  doctor: (context: FakeCommandContext) => runDoctor(context, TABLE),
  'explain service': (context: FakeCommandContext) => runExplain(context, ['service', 'default/web'], TABLE),
  'explain pool': (context: FakeCommandContext) => runExplain(context, ['pool', 'lan'], TABLE),
}
for (const [command, run] of Object.entries(COMMANDS)) {
  for (const reason of [null, 'noMatchingAdvertisement', 'AdvertisedExternally']) {
    test(`${command} exits with 0 for a pool that another program advertises, with the reason ${reason}`, async () => {
      const context = createAllocationOnlyCluster('unadvertisedPool', reason)
      assert.equal(await context.run(() => run(context)), 0, context.stdout)
      assert.match(context.stdout, /another\s+program/)
      assert.doesNotMatch(context.stdout, /unreachable|✗|SUGGESTED FIX/)
    })
  }

  test(`${command} exits with 1 for an unadvertised pool that is in use and not acknowledged`, async () => {
    const context = createAllocationOnlyCluster('', 'noMatchingAdvertisement')
    assert.equal(await context.run(() => run(context)), 1, context.stdout)
    assert.match(context.stdout, /another\s+program/)
  })
}

for (const { value, status } of [
  { value: '', status: 1 },
  { value: 'speakerMissing', status: 0 },
]) {
  test(`doctor exits with ${status} for a tainted node without a speaker that acknowledges "${value}"`, async () => {
    const context = createDiagnosedCluster()
    const spec = { taints: [{ key: 'dedicated', effect: 'NoSchedule' }] }
    context.cluster.api.put(NODES, acknowledge({ ...buildNodeObject('storage'), spec }, value))
    assert.equal(await context.run(() => runDoctor(context, TABLE)), status, context.stdout)
    assert.match(context.stdout, /speakerMissing/)
  })
}
