// SPDX-License-Identifier: Apache-2.0
/** Tests that `check` passes correct GitOps repositories, and skips no broken LoadBalancer Service in them. */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { parseSimulateArgs } from '../../../test/framework/run-simulate.ts'
import { generatePrefixList } from '../prefix-list/main.ts'
import { runSimulate } from '../simulate/main.ts'
import { runCheck } from './main.ts'

const OPTIONS = { output: 'json', strict: true, lbClass: [], podNetwork: [], serviceNetwork: [] } as const
const EXAMPLES = join(import.meta.dirname, '../../../examples')

type Files = Readonly<Record<string, string>>

function writeRepository(t: TestContext, files: Files): string {
  const directory = mkdtempSync(join(tmpdir(), 'metallb-gitops-'))
  t.after(() => rmSync(directory, { recursive: true }))

  for (const [file, text] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, file)), { recursive: true })
    writeFileSync(join(directory, file), text)
  }
  return directory
}

/** Runs `check --strict`, and returns each problem as its severity and code. */
async function check(path: string, namespace = '') {
  const { text, notChecked } = await runCheck([path], { ...OPTIONS, namespace })
  const report: { problems: { severity: string; code: string }[] } = JSON.parse(text)
  return { problems: report.problems.map(({ severity, code }) => `${severity} ${code}`), notChecked }
}

function buildYaml(type: string, metadata: string, spec: string): string {
  const [apiVersion, kind] = type.split(' ')
  return `apiVersion: ${apiVersion}\nkind: ${kind}\nmetadata: {${metadata}}\nspec: {${spec}}\n---\n`
}

const buildConfig = (namespace: string) =>
  buildYaml('metallb.io/v1beta1 IPAddressPool', `name: a, namespace: ${namespace}`, 'addresses: [192.0.2.0/28]') +
  buildYaml('metallb.io/v1beta1 BGPAdvertisement', `name: a, namespace: ${namespace}`, '') +
  buildYaml(
    'metallb.io/v1beta2 BGPPeer',
    `name: a, namespace: ${namespace}`,
    'myASN: 64500, peerASN: 64501, peerAddress: 198.51.100.1, passwordSecret: {name: router}',
  )
const CONFIG = buildConfig('metallb-system')
const SERVICE =
  'apiVersion: v1\nkind: Service\nmetadata:\n  name: web\nspec:\n  type: LoadBalancer\n  ports: [{port: 80}]\n'

const CHART = 'chart: {spec: {chart: metallb}}'
const buildRelease = (namespace: string, spec = CHART) =>
  buildYaml('helm.toolkit.fluxcd.io/v2 HelmRelease', `name: lb, namespace: "${namespace}"`, spec)
const buildSource = (kind: string, name: string, spec: string) =>
  buildYaml(`source.toolkit.fluxcd.io/v1 ${kind}`, `name: ${name}`, spec)
const buildApplication = (spec: string) =>
  buildYaml('argoproj.io/v1alpha1 Application', 'name: lb, namespace: argocd', `destination: {namespace: lb}, ${spec}`)
const buildK3sChart = (namespace: string, spec: string) =>
  buildYaml('helm.cattle.io/v1 HelmChart', `name: lb, namespace: ${namespace}`, spec)
const readExample = (name: string) => readFileSync(join(EXAMPLES, name), 'utf8').replaceAll('metallb-system', 'lb')

/** Manifests that install the chart into the namespace `lb`. */
const INSTALLATIONS: Files = {
  'a HelmRelease': buildRelease('lb'),
  'the targetNamespace of a HelmRelease': buildRelease('flux-system', `targetNamespace: lb, ${CHART}`),
  'a chartRef to an OCIRepository':
    buildRelease('lb', 'chartRef: {kind: OCIRepository, name: a}') +
    buildSource('OCIRepository', 'a', 'url: "oci://registry.example.org/charts/metallb"'),
  'a chartRef to a HelmChart':
    buildRelease('lb', 'chartRef: {kind: HelmChart, name: a}') + buildSource('HelmChart', 'a', 'chart: metallb'),
  'a chartRef whose source is elsewhere': buildRelease('lb', 'chartRef: {kind: OCIRepository, name: metallb}'),
  'two releases that agree': buildRelease('lb') + buildApplication('source: {chart: metallb}'),
  'a release beside that of another chart':
    buildRelease('lb') + buildRelease('other', 'chart: {spec: {chart: metallb-config}}'),
  'an Application with several sources': buildApplication('sources: [{ref: values}, {chart: metallb}]'),
  'an Application with an OCI source': buildApplication('source: {repoURL: "oci://example.org/metallb", path: .}'),
  'a HelmChart of k3s': buildK3sChart('kube-system', 'chart: metallb/metallb, targetNamespace: lb'),
  'a HelmChart with an archive': buildK3sChart('lb', 'chart: "https://example.org/metallb-0.16.2.tgz"'),
  'our example for Flux': readExample('helm/flux.yaml'),
  'our example for Argo CD': readExample('helm/argo-cd.yaml'),
}
for (const [name, installation] of Object.entries(INSTALLATIONS)) {
  test(`check takes the installation's namespace from ${name}`, async (t) => {
    const directory = writeRepository(t, { 'config.yaml': buildConfig('lb'), 'release.yaml': installation })

    assert.deepEqual((await check(directory)).problems, [])
  })
}

const UNCLEAR_INSTALLATIONS: Files = {
  'releases in different namespaces': buildRelease('lb') + buildRelease('other'),
  'a release whose namespace is a variable': buildRelease('${NAMESPACE}'),
  'a release without a namespace': buildRelease(''),
  'a release of another chart': buildRelease('lb', 'chart: {spec: {chart: traefik}}, dependsOn: [{name: metallb}]'),
  'a source named metallb that has another chart':
    buildRelease('lb', 'chartRef: {kind: OCIRepository, name: metallb}') +
    buildSource('OCIRepository', 'metallb', 'url: "oci://registry.example.org/app"'),
  'an Application that only has the configuration': buildApplication('source: {path: apps/metallb}'),
}
for (const [name, installation] of Object.entries(UNCLEAR_INSTALLATIONS)) {
  test(`check keeps the default namespace beside ${name}`, async (t) => {
    const directory = writeRepository(t, { 'config.yaml': CONFIG, 'release.yaml': installation })

    assert.deepEqual((await check(directory)).problems, [])
  })
}

const KUSTOMIZED_INSTALLATIONS: Readonly<Record<string, Files>> = {
  'the kustomization of a release': {
    'app/kustomization.yaml': 'namespace: lb\nresources: [release.yaml]',
    'app/release.yaml': buildRelease('replaced'),
    'config.yaml': buildConfig('lb'),
  },
  'the outermost kustomization of the configuration': {
    'base/kustomization.yaml': 'namespace: inner\nresources: [./config.yaml]',
    'base/config.yaml': CONFIG,
    'overlay/kustomization.yaml': 'namespace: lb\nresources: [../base/]',
    'release.yaml': buildRelease('lb'),
  },
  'a Kustomization of Flux': {
    'flux.yaml': buildYaml(
      'kustomize.toolkit.fluxcd.io/v1 Kustomization',
      'name: a',
      'path: ./app, targetNamespace: lb',
    ),
    'app/release.yaml': buildRelease(''),
    'config.yaml': buildConfig('lb'),
  },
  'a kustomization that renames its Namespace': {
    'kustomization.yaml': 'namespace: lb\nresources: [all.yaml]',
    'all.yaml': buildYaml('v1 Namespace', 'name: _', '') + buildRelease('') + CONFIG,
  },
  'kustomizations that list each other': {
    'a/kustomization.yaml': 'namespace: lb\nresources: [../b, release.yaml]',
    'b/kustomization.yaml': 'resources: [../a]',
    'a/release.yaml': buildRelease(''),
    'config.yaml': buildConfig('lb'),
  },
}
for (const [name, files] of Object.entries(KUSTOMIZED_INSTALLATIONS)) {
  test(`check follows the namespace of ${name}`, async (t) => {
    assert.deepEqual((await check(writeRepository(t, files))).problems, [])
  })
}

test("check reports objects outside the release's namespace, unless a flag names theirs", async (t) => {
  const directory = writeRepository(t, { 'a.yaml': buildRelease('lb') + CONFIG })

  assert.deepEqual(new Set((await check(directory)).problems), new Set(['error wrongNamespace']))
  assert.deepEqual((await check(directory, 'metallb-system')).problems, [])
})

test('check warns about a release that it cannot parse, because its namespace is then unknown', async (t) => {
  const directory = writeRepository(t, {
    'a.yaml': CONFIG,
    'release.yaml': buildRelease('lb').replace('spec', '\tspec'),
  })

  assert.deepEqual((await check(directory)).problems, ['warning notYaml'])
})

test("simulate and prefix-list take the installation's namespace from a release", async (t) => {
  const directory = writeRepository(t, { 'a.yaml': buildRelease('lb') + buildConfig('lb') + SERVICE })

  const { status } = await runSimulate(parseSimulateArgs([directory, '-o', 'json']))
  const prefixes = await generatePrefixList([directory], { output: 'frr', namespace: '' })

  assert.equal(status, 0)
  assert.match(prefixes, /192\.0\.2\.0\/28/)
})

const CIPHERTEXT = `ENC[AES256_GCM,data:YQ==,iv:${'A'.repeat(43)}=,tag:${'A'.repeat(22)}==,type:str]`
const buildSecret = (content: string) =>
  `apiVersion: v1\nkind: Secret\nmetadata: {name: router, namespace: metallb-system}\n${content}\n`

const UNRENDERED_SECRETS = [
  `data:\n  password: ${CIPHERTEXT}\nsops: {version: 3.11.0}`,
  `stringData:\n  password: ${CIPHERTEXT}`,
  `type: ${CIPHERTEXT}\ndata:\n  password: ${CIPHERTEXT}`,
  'data:\n  password: ${PASSWORD}',
  'data:\n  password: $PASSWORD',
  'data:\n  password: <path:bgp#password>',
  'data:\n  password: <password | base64encode>',
  'data:\n  password: ref+vault://bgp#password',
  'data:\n  password: "{{ password | b64encode }}"',
  'data:\n  password: {{ .Values.password | b64enc }}',
  'data:\n  ${KEY}: YQ==',
  'data: ${DATA}',
]
for (const content of UNRENDERED_SECRETS) {
  test(`check lists the password as not checked for a Secret with ${JSON.stringify(content)}`, async (t) => {
    const directory = writeRepository(t, { 'a.yaml': CONFIG, 'secret.yaml': buildSecret(content) })

    const { problems, notChecked } = await check(directory)

    assert.deepEqual(problems, [])
    assert.match(notChecked.join('\n'), /^whether Secret router holds a valid password/)
  })
}

const WRONG_SECRETS = [
  { name: 'an encrypted Secret that lacks the key', content: `data:\n  pass: ${CIPHERTEXT}` },
  { name: 'an encrypted Secret of another type', content: `type: kubernetes.io/tls\ndata:\n  password: ${CIPHERTEXT}` },
  { name: 'a plain Secret that is not base64', content: 'data:\n  password: not base64' },
]
for (const { name, content } of WRONG_SECRETS) {
  test(`check reports ${name}`, async (t) => {
    const directory = writeRepository(t, { 'a.yaml': CONFIG + buildSecret(content) })

    assert.deepEqual((await check(directory)).problems, ['error invalidSecret'])
  })
}

test('check does not mention an encrypted Secret that no peer uses', async (t) => {
  const secrets = `${buildSecret('stringData: {password: a}')}---\n${buildSecret('data: {a: "${A}"}').replace('router', 'app')}`

  assert.deepEqual(await check(writeRepository(t, { 'a.yaml': CONFIG + secrets })), { problems: [], notChecked: [] })
})

const METADATA = 'metadata:\n  name: web\n'
const BROKEN_SERVICES: Files = {
  'a name that is not indented': SERVICE.replace('  name', 'name'),
  'no metadata': SERVICE.replace(METADATA, ''),
  'misspelt metadata': SERVICE.replace('metadata', 'metdata'),
  'a list as metadata': SERVICE.replace('  name', '- name'),
  'text as metadata': SERVICE.replace('name: web', 'name:web'),
  'empty metadata': SERVICE.replace(METADATA, 'metadata: {}\n'),
  'a number as its name': SERVICE.replace('web', '1'),
  'a list as labels': SERVICE.replace(METADATA, `${METADATA}  labels: [a]\n`),
  'neither metadata nor apiVersion': SERVICE.replace(METADATA, '').replace('apiVersion: v1\n', ''),
  'neither metadata nor kind': SERVICE.replace(METADATA, '').replace('kind: Service\n', ''),
  'its spec inside metadata': SERVICE.replace(/^(?:spec| {2}type| {2}ports)/gm, '  $&'),
  'the fields of its spec inside metadata': SERVICE.replace('spec:\n', ''),
  'no metadata in a List': 'kind: List\nitems:\n- {apiVersion: v1, kind: Service, spec: {type: LoadBalancer}}\n',
}
for (const [name, service] of Object.entries(BROKEN_SERVICES)) {
  test(`check reports an error for a LoadBalancer Service with ${name}`, async (t) => {
    const { problems } = await check(writeRepository(t, { 'a.yaml': CONFIG, 'service.yaml': service }))

    assert.match(problems.join('\n'), /^error /)
  })
}

test('check skips Helm values that resemble the spec of a Service', async (t) => {
  const directory = writeRepository(t, { 'a.yaml': CONFIG, 'values.yaml': 'spec: {type: LoadBalancer}\n' })

  assert.deepEqual((await check(directory)).problems, [])
})

const UNQUOTED_CASES = [
  { name: 'an annotation beside a kustomization', field: 'annotations', directory: 'app', expected: 'warning' },
  { name: 'an annotation without a kustomization', field: 'annotations', directory: 'other', expected: 'error' },
  { name: 'a label, which kustomize does not quote', field: 'labels', directory: 'app', expected: 'error' },
]
for (const { name, field, directory, expected } of UNQUOTED_CASES) {
  test(`check reports the severity ${expected} for an unquoted false in ${name}`, async (t) => {
    const repository = writeRepository(t, {
      'a.yaml': CONFIG,
      'app/service.yaml': SERVICE.replace(METADATA, `${METADATA}  ${field}: {example.org/proxy: false}\n`),
      [`${directory}/kustomization.yaml`]: 'resources: [service.yaml]',
    })

    assert.deepEqual((await check(repository)).problems, [`${expected} invalidMetadata`])
  })
}

const NODE = 'apiVersion: v1\nkind: Node\nmetadata: {name: a}\n'
for (const [right, wrong] of [
  ['Node', 'node'],
  ['Node', 'Nodes'],
  ['v1', 'V1'],
  ['kind', 'Kind'],
] as const) {
  test(`check warns about a Node with ${wrong} instead of ${right}`, async (t) => {
    const { problems } = await check(writeRepository(t, { 'a.yaml': CONFIG, 'node.yaml': NODE.replace(right, wrong) }))

    assert.match(problems.join('\n'), /^warning \w+$/)
  })
}

for (const example of ['production', 'production/manifests', 'high-availability']) {
  test(`check --strict passes examples/${example}`, async () => {
    const { status, text } = await runCheck([join(EXAMPLES, example)], OPTIONS)

    assert.equal(status, 0, text)
  })
}
