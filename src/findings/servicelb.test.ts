// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SERVICELB_NODE_CASES } from '../../test/framework/builders/diagnostics/servicelb-nodes.ts'
import { parseServiceLbServer } from './servicelb.ts'

for (const { name, node, isEnabled } of SERVICELB_NODE_CASES) {
  test(`parseServiceLbServer ${isEnabled ? 'finds' : 'does not find'} ServiceLB on the Node ${name}`, () => {
    const expected = isEnabled ? { node: name, distribution: name.split('-')[0] } : null
    assert.deepEqual(parseServiceLbServer(node), expected)
  })
}
