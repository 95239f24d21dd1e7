// SPDX-License-Identifier: Apache-2.0
/** Tests acknowledged warnings from the API objects to the exit status. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildL2Advertisement } from '../../../test/framework/builders/model/kube-objects.ts'
import { createDiagnosedCluster } from '../../../test/framework/fake/diagnosed-cluster.ts'
import { L2_ADVERTISEMENTS } from '../../kube/api-resources.ts'
import { runDoctor } from '../doctor.ts'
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
    expected: /did you mean advertisesNoPool\? \(unknownAcknowledgement\)(?! if this is intended)/,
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
