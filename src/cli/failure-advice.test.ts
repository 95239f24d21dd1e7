// SPDX-License-Identifier: Apache-2.0
/** Tests that a command which fails says what the user needs and what state it has left. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runCommandLine } from '../../test/framework/fake/cli-command-line.ts'
import { createDiagnosedCluster } from '../../test/framework/fake/diagnosed-cluster.ts'
import type { RequestMatcher } from '../../test/framework/fake/memory-kube-api.ts'
import type { KubeErrorCode } from '../kube/api.ts'
import { CONFIGURATION_STATES } from '../kube/api-resources.ts'

const AS_TENANT: RequestMatcher = ({ namespace }) => namespace !== 'default'
const AS_VIEWER: RequestMatcher = ({ method, subresource }) => method !== 'GET' || subresource === 'proxy'
const NEEDS_PATCH = /missing permission to patch nodes .*no role of metallb-ts grants it/
const NEEDS_OPERATOR =
  /missing permission to \w+ .*this command needs the ClusterRole metallb-operator, and the Role of that name/

const CASES: readonly Readonly<{ line: string; failing: RequestMatcher; code: KubeErrorCode; expected: RegExp }>[] = [
  { line: 'get pools', failing: AS_TENANT, code: 'forbidden', expected: /to list ipaddresspools.*metallb-viewer/ },
  { line: 'get nodes', failing: AS_TENANT, code: 'forbidden', expected: /to list nodes.*metallb-viewer/ },
  { line: 'drain node-1', failing: AS_VIEWER, code: 'forbidden', expected: NEEDS_PATCH },
  { line: 'undrain node-1', failing: AS_TENANT, code: 'forbidden', expected: /to get nodes.*metallb-viewer/ },
  { line: 'failback node-1', failing: AS_VIEWER, code: 'forbidden', expected: NEEDS_PATCH },
  { line: 'move web next', failing: AS_TENANT, code: 'forbidden', expected: NEEDS_OPERATOR },
  {
    line: 'peers tor',
    failing: AS_VIEWER,
    code: 'forbidden',
    expected: /^error: tor is a BGPPeer, not a node; run: kubectl metallb peers node-1 tor\n$/,
  },
  { line: 'peers node-9', failing: AS_VIEWER, code: 'forbidden', expected: /^error: node node-9 does not exist/ },
  {
    line: 'drain node-1',
    failing: { verb: 'patch' },
    code: 'timeout',
    expected: /may have been set.*repeat this command.*\n.*kubectl metallb undrain node-1/,
  },
  {
    line: 'failback node-1',
    failing: { verb: 'patch' },
    code: 'unavailable',
    expected: /To request it again, run: kubectl metallb failback node-1/,
  },
]

for (const { line, failing, code, expected } of CASES) {
  test(`${line} gives advice after the error ${code}`, async () => {
    const context = createDiagnosedCluster()
    context.cluster.api.put(CONFIGURATION_STATES, {
      metadata: { namespace: 'metallb-system', name: 'speaker-node-1' },
      status: { conditions: [{ type: 'metallb.io/failbackPending', status: 'True' }] },
    })
    context.cluster.api.fail(failing, code)
    assert.equal(await runCommandLine(context, line.split(' ')), 2)
    assert.match(context.stderr, expected)
  })
}
