// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the revert with real Helm against a real API server, for a release as Flux leaves it: stored in another
 * namespace, and applied by another field manager. No Pod runs. The tests build on each other.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { after, before, test } from 'node:test'
import { CHART_DIRECTORY, ensureHelmBinary, runHelm } from '../../../../tools/generate/render-chart.ts'
import { type ApiServer, startApiServer } from '../../../framework/apiserver/api-server.ts'
import { runKubectlSync } from '../../../framework/apiserver/kubectl.ts'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'
import { mention } from '../../../framework/mention.ts'

const PLUGIN = join(import.meta.dirname, '../../../../bin/kubectl-metallb')
const directory = createScratchDirectory('revert-with-flux')
const chart = join(directory, 'chart')
const values = join(directory, 'values.yaml')

/** The speakers of MetalLB, and an object that its chart gives no namespace. */
const TEMPLATE = `
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: metallb-speaker, namespace: {{ .Release.Namespace }}}
spec:
  updateStrategy: {type: {{ ((.Values.speaker).updateStrategy).type | default "RollingUpdate" }}}
  selector:
    matchLabels: &labels
      {app.kubernetes.io/name: metallb, app.kubernetes.io/instance: metallb, app.kubernetes.io/component: speaker}
  template:
    metadata: {labels: *labels}
    spec: {containers: [{name: speaker, image: "quay.io/metallb/speaker:v0.16.2"}]}
{{- if .Values.monitoring }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: metallb-prometheus}
{{- end }}
`

let server: ApiServer
const kubectl = (line: string) => runKubectlSync(server, line.split(' '))

before(async () => {
  server = await startApiServer({ audit: false })
  mkdirSync(join(chart, 'templates'), { recursive: true })
  writeFileSync(join(chart, 'Chart.yaml'), '{apiVersion: v2, name: metallb, version: 0.16.2}')
  writeFileSync(join(chart, 'templates/speaker.yaml'), TEMPLATE)
  writeFileSync(values, 'null\n')

  const where = ['--kubeconfig', server.kubeconfig, '--namespace=metallb-system', '--create-namespace']
  runHelm(['install', 'metallb', CHART_DIRECTORY, ...where])
  const patch = JSON.stringify([{ op: 'replace', path: '/metadata/managedFields/0/manager', value: 'helm-controller' }])
  kubectl(`-n metallb-system patch daemonset metallb-speaker --type=json -p ${patch}`)
  kubectl('wait --for=condition=Established customresourcedefinitions --all')

  const { metadata, ...secret } = JSON.parse(
    kubectl('-n metallb-system get secret sh.helm.release.v1.metallb.v1 -o json'),
  )
  const file = join(directory, 'release.json')
  writeFileSync(file, JSON.stringify({ ...secret, metadata: { name: metadata.name, labels: metadata.labels } }))
  kubectl('create namespace flux-system')
  runKubectlSync(server, ['-n', 'flux-system', 'create', '-f', file])
  kubectl(`-n metallb-system delete secret ${metadata.name}`)
})
after(async () => await server.stop())

function revert(...helmFlags: readonly string[]) {
  const env = { ...process.env, PATH: `${dirname(ensureHelmBinary())}:${process.env['PATH']}` }
  const args = ['revert-to-metallb', 'metallb', chart, '-f', values, '--yes', '--', ...helmFlags]
  return spawnSync(PLUGIN, ['--kubeconfig', server.kubeconfig, ...args], { env, encoding: 'utf8' })
}

const getSpeakers = (path: string) =>
  kubectl(`-n metallb-system get daemonset metallb-speaker --show-managed-fields -o jsonpath={${path}}`)

test('revert-to-metallb changes nothing if Helm would create an object in the storage namespace', () => {
  const { status, stderr } = revert('--set=monitoring=true')

  assert.match(stderr, mention('Role metallb-prometheus', 'flux-system'))
  assert.equal(status, 2)
  assert.equal(getSpeakers('.metadata.generation'), '1')
})

test('revert-to-metallb upgrades the release where it is stored, and leaves no container of metallb-ts', () => {
  assert.equal(getSpeakers('.metadata.managedFields[*].manager'), 'helm-controller')
  assert.equal(getSpeakers('.spec.template.spec.containers[*].name'), 'speaker nftables-agent')

  const { status, stderr } = revert()

  assert.equal(status, 0, stderr)
  assert.equal(getSpeakers('.spec.template.spec.containers[*].image'), 'quay.io/metallb/speaker:v0.16.2')
  assert.equal(kubectl('get daemonsets,deployments -A -o jsonpath={.items[*].metadata.namespace}'), 'metallb-system')
  const stored = kubectl('get secrets -A -l owner=helm,status=deployed -o jsonpath={.items[*].metadata.namespace}')
  assert.equal(stored, 'flux-system')
})
