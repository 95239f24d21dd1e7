// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { LAUNCHER } from '../../../framework/apiserver/metallb-process.ts'
import { matchesShownOutput, parseSteps } from '../../../framework/cluster/doc-transcript.ts'
import {
  CILIUM_CONFIGURATION,
  CILIUM_SERVICES,
  KUBE_VIP_CONFIGURATION,
  KUBE_VIP_SERVICES,
  SERVICELB_SERVICE,
} from './other-load-balancers-objects.ts'

const NODES = SERVICELB_SERVICE.addresses.map((address, at) => ({
  apiVersion: 'v1',
  kind: 'Node',
  metadata: { name: `node-${at + 1}` },
  status: { addresses: [{ type: 'InternalIP', address }], conditions: [{ type: 'Ready', status: 'True' }] },
}))

for (const { guide, objects, services, exitStatus } of [
  { guide: 'migrate-from-cilium.md', objects: CILIUM_CONFIGURATION, services: CILIUM_SERVICES, exitStatus: 0 },
  { guide: 'migrate-from-kube-vip.md', objects: KUBE_VIP_CONFIGURATION, services: KUBE_VIP_SERVICES, exitStatus: 0 },
  { guide: 'migrate-from-servicelb.md', objects: [], services: [SERVICELB_SERVICE], exitStatus: 1 },
]) {
  test(`${guide} shows what import reports`, () => {
    const items = [...NODES, ...objects, ...services.map(({ manifest, status }) => ({ ...manifest, status }))]
    const input = JSON.stringify({ apiVersion: 'v1', kind: 'List', items })
    const { status, stderr } = spawnSync(LAUNCHER, ['import', '-'], { input, encoding: 'utf8' })
    const steps = parseSteps(readFileSync(join(import.meta.dirname, '../../../../docs/guides', guide), 'utf8'))
    const [shown = []] = steps.flatMap((step) => (step.type === 'command' && step.output ? [step.output] : []))
    assert.ok(matchesShownOutput(shown, stderr.split('\n')), `import reports:\n${stderr}`)
    assert.equal(status, exitStatus)
  })
}
