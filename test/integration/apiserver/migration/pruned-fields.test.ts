// SPDX-License-Identifier: Apache-2.0
/**
 * Tests that neither Helm nor the tutorial's `check` lets a take-over drop the fields of a newer MetalLB, against a real
 * API server. That MetalLB is a chart with our CRDs and further fields. The tests build on each other.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { after, before, test } from 'node:test'
import { parse } from 'yaml'
import { CHART_DIRECTORY, runHelm } from '../../../../tools/generate/render-chart.ts'
import { type ApiServer, startApiServer } from '../../../framework/apiserver/api-server.ts'
import { applyManifests } from '../../../framework/apiserver/apply-manifests.ts'
import { tryKubectlSync } from '../../../framework/apiserver/kubectl.ts'
import { buildMetallbObject } from '../../../framework/apiserver/object-builders.ts'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'
import { eventually } from '../../../framework/netns/poll.ts'

const ROOT = join(import.meta.dirname, '../../../..')
const NAMESPACE = 'metallb-system'
const PLURALS = ['bfdprofiles', 'bgpadvertisements', 'bgppeers', 'communities', 'ipaddresspools', 'l2advertisements']
/** The fields that the newer MetalLB has added to each object in a spec, at any depth. */
const NEW_FIELDS = {
  note: { type: 'string' },
  strict: { type: 'boolean', default: true },
  weights: { type: 'array', items: { type: 'integer' }, default: [1, 2] },
  timers: { type: 'object', default: {}, properties: { hold: { type: 'integer', default: 3 } } },
}
const PEER = { myASN: 64_500, peerASN: 64_501, peerAddress: '192.0.2.1' }
const POOL = { addresses: ['192.0.2.240/28'] }
const SELECTOR = { matchLabels: { 'example.com/rack': 'a' } }
const LOST_FIELDS = [
  'BGPPeer tor: spec.note',
  'IPAddressPool lan: spec.serviceAllocation.strict',
  'IPAddressPool lan: spec.timers',
  'L2Advertisement lan: spec.nodeSelectors[1].weights',
]

let server: ApiServer
before(async () => {
  server = await startApiServer({ audit: false })
})
after(async () => await server.stop())

const helm = (...args: readonly string[]) => runHelm(['--kubeconfig', server.kubeconfig, '-n', NAMESPACE, ...args])
const kubectl = (command: string) => tryKubectlSync(server, ['-n', NAMESPACE, ...command.split(' ')]).stdout
const readState = () => kubectl(`get crds,secrets,deployments,${PLURALS.join()} -o yaml`)

type Schema = { properties?: Record<string, Schema>; items?: Schema }

function addNewFields(schema: Schema): void {
  for (const child of [...Object.values(schema.properties ?? {}), ...(schema.items ? [schema.items] : [])]) {
    addNewFields(child)
  }
  if (schema.properties) Object.assign(schema.properties, NEW_FIELDS)
}

/** Writes the chart of the newer MetalLB. Nothing answers its conversion webhook. */
function writeNewerChart(): string {
  const chart = createScratchDirectory('newer-metallb')
  mkdirSync(join(chart, 'templates'))
  writeFileSync(join(chart, 'Chart.yaml'), 'apiVersion: v2\nname: metallb\nversion: 0.99.0\n')

  for (const plural of PLURALS) {
    const crd = parse(readFileSync(join(CHART_DIRECTORY, `files/crds/${plural}.metallb.io.yaml`), 'utf8'))
    for (const { schema } of crd.spec.versions) addNewFields(schema.openAPIV3Schema.properties.spec)
    writeFileSync(join(chart, `templates/${plural}.yaml`), JSON.stringify(crd))
  }
  return chart
}

/** Returns the fields for which Helm refuses the take-over. */
function listRefusedByHelm(...args: readonly string[]): string[] {
  try {
    helm(...args, 'metallb', CHART_DIRECTORY)
    return []
  } catch (error) {
    assert.match(String(error), /crds\.allowPruning/)
    const lines = String(error).matchAll(/^ {2}(\w+) metallb-system\/(.*)$/gm)
    return lines.map(([, kind, rest]) => `${kind} ${rest}`).toArray()
  }
}

/** Runs the tutorial's commands up to `check`, and returns the fields that it reports as errors. */
function listRefusedByCheck(): string[] {
  const tutorial = readFileSync(join(ROOT, 'docs/tutorials/migrate-from-metallb.md'), 'utf8')
  const [, commands] = /```sh\n([^`]*bin\/metallb check .*)/.exec(tutorial) ?? assert.fail('the tutorial has no check')
  const cwd = createScratchDirectory('check')
  symlinkSync(join(ROOT, 'bin'), join(cwd, 'bin'))
  const env = {
    ...process.env,
    PATH: `${dirname(server.kubectl)}:${process.env['PATH']}`,
    KUBECONFIG: server.kubeconfig,
  }

  const { stdout } = spawnSync('sh', ['-ec', `${commands} -o json`], { cwd, env, encoding: 'utf8' })

  const { problems }: { problems: Record<string, string>[] } = JSON.parse(stdout)
  const errors = problems.filter(({ severity }) => severity === 'error')
  return errors.map(({ kind, name, field }) => `${kind} ${name}: ${field}`).toSorted()
}

test('a fresh installation is not stopped', () => {
  assert.deepEqual(listRefusedByHelm('install', '--create-namespace', '--dry-run=server'), [])
})

test('neither Helm nor check counts a field that has the default of the installed CRD', async () => {
  helm('install', 'metallb', writeNewerChart(), '--create-namespace')
  kubectl('wait --for=condition=Established customresourcedefinitions --all')
  await applyManifests(server.client, [
    buildMetallbObject('BGPPeer', 'tor', { ...PEER, strict: true }, 'v1beta2'),
    buildMetallbObject('IPAddressPool', 'lan', { ...POOL, serviceAllocation: { priority: 1 } }),
    buildMetallbObject('L2Advertisement', 'lan', { nodeSelectors: [SELECTOR] }),
  ])
  assert.equal(kubectl('get ipaddresspool lan -o jsonpath={.spec.serviceAllocation.timers.hold}'), '3')

  assert.deepEqual(listRefusedByHelm('upgrade', '--dry-run=server'), [])
  assert.deepEqual(listRefusedByCheck(), [])
})

test('Helm changes nothing if a field would be pruned, and it and check name each object and field', async () => {
  await applyManifests(server.client, [
    buildMetallbObject('BGPPeer', 'tor', { ...PEER, note: 'backup' }, 'v1beta2'),
    buildMetallbObject('IPAddressPool', 'lan', { ...POOL, timers: { hold: 0 }, serviceAllocation: { strict: false } }),
    buildMetallbObject('L2Advertisement', 'lan', {
      nodeSelectors: [SELECTOR, { matchLabels: { zone: 'b' }, weights: [1] }],
    }),
  ])
  const state = readState()

  assert.deepEqual(listRefusedByHelm('upgrade'), LOST_FIELDS)

  assert.match(state, /note: backup/)
  assert.equal(readState(), state)
  assert.deepEqual(listRefusedByCheck(), LOST_FIELDS)
})

test('helm template is not stopped', () => {
  assert.deepEqual(listRefusedByHelm('template'), [])
})

test('crds.allowPruning lets the take-over go on', () => {
  assert.deepEqual(listRefusedByHelm('upgrade', '--set=crds.allowPruning=true'), [])

  assert.equal(kubectl('get deployments -o name'), 'deployment.apps/metallb-controller\n')
})

test('a later upgrade is not stopped, even by a field that only the installed version of our CRD has', async () => {
  const path = '/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/note'
  const patch = JSON.stringify([{ op: 'add', path, value: NEW_FIELDS.note }])
  kubectl('delete validatingwebhookconfigurations --all')
  kubectl(`patch crd l2advertisements.metallb.io --type=json -p ${patch}`)
  await eventually(() => {
    kubectl('patch l2advertisement lan --type=merge -p {"spec":{"note":"kept"}}')
    assert.equal(kubectl('get l2advertisement lan -o jsonpath={.spec.note}'), 'kept')
  })

  assert.deepEqual(listRefusedByHelm('upgrade', '--reset-values', '--dry-run=server'), [])
})
