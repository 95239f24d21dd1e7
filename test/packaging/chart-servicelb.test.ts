// SPDX-License-Identifier: Apache-2.0
/** Tests the chart's note about ServiceLB. Its template reads the Nodes from the values here, instead of a cluster. */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { parse } from 'yaml'
import { CHART_DIRECTORY, runHelm } from '../../tools/generate/render-chart.ts'
import { SERVICELB_NODE_CASES } from '../framework/builders/diagnostics/servicelb-nodes.ts'

function renderNote(nodes: readonly object[]): string {
  using chart = mkdtempDisposableSync(join(tmpdir(), 'metallb-chart-'))
  const helpers = readFileSync(join(CHART_DIRECTORY, 'templates/_install.tpl'), 'utf8')
  const files = {
    'Chart.yaml': '{apiVersion: v2, name: note, version: 1.0.0}',
    'values.yaml': JSON.stringify({ rbac: { create: true }, nodes }),
    'templates/_install.tpl': helpers.replaceAll('(lookup "v1" "Node" "" "").items', '.Values.nodes'),
    'templates/note.yaml': 'note: {{ include "metallb.serviceLbNotice" . | trim | toJson }}',
  }

  mkdirSync(join(chart.path, 'templates'))
  for (const [name, text] of Object.entries(files)) writeFileSync(join(chart.path, name), text)
  return parse(runHelm(['template', chart.path])).note
}

for (const { distribution, remedy } of [
  { distribution: 'k3s', remedy: /restart k3s:\n\ndisable\+: \[servicelb\]$/ },
  { distribution: 'rke2', remedy: /remove the option enable-servicelb .* restart rke2-server\.$/ },
]) {
  test(`the chart's NOTES name the servers of ${distribution} that run ServiceLB, and the remedy`, () => {
    const cases = SERVICELB_NODE_CASES.filter(({ name }) => name.startsWith(distribution))
    const enabled = cases.filter(({ isEnabled }) => isEnabled).map(({ name }) => name)

    const note = renderNote(cases.map(({ node }) => node))

    assert.equal(note.split('\n')[0], `ACTION REQUIRED: ServiceLB is enabled on ${enabled.join(', ')}.`)
    assert.match(note, remedy)
  })
}

test("the chart's NOTES are silent about disabled servers, malformed annotations and other distributions", () => {
  const disabled = SERVICELB_NODE_CASES.filter(({ isEnabled }) => !isEnabled).map(({ node }) => node)
  const kubeadm = { metadata: { name: 'kubeadm', labels: { 'node-role.kubernetes.io/control-plane': '' } } }

  assert.equal(renderNote([...disabled, kubeadm, { metadata: { name: 'worker' } }]), '')
})
