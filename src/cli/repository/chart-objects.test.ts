// SPDX-License-Identifier: Apache-2.0
/** Tests that `check` and `simulate` read the Helm value `objects`, and name the values that they cannot read. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import {
  formatAssignedServiceYaml,
  formatL2AdYaml,
  formatNodeYaml,
  formatPoolYaml,
} from '../../../test/framework/builders/manifest-builders.ts'
import { mention } from '../../../test/framework/mention.ts'
import { parseSimulateArgs } from '../../../test/framework/run-simulate.ts'
import { runCheck } from '../check/main.ts'
import { runSimulate } from '../simulate/main.ts'

const root = mkdtempSync(join(tmpdir(), 'metallb-chart-objects-'))
after(() => rmSync(root, { recursive: true }))

function writeFile(text: string): string {
  const file = join(mkdtempSync(join(root, 'case-')), 'a.yaml')
  writeFileSync(file, text)
  return file
}

/** Returns each problem as its code and the text from its position on, and the lines that start with "not checked". */
async function check(text: string) {
  const options = { output: 'json', strict: true, lbClass: [], podNetwork: [], serviceNetwork: [] } as const
  const { text: output, notChecked } = await runCheck([writeFile(text)], options)

  const report: { problems: { code: string; line: number; column: number }[] } = JSON.parse(output)
  const lines = text.split(/\r?\n/)
  const problems = report.problems.map(({ code, line, column }) => `${code} ${lines[line - 1]?.slice(column - 1)}`)
  return { problems, notChecked }
}

const WORKLOAD = formatNodeYaml('a') + formatAssignedServiceYaml('web', ['192.0.2.20'])
const CLUSTER = WORKLOAD + formatPoolYaml('lan', '192.0.2.16/28') + formatL2AdYaml('')

async function runGate(before: string, change: string) {
  const args = [writeFile(before), '--then', writeFile(change), '--prune', '--fail-on', 'disruption', '-o', 'json']
  const { chunks, status } = await runSimulate(parseSimulateArgs(args))

  const { assumptions = [] }: { assumptions?: { code: string; message: string }[] } = JSON.parse([...chunks].join(''))
  return { status, assumption: assumptions.find(({ code }) => code === 'helmValues')?.message }
}

const indent = (text: string, spaces: number) => text.replaceAll(/^(?=.)/gm, ' '.repeat(spaces))
const ADVERTISEMENT = '- {apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: all}}\n'
const formatValues = (range: string) => `objects:
${ADVERTISEMENT}- apiVersion: metallb.io/v1beta1
  kind: IPAddressPool
  metadata: {name: lan}
  spec:
    addresses:
      - ${range}
`
const VALUES = formatValues('192.0.2.16/28')

const formatObject = (apiVersion: string, kind: string) => (spec: string) =>
  `---\napiVersion: ${apiVersion}\nkind: ${kind}\nmetadata: {name: lb, namespace: metallb-system}\nspec:\n${indent(spec, 2)}\n`
const formatFlux = (spec: string) =>
  formatObject('helm.toolkit.fluxcd.io/v2', 'HelmRelease')(`chart: {spec: {chart: metallb}}\n${spec}`)
const formatK3s = (spec: string) => formatObject('helm.cattle.io/v1', 'HelmChart')(`chart: metallb\n${spec}`)
const formatApplication = formatObject('argoproj.io/v1alpha1', 'Application')
const formatArgo = (helm: string) => formatApplication(`source:\n  chart: metallb\n  helm:\n${indent(helm, 4)}`)
const nest = (key: string, values: string) => `${key}\n${indent(values, 2)}`
const formatRelease = (values: string) => formatFlux(nest('values:', values))

const OVERRIDDEN = formatValues('overridden')
const RELEASES: Readonly<Record<string, (values: string) => string>> = {
  'a HelmRelease': formatRelease,
  'a HelmRelease in a List': (values) => `kind: List\nitems:\n-${indent(formatRelease(values), 2).slice(5)}`,
  'the valuesObject of an Application': (values) =>
    formatArgo(nest('values: |', OVERRIDDEN) + nest('valuesObject:', values)),
  'the text of an Application': (values) => formatArgo(nest('values: |', values)),
  'the second source of an Application': (values) =>
    formatApplication(`sources:\n- ref: a\n- chart: metallb\n  helm:\n${indent(nest('values: |-', values), 4)}`),
  'the valuesContent of a HelmChart': (values) =>
    formatK3s(`values: {rbac: {}}\n${nest('valuesContent: |- # a comment', `---\n# Another one.\n\n${values}`)}`),
  'the values of a HelmChart': (values) => formatK3s(nest('valuesContent: |', OVERRIDDEN) + nest('values:', values)),
  'a HelmChart with an embedded archive': (values) =>
    formatK3s(nest('values:', values)).replace('chart: metallb', 'chartContent: H4sI').replace('lb,', 'metallb,'),
  'a HelmChart with CRLF': (values) => formatK3s(nest('valuesContent: |', values)).replaceAll('\n', '\r\n'),
}
for (const [name, format] of Object.entries(RELEASES)) {
  test(`check reports the line and column of a mistake in ${name}`, async () => {
    const misspelled = VALUES.replace('spec:', 'spec:\n    autoAsign: true')

    assert.deepEqual(await check(format(VALUES)), { problems: [], notChecked: [] })
    assert.deepEqual((await check(format(formatValues('192.0.2.0/33')))).problems, ['invalidAddress 192.0.2.0/33'])
    assert.deepEqual((await check(format(misspelled))).problems, ['unknownField autoAsign: true'])
  })

  test(`the gate fails if a pool in ${name} no longer has an address that is in use`, async () => {
    assert.deepEqual(await runGate(CLUSTER, format(VALUES)), { status: 0, assumption: undefined })
    assert.equal((await runGate(CLUSTER, format(formatValues('192.0.2.0/28')))).status, 1)
  })
}

test('--prune keeps an entry that has left the list, but deletes the same pool as a manifest', async () => {
  const change = formatRelease(`objects:\n${ADVERTISEMENT}`)

  assert.equal((await runGate(WORKLOAD + formatRelease(VALUES), change)).status, 0)
  assert.equal((await runGate(CLUSTER, change)).status, 1)
})

test('the gate fails if a renamed entry overlaps the pool that stays', async () => {
  const { status } = await runGate(WORKLOAD + formatRelease(VALUES), formatRelease(VALUES.replace('lan', 'office')))

  assert.equal(status, 1)
})

test('simulate counts the entries of a file once in each step that has the file', async () => {
  const file = writeFile(WORKLOAD + formatRelease(VALUES))

  const { status } = await runSimulate(parseSimulateArgs([file, '--then', file, '-o', 'json']))

  assert.equal(status, 0)
})

const SECRET = '{apiVersion: v1, kind: Secret, metadata: {name: a}}'
const UNJUDGED_RELEASES = [
  { name: 'another kind', text: formatRelease(`${VALUES}- ${SECRET}`), expected: `unknownKind ${SECRET}` },
  { name: 'an empty entry', text: formatRelease(`${VALUES}- null`), expected: 'unknownKind null' },
  { name: 'a map instead of a list', text: formatRelease('objects: {a: b}'), expected: 'notYaml values:' },
  {
    name: 'invalid YAML',
    text: formatK3s(nest('valuesContent: |', `${VALUES}[`)),
    expected: 'notYaml valuesContent: |',
  },
  {
    name: 'a placeholder in an entry',
    text: formatRelease(formatValues('${RANGE}')),
    expected: 'unrendered apiVersion: metallb.io/v1beta1',
  },
]
for (const { name, text, expected } of UNJUDGED_RELEASES) {
  test(`check reports ${name} in objects, and the gate gives no verdict`, async () => {
    assert.deepEqual((await check(text)).problems, [expected])
    await assert.rejects(runGate(CLUSTER, text), mention('cannot tell'))
  })
}

const UNREAD_VALUES = [
  { name: 'valuesFrom', text: formatFlux('valuesFrom: [{kind: Secret, name: a}]'), place: 'valuesFrom in' },
  { name: 'a post-renderer', text: formatFlux('postRenderers: [{kustomize: {}}]'), place: 'postRenderers in' },
  { name: 'valueFiles', text: formatArgo('valueFiles: [$values/a.yaml]'), place: 'valueFiles in' },
  { name: 'a parameter', text: formatArgo('parameters: [{name: "objects[0].spec.a"}]'), place: 'objects[0] in' },
  { name: 'valuesSecrets', text: formatK3s('valuesSecrets: [{name: a}]'), place: 'valuesSecrets in' },
  { name: 'set', text: formatK3s('set: {"objects[1].spec.a": b}'), place: 'objects[1] in' },
  { name: 'a variable as the list', text: formatRelease('objects: ${OBJECTS}'), place: 'values in' },
  { name: 'a template as the values', text: formatArgo('values: "{{ toYaml .Values.lb }}"'), place: 'values in' },
  { name: 'a values file', text: `---\n${VALUES}`, place: 'a.yaml' },
  { name: "a parent chart's values", text: formatRelease(nest('metallb:', VALUES)), place: 'a.yaml' },
  {
    name: 'a HelmChartConfig',
    text: formatObject('helm.cattle.io/v1', 'HelmChartConfig')(nest('valuesContent: |', VALUES)),
    place: 'a.yaml',
  },
]
for (const { name, text, place } of UNREAD_VALUES) {
  test(`check and the gate say that they have not read ${name}`, async () => {
    const { problems, notChecked } = await check(CLUSTER + text)
    const { status, assumption = '' } = await runGate(CLUSTER, CLUSTER + text)

    assert.deepEqual({ problems, status }, { problems: [], status: 0 })
    for (const message of [notChecked.join('\n'), assumption]) assert.match(message, mention(place, 'helm template'))
  })
}

const RELEASES_WITHOUT_ENTRIES = {
  'an empty valuesFrom': formatFlux('valuesFrom: []'),
  'an unrelated parameter': formatArgo('parameters: [{name: image.tag, value: v1}]'),
  'null as objects': formatRelease('objects: null'),
  'the valuesFrom of another chart': formatFlux('valuesFrom: [{name: a}]').replace('chart: metallb', 'chart: web'),
}
for (const [name, text] of Object.entries(RELEASES_WITHOUT_ENTRIES)) {
  test(`check is silent about ${name}`, async () => {
    assert.deepEqual(await check(CLUSTER + text), { problems: [], notChecked: [] })
  })
}
