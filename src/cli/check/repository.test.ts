// SPDX-License-Identifier: Apache-2.0
/** Tests `check` on whole repositories, which also contain unrelated files. */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { runCheck } from './main.ts'

const OPTIONS = { strict: false, lbClass: [], podNetwork: [], serviceNetwork: [] }

function buildManifest(kind: string, metadata: string, spec: string): string {
  return `apiVersion: metallb.io/v1beta1\nkind: ${kind}\nmetadata: {${metadata}}\nspec: ${spec}\n---\n`
}

const buildPoolYaml = (name: string, addresses: string) =>
  buildManifest('IPAddressPool', `name: ${name}`, `{addresses: [${addresses}]}`)
const L2 = buildManifest('L2Advertisement', 'name: all', '{}')
const NAMESPACE = 'apiVersion: v1\nkind: Namespace\nmetadata: {name: apps}\n'
const buildServiceYaml = (annotations: string, more = '') =>
  `apiVersion: v1\nkind: Service\nmetadata: {name: web, annotations: {${annotations}}}\nspec: {type: LoadBalancer, ports: [{port: 80}]${more}}\n`
const OTHERS = ['Secret', 'ConfigMap', 'Service']
  .map((kind) => `apiVersion: v1\nkind: ${kind}\nmetadata: {name: app}\n---\n`)
  .join('')
const buildPeerYaml = (name: string) =>
  `apiVersion: metallb.io/v1beta2\nkind: BGPPeer\nmetadata: {name: ${name}, namespace: metallb-system}\nspec: {myASN: 64500, peerASN: 64501, peerAddress: 192.0.2.99}\n`
const LAN = buildPoolYaml('lan', '192.0.2.0/28') + L2

const CHART = `{{- if .Values.on }}\n${buildManifest('IPAddressPool', 'name: {{ .Release.Name }}', '{}')}{{- end }}\n`

type Files = Readonly<Record<string, string>>

/**
 * Placeholders that templating tools substitute later. Each entry of `CASES` below holds a name, the files, the
 * expected problems in order as `file:line severity code`, and the number of skipped documents.
 */
const TEMPLATE_PLACEHOLDERS = [
  '$RANGE',
  '$FIRST-$LAST',
  '192.0.2.0/$LENGTH',
  '$(RANGE)',
  '<path:a/b#range>',
  '{{ range }}',
]

const CASES: readonly Readonly<{ name: string; files: Files; expected: readonly string[]; skippedCount: number }>[] = [
  {
    name: 'check allows a pool to overlap the pool that it replaces',
    files: { 'pools.yaml': LAN + buildPoolYaml('new, annotations: {metallb.io/replaces: lan}', '192.0.2.0/27') },
    expected: [],
    skippedCount: 0,
  },
  {
    name: 'check counts the configuration files of other tools as skipped',
    files: {
      'apps/Chart.yaml': 'apiVersion: v2\nname: app\n',
      'apps/values.yaml': 'controller: {service: {type: LoadBalancer}}\n',
      'renovate.json': '{"extends": []}',
      'tsconfig.json': '{"a": 1, // comment\n}',
      'tasks.yml': '- hosts: all\n  tasks: "{{ x }}"\n',
      'broken.yaml': 'a: [\n',
      'pools.yaml': LAN,
    },
    expected: [],
    skippedCount: 6,
  },
  {
    name: 'check reports an error for invalid YAML that mentions metallb.io',
    files: { 'a.yaml': `${LAN}a: [\n  metallb.io/x\n` },
    expected: ['a.yaml:13 error notYaml'],
    skippedCount: 0,
  },
  {
    name: 'check reports a metallb.io object without a kind',
    files: { 'a.yaml': LAN.replace('kind: L2Advertisement\n', '') },
    expected: ['a.yaml:3 warning unadvertisedPool', 'a.yaml:6 error notAnObject'],
    skippedCount: 0,
  },
  {
    name: 'check ignores errors in a Service that is not a LoadBalancer',
    files: { 'a.yaml': `${LAN}apiVersion: v1\nkind: Service\nmetadata: {name: s}\nspec: {ports: [{port: x}]}\n` },
    expected: [],
    skippedCount: 0,
  },
  {
    name: 'check accepts the same Namespace in two cluster directories',
    files: { 'a/n.yaml': NAMESPACE, 'b/n.yaml': NAMESPACE, 'a/p.yaml': LAN },
    expected: [],
    skippedCount: 0,
  },
  {
    name: 'check warns about a malformed Namespace or Node',
    files: {
      'a.yaml': NAMESPACE.replace('metadata', ' metadata'),
      'b.yaml': NAMESPACE.replace('apiVersion: v1\n', ''),
      'c.json': '{"apiVersion": "v1", "kind": "Node", "metadata": {"name": "a", "labels": {"rack": 1}}}',
      'p.yaml': LAN,
    },
    expected: ['a.yaml:2 warning notYaml', 'b.yaml:1 warning notAnObject', 'c.json:1 warning invalidMetadata'],
    skippedCount: 0,
  },
  {
    name: 'check skips the template of a Namespace without a warning',
    files: {
      'a.yaml': 'apiVersion: v1\nkind: Namespace\nmetadata:\n  name: {{ .Values.name }}\n',
      'b.yaml': NAMESPACE.replace('apps', '"${NAME}"'),
      'c.yaml': NAMESPACE.replace('apps', '$NAME'),
      'p.yaml': LAN,
    },
    expected: [],
    skippedCount: 3,
  },
  {
    name: 'check skips the copies and examples in hidden directories',
    files: { '.terraform/modules/p.yaml': buildPoolYaml('lan', '7'), 'a/.venv/t.yaml': CHART, 'p.yaml': LAN },
    expected: [],
    skippedCount: 0,
  },
  {
    name: 'check warns once about Helm templates and does not report objects that they may define as missing',
    files: {
      'c/templates/a.yaml': CHART,
      'c/templates/b.yaml': CHART,
      'c/templates/deployment.yaml': '{{- if .Values.on }}\nkind: Deployment\n{{- end }}\n',
      'p.yaml': buildPoolYaml('lan', '192.0.2.0/28'),
    },
    expected: ['c/templates/a.yaml:1 warning unrendered'],
    skippedCount: 3,
  },
  {
    name: 'check warns once per kind about unsubstituted variables and does not report their objects as missing',
    files: {
      'p.yaml': `${buildPoolYaml('lan', '"${RANGE}"')}${buildPoolYaml('b', '"${RANGE}"')}${L2.replace('{}', '{ipAddressPools: [lan]}')}`,
      'a.yaml': buildServiceYaml('metallb.io/loadBalancerIPs: "${IP}"'),
    },
    expected: ['a.yaml:1 warning unrendered', 'p.yaml:1 warning unrendered'],
    skippedCount: 0,
  },
  ...TEMPLATE_PLACEHOLDERS.map((value): (typeof CASES)[number] => ({
    name: `check treats ${value} as an unrendered placeholder`,
    files: { 'p.yaml': buildPoolYaml('lan', JSON.stringify(value)) + L2 },
    expected: ['p.yaml:1 warning unrendered'],
    skippedCount: 0,
  })),
  {
    name: 'check treats a dollar sign in a password as a literal',
    files: {
      'p.yaml': LAN,
      's.yaml': buildManifest(
        'BGPPeer',
        'name: p',
        '{peerAddress: 192.0.2.99, peerASN: 1, myASN: 2, password: a$B}',
      ).replace('beta1', 'beta2'),
    },
    expected: ['s.yaml:3 warning unusedPeer'],
    skippedCount: 0,
  },
  {
    name: 'check ignores placeholders in unrelated annotations',
    files: { 'a.yaml': `${LAN}${buildServiceYaml('dns/name: "a.${DOMAIN}"')}` },
    expected: [],
    skippedCount: 0,
  },
  {
    name: 'check ignores duplicates of unrelated kinds and of Services that are not LoadBalancers',
    files: {
      'a.yaml': LAN + OTHERS,
      'b.yaml': OTHERS + OTHERS,
    },
    expected: [],
    skippedCount: 0,
  },
  {
    name: "check ignores the MetalLB operator's custom resource",
    files: { 'a.yaml': LAN + buildManifest('MetalLB', 'name: metallb', '{}') },
    expected: [],
    skippedCount: 0,
  },
  {
    name: 'check skips Kustomize patches',
    files: {
      'base/p.yaml': LAN,
      'over/kustomization.yaml': 'resources: [../base]\npatches:\n- path: p.yaml\n- patch: |\n    a: b\n',
      'over/p.yaml': buildManifest('IPAddressPool', 'name: lan', '{autoAssign: false}'),
    },
    expected: [],
    skippedCount: 1,
  },
  {
    name: 'check reports an error even if all metallb.io objects are in another namespace',
    files: { 'a.yaml': buildManifest('IPAddressPool', 'name: a, namespace: lb', '{addresses: [192.0.2.0/28]}') },
    expected: ['a.yaml:3 error wrongNamespace'],
    skippedCount: 0,
  },
  {
    name: 'check reports an error for a pool in the default namespace',
    files: { 'a.yaml': buildManifest('IPAddressPool', 'name: a, namespace: default', '{addresses: [192.0.2.0/28]}') },
    expected: ['a.yaml:3 error wrongNamespace'],
    skippedCount: 0,
  },
  {
    name: 'check ignores application ConfigMaps and Secrets that are defined in two files',
    files: {
      'base/all.yaml': LAN,
      'extra/secret.example.yaml':
        'apiVersion: v1\nkind: Secret\nmetadata: {name: app, namespace: app}\nstringData: {a: b}\n',
      'extra/secret.yaml': 'apiVersion: v1\nkind: Secret\nmetadata: {name: app, namespace: app}\nstringData: {a: c}\n',
      'extra/try-1.yaml': 'apiVersion: v1\nkind: ConfigMap\nmetadata: {name: settings}\ndata: {a: b}\n',
      'extra/try-2.yaml': 'apiVersion: v1\nkind: ConfigMap\nmetadata: {name: settings}\ndata: {a: c}\n',
    },
    expected: [],
    skippedCount: 0,
  },
  {
    name: 'check reads the documents after a long list of numbers',
    files: { 'a.yaml': `values: [${'1, '.repeat(60_000)}1]\n---\n${buildPoolYaml('lan', '7')}` },
    expected: ['a.yaml:6 error schema'],
    skippedCount: 1,
  },
  {
    name: "check ignores Calico's BGPPeer",
    files: { 'a.yaml': LAN + buildPeerYaml('a').replace('metallb.io/v1beta2', 'projectcalico.org/v3') },
    expected: [],
    skippedCount: 0,
  },
  {
    name: 'check warns when a directory contains only Helm values',
    files: { 'values.yaml': 'a: b\n' },
    expected: [': warning nothingFound'],
    skippedCount: 1,
  },
]
for (const { name, files, expected, skippedCount } of CASES) {
  test(name, async () => {
    const { problems, text } = await checkRepository(files)
    assert.deepEqual(
      problems.map(({ file, line, severity, code }) => `${file}:${line || ''} ${severity} ${code}`),
      expected,
    )
    assert.equal(Number(/(\d+|a) documents? that/.exec(text)?.[1]?.replace('a', '1') ?? 0), skippedCount)
  })
}

const CLUSTER_IP_SERVICE = 'apiVersion: v1\nkind: Service\nmetadata: {name: db}\nspec: {ports: [{port: 5432}]}\n'
const PASSWORD_SECRET =
  'apiVersion: v1\nkind: Secret\nmetadata: {name: pw, namespace: metallb-system}\ntype: kubernetes.io/basic-auth\nstringData: {password: x}\n'
const TEAM_POOL = buildManifest(
  'IPAddressPool',
  'name: team',
  '{addresses: [198.51.100.8/29], serviceAllocation: {namespaceSelectors: [{matchLabels: {team: a}}]}}',
)
const buildNamespaceYaml = (labels: string) => NAMESPACE.replace('apps', `apps, labels: {${labels}}`)
const VERDICT_CASES = [
  {
    name: 'overlapping pools',
    documents: [LAN, buildPoolYaml('dmz', '192.0.2.8/29')],
    expected: { status: 1, problems: ['error poolOverlap'] },
  },
  {
    name: 'no problem for objects that are repeated unchanged',
    documents: [LAN, LAN, buildServiceYaml(''), buildServiceYaml('')],
    expected: { status: 0, problems: [] },
  },
  {
    name: 'a Service that is a LoadBalancer in only one of its definitions',
    documents: [LAN, buildServiceYaml(''), CLUSTER_IP_SERVICE.replace('db', 'web')],
    expected: { status: 1, problems: ['error duplicateObject'] },
  },
  {
    name: "no problem for definitions that differ only in a deployment tool's annotation",
    documents: [LAN, LAN.replace(/name: \w+/, '$&, annotations: {argocd.argoproj.io/sync-wave: "1"}')],
    expected: { status: 0, problems: [] },
  },
  {
    name: 'a missing BFDProfile beside an unrelated Service that is defined twice',
    documents: [
      LAN + buildManifest('BGPAdvertisement', 'name: all', '{}'),
      buildPeerYaml('router').replace('myASN', 'bfdProfile: fsat, myASN'),
      CLUSTER_IP_SERVICE,
      CLUSTER_IP_SERVICE,
    ],
    expected: { status: 0, problems: ['warning unknownBfdProfile'] },
  },
  {
    name: "a peer's Secret that is defined twice, first with a wrong key",
    documents: [
      LAN + buildManifest('BGPAdvertisement', 'name: all', '{}'),
      buildPeerYaml('router').replace('myASN', 'passwordSecret: {name: pw}, myASN'),
      PASSWORD_SECRET.replace('password:', 'pass:'),
      PASSWORD_SECRET,
    ],
    expected: { status: 1, problems: ['error duplicateObject'] },
  },
  {
    name: "no problem for an unrelated Secret that has the name of a peer's Secret and is defined twice",
    documents: [
      LAN + buildManifest('BGPAdvertisement', 'name: all', '{}'),
      buildPeerYaml('router').replace('myASN', 'passwordSecret: {name: pw}, myASN'),
      PASSWORD_SECRET,
      PASSWORD_SECRET.replace('metallb-system', 'apps'),
      PASSWORD_SECRET.replace('metallb-system', 'apps').replace('password: x', 'password: other'),
    ],
    expected: { status: 0, problems: [] },
  },
  {
    name: 'no problem for a Namespace whose definitions differ in a label that no pool selects',
    documents: [LAN, TEAM_POOL, buildNamespaceYaml('team: a'), buildNamespaceYaml('team: a, tool: flux')],
    expected: { status: 0, problems: [] },
  },
  {
    name: 'a Namespace that a pool selects in only one of its definitions',
    documents: [LAN, TEAM_POOL, NAMESPACE, buildNamespaceYaml('team: a')],
    expected: { status: 1, problems: ['error duplicateObject'] },
  },
]
const LAYOUTS: Readonly<Record<string, (documents: readonly string[]) => Files>> = {
  'one file': (documents) => ({ 'all.yaml': documents.join('---\n') }),
  'one directory': (documents) => Object.fromEntries(documents.map((text, index) => [`${index}.yaml`, text])),
  'a directory each': (documents) => Object.fromEntries(documents.map((text, index) => [`${index}/a.yaml`, text])),
}
for (const { name, documents, expected } of VERDICT_CASES) {
  for (const [layout, spread] of Object.entries(LAYOUTS)) {
    test(`check reports ${name}, with the objects in ${layout}`, async () => {
      const { status, problems } = await checkRepository(spread(documents))
      assert.deepEqual({ status, problems: problems.map(({ severity, code }) => `${severity} ${code}`) }, expected)
    })
  }
}

test('check suggests rendering one overlay when two define the same object', async () => {
  const { text } = await checkRepository({ 'staging/p.yaml': LAN, 'production/p.yaml': LAN.replace('/28', '/27') })
  assert.match(text, /\[duplicateObject\]\n.*kubectl kustomize DIR \| metallb check -"/s)
})

test('check names the hidden directories that it skips, and reads those that are arguments', async (context) => {
  const directory = mkdtempSync(join(tmpdir(), 'metallb-repository-'))
  context.after(() => rmSync(directory, { recursive: true }))
  for (const name of ['.git', '.github', '.gitops']) mkdirSync(join(directory, name))
  writeFileSync(join(directory, '.gitops/p.yaml'), buildPoolYaml('lan', '7'))

  const skipped = await runCheck([directory], { ...OPTIONS, output: 'text' })
  const named = await runCheck([directory, join(directory, '.gitops/')], { ...OPTIONS, output: 'text' })

  assert.deepEqual(skipped.notChecked, [`${join(directory, '.gitops')}. Name a hidden directory or link to check it.`])
  assert.deepEqual([skipped.status, named.status, named.notChecked], [0, 1, []])
})

type ReportedProblem = Readonly<{ file: string; line: number; severity: string; code: string }>

/** Checks a directory with these files. The paths of the problems are relative to it. */
async function checkRepository(files: Files): Promise<{ status: number; problems: ReportedProblem[]; text: string }> {
  const directory = mkdtempSync(join(tmpdir(), 'metallb-repository-'))
  try {
    for (const [file, text] of Object.entries(files)) {
      mkdirSync(dirname(join(directory, file)), { recursive: true })
      writeFileSync(join(directory, file), text)
    }
    const { text: json, status } = await runCheck([directory], { ...OPTIONS, output: 'json' })
    const report: { problems: ReportedProblem[] } = JSON.parse(json)
    const problems = report.problems.map((problem) => ({ ...problem, file: problem.file.slice(directory.length + 1) }))
    const { text } = await runCheck([directory], { ...OPTIONS, output: 'text' })
    return { status, problems, text }
  } finally {
    rmSync(directory, { recursive: true })
  }
}
