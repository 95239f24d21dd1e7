// SPDX-License-Identifier: Apache-2.0
/** Tests that the chart grants the permissions of `controller.markDeadNodePods` only with its admission policy. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { renderChart } from '../../tools/generate/render-chart.ts'

const ON = 'controller: {markDeadNodePods: true}'

test('the chart renders the flag, the permissions and the policy only with controller.markDeadNodePods', () => {
  const [on, off] = [renderChart(ON), renderChart('')]

  for (const part of ['--dead-node-port=7946', '[pods/status]', '[pods/proxy]', 'NodeSilent']) {
    assert.deepEqual([on.includes(part), off.includes(part)], [true, false], part)
  }
})

test("the controller's NetworkPolicy admits the probes", () => {
  const policies = renderChart(ON, '--set=networkpolicies.enabled=true', '--show-only=templates/networkpolicies.yaml')
  assert.match(policies, /port: 7946/)
})

for (const flag of [
  '--kube-version=1.29.0',
  '--set=rbac.create=false',
  '--set=rbac.listPods=false',
  '--set=speaker.memberlist.enabled=false',
]) {
  test(`the chart refuses controller.markDeadNodePods with ${flag}`, () => {
    assert.throws(() => renderChart(ON, flag), /controller\.markDeadNodePods needs/)
  })
}
