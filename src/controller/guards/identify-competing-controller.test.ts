// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildServerNode } from '../../../test/framework/builders/diagnostics/servicelb-nodes.ts'
import { ScriptedKubeApi } from '../../../test/framework/fake/scripted-api.ts'
import { fetchStatusFieldManager } from './identify-competing-controller.ts'

const metadata = { namespace: 'default', name: 'web', labels: {}, annotations: {} }
const KUBE_VIP = { manager: 'kube-vip', fieldsV1: { 'f:status': { 'f:loadBalancer': {} } } }

for (const { name, managedFields, args, expected } of [
  { name: 'blames ServiceLB for an emptied status', managedFields: [], args: ['server'], expected: 'k3s' },
  {
    name: 'does not blame a disabled ServiceLB',
    managedFields: [],
    args: ['server', '--disable', 'servicelb'],
    expected: '',
  },
  { name: 'prefers the recorded writer', managedFields: [KUBE_VIP], args: ['server'], expected: 'kube-vip' },
]) {
  test(`fetchStatusFieldManager ${name}`, async () => {
    const api = new ScriptedKubeApi()
    const servers = { items: [buildServerNode('server-1', { args })] }
    api.responses.push({ items: [{ metadata: { managedFields } }] }, servers, { items: [] })

    assert.equal(await fetchStatusFieldManager(api, { apiVersion: 'v1', kind: 'Service', metadata }), expected)
  })
}
